"""Compare what an agent can do in two versions. Only meaning counts, not the names of roles or servers.

A gain fails `--fail-on risk`, except for an ability that needs approval, and a permission that gives no
ability or whose use the abilities already show.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cache, cached_property, lru_cache

from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.formats.document import Document
from kagent_render.manifests.hub import SecretKeyRef
from kagent_render.manifests.objects import get_field, is_foreign_agent
from kagent_render.manifests.toolpins import Ability
from kagent_render.manifests.v0 import OLD_GROUP
from kagent_render.review import topics
from kagent_render.review.access.powers import Account, Cluster, describe_grant, list_direct_powers
from kagent_render.review.access.profiles import (
    COMMANDS,
    CONTAINER,
    PROMPT,
    UNENCRYPTED,
    Deployment,
    Finding,
    Profile,
    Profiler,
    Tool,
    list_model_secrets,
)
from kagent_render.review.access.rbac import ANY, EVERYTHING, Grant, Permissions, list_subjects
from kagent_render.review.access.report import (
    format_ability,
    format_names,
    format_path,
    format_scope,
    group_by_ability,
    group_by_path,
    summarize_ability,
)
from kagent_render.review.access.servers import CHART_DEFAULT
from kagent_render.review.changes import Change, ChangeKind, Patch
from kagent_render.review.sides import AgentVersion, Side
from kagent_render.review.snapshot import RootSnapshot
from kagent_render.review.topics import Effect, Topic
from kagent_render.sources.routes import pod_template


class AccessComparison:
    """Compares abilities and RBAC permissions between the base and the head."""

    def __init__(self, base: Side, head: Side) -> None:
        self._base, self._head = base, head
        self._deployments = {side: Deployment(side.inventory.objects) for side in (base, head)}
        self._profiler = cache(self._build_profiler)
        self._has_same_surroundings = _list_surroundings(base) == _list_surroundings(head)

    def compare_agent(self, before: AgentVersion | None, after: AgentVersion | None) -> list[Change]:
        """Return what an agent gains and loses. It is None in a version that lacks it."""
        # A removed agent gains nothing.
        if not (after and after.manifests) or (before and self._is_unaffected(before, after)):
            return []
        # An agent that does not compile is compared field by field. kagent may run it all the same.
        if after.state.prepared is None:
            return self._compare_bindings(before.used, after.used) if before else []
        old, new = self._profile(before), self._profile(after)
        changes = [
            *_compare_abilities(old, new),
            *_compare_permissions(old, new),
            *_compare_logins(old, new),
            *_compare_classifications(old, new),
            *self._compare_claims(old, new),
            *self._compare_trust(old, new),
        ]
        if before and not isinstance(after.owner, PairRef):  # A PlatformAgent's profile has no accounts.
            changes += self._compare_bindings(before.used, after.used)
        return changes

    def compare_installation(self) -> list[Change]:
        """Return the permissions that kagent's controller gains and loses."""
        return self._compare_bindings(self._base.installation, self._head.installation)

    def _compare_bindings(self, before: Sequence[Document], after: Sequence[Document]) -> list[Change]:
        """Compare the roles of every account that some objects lead to."""
        old, new = Profile(), Profile()
        for side, start, profile in ((self._base, before, old), (self._head, after, new)):
            for document in side.inventory.graph.follow(start):
                for account in self._list_accounts(side, document):
                    profile.add_accounts(str(account), [account])
                    # Only accounts in both profiles are compared, and a first binding must count as a gain.
                    old.add_accounts(str(account), [])
                    # No catalog says what these workloads do, so they may use every permission.
                    new.opaque.add(str(account))
        return list(_compare_permissions(old, new))

    def _list_accounts(self, side: Side, document: Document) -> Iterator[Account]:
        """Yield the accounts that a binding gives a role to, or the one that a workload runs as."""
        rbac = self._deployments[side].rbac
        for subject in list_subjects(document):
            yield Account(subject, list(rbac.resolve(document, subject[0])))
        # No binding leads to an account that is defined outside Git, although it may have any role.
        pod = pod_template(document).get("spec")
        if name := get_field(pod, "serviceAccountName") or get_field(pod, "serviceAccount"):
            other = self._deployments[self._head if side is self._base else self._base].rbac
            account = Cluster(rbac, other).find_account((document.ref.namespace or "", str(name)))
            yield Account(account.name, [grant for grant in account.grants if grant.binding is None])

    def _build_profiler(self, side: Side, project: RootSnapshot) -> Profiler:
        assert project.preparation is not None
        other = self._head if side is self._base else self._base
        return Profiler(project.root, project.preparation, self._deployments[side], self._deployments[other])

    def _profile(self, agent: AgentVersion | None) -> Profile:
        if agent is None or not agent.manifests or agent.project.preparation is None:
            return Profile()
        return self._profiler(agent.side, agent.project).profile(agent.owner)

    def _is_unaffected(self, before: AgentVersion, after: AgentVersion) -> bool:
        """Return whether nothing that a profile reads has changed. Building one is slow."""
        if not (
            self._has_same_surroundings and before.state.files and before.state.files == after.state.files
        ):
            return False
        return (
            self._profiler(before.side, before.project).pins == self._profiler(after.side, after.project).pins
        )

    def _compare_claims(self, old: Profile, new: Profile) -> Iterator[Change]:
        """Report new tools that are harmless only by a claim that the base did not make for their address."""
        held = _list_uncataloged_calls(old.tools)
        names = set()
        for address, name in _list_uncataloged_calls(tool for tool in new.tools if not tool.powers) - held:
            # An agent that had all tools of the server could already call this one.
            if (address, ANY) not in held and (address, name) not in self._reviewed_claims:
                names.add(name)
        if names:
            claim = f"{format_names(sorted(names))} {'are' if len(names) > 1 else 'is'} read-only"
            yield _gain(topics.ABILITY, f"trusts a pin's claim, new for this address, that {claim}")

    @cached_property
    def _reviewed_claims(self) -> set[tuple[str, str]]:
        """The (address, tool) pairs that the pins of the base call read-only."""
        agents = list(self._base.list_agents())
        servers = {tool.server for agent in agents for tool in self._profile(agent).tools if tool.server}
        for project in {agent.project for agent in agents if agent.project.preparation}:
            servers.update(self._profiler(self._base, project).list_pinned_servers())
        return {claim for server in servers for claim in server.list_claims()}

    def _compare_trust(self, old: Profile, new: Profile) -> Iterator[Change]:
        """Report Secrets that go to a new place, and images from a new repository."""
        for secret, place in sorted(new.secrets - old.secrets):
            # A host that already gets a Secret learns nothing new. An agent that can use it freely gains.
            if place in (PROMPT, CONTAINER, COMMANDS):
                yield _gain(topics.ABILITY, f"now gets {secret} in {place}")
            elif (secret, place) not in self._trusted:
                host = place.removesuffix(UNENCRYPTED)
                if place == host or (secret, host) in self._trusted:  # A new host is reported once.
                    yield _gain(topics.ABILITY, f"now sends {secret} to {place}")
        for image in sorted(new.images - old.images):
            # A new agent may share the image of an existing one, but a swap hands this agent's Secrets to it.
            if old.images or image not in self._trusted:
                yield _gain(topics.ABILITY, f"now runs code from {image}")

    @cached_property
    def _trusted(self) -> set[object]:
        """The images that the base already runs, and the places where it already sends each Secret."""
        trusted: set[object] = set()
        for profile in map(self._profile, self._base.list_agents()):
            trusted.update(profile.secrets, profile.images)
        for model in self._deployments[self._base].routes.find("", "ModelConfig"):
            trusted.update(list_model_secrets(model) if model.ref.group == OLD_GROUP else ())
        return trusted


def _list_surroundings(side: Side) -> list[object]:
    """Return the objects that can affect an agent without being in its lock."""
    objects: list[object] = []
    for document in side.inventory.objects:
        ref = document.ref
        if ref.kind not in ("Agent", "AgentTemplate") or is_foreign_agent(ref.group, ref.kind):
            objects.append((document.entrypoint, document.path, document.value))
    return objects


def _gain(topic: Topic, name: str, detail: str = "", *, is_risky: bool = True) -> Change:
    return Change(topic, "", name, ChangeKind.ADDED, Effect.WIDENS, detail=detail, is_risky=is_risky)


def _loss(topic: Topic, name: str) -> Change:
    return Change(topic, "", name, ChangeKind.REMOVED, Effect.NARROWS)


def _place(grant: Grant) -> tuple[str, ...]:
    """Return the builds or files of a grant's binding and role, which stand for its environment."""
    return tuple(
        source.entrypoint or source.path for source in (grant.binding, grant.role) if source and source.path
    )


def _content(grant: Grant) -> object:
    return _place(grant), grant.namespace, grant.permissions, grant.assumption


class _Precedents:
    """Decides whether an old grant is evidence that an agent already had what a new grant gives."""

    def __init__(self, old: Sequence[Grant], new: Sequence[Grant]) -> None:
        self._old, self._new = set(map(_content, old)), set(map(_content, new))
        self._old_places = set(map(_place, old))

    def accepts(self, old: Grant | None, new: Grant | None) -> bool:
        """Return whether `old` counts. A grant is None for an ability that needs no RBAC."""
        if old is None:
            return True
        is_replaced = _content(old) not in self._new
        # A guess must not hide a real grant. The chart's default is known, so what replaces it may be less.
        if old.assumption:
            return (new is not None and new.assumption == old.assumption) or (
                old.assumption == CHART_DEFAULT and is_replaced
            )
        # The new grant is unchanged, or comes from the same environment as the old one.
        if new is None or _content(new) in self._old or set(_place(old)) == set(_place(new)):
            return True
        # A grant in another file or build may be for another cluster: staging's role says nothing about
        # production's. It counts only if the new grant takes its place.
        return is_replaced and not (old.has_copies and _place(new) in self._old_places)


@lru_cache(maxsize=4096)
def _subtract(permissions: Permissions, held: frozenset[Permissions]) -> Permissions:
    union = frozenset().union(*held)
    return frozenset(permission for permission in permissions if not permission.is_within(union))


def _find_uncovered(
    findings: Sequence[Finding], others: Sequence[Finding], precedents: _Precedents | None
) -> list[Finding]:
    """Return the findings that go beyond all the `others` together."""
    # Many tools have the same power, and the search below is quadratic.
    distinct = {(tool.needs_approval, id(power)): power for tool, power in others}
    uncovered = []
    for tool, power in findings:
        # Pinning a server turns `unknown` into `write`, and gives the agent nothing.
        abilities = (power.ability, Ability.UNKNOWN) if power.ability is Ability.WRITE else (power.ability,)
        held = set()
        for (needs_approval, _), other in distinct.items():
            # Having an ability with approval is no precedent for having it without.
            if other.ability not in abilities or (needs_approval and not tool.needs_approval):
                continue
            # All namespaces include each one, but not the empty one of an ability outside the cluster.
            is_in_scope = other.namespace == power.namespace or (other.namespace == ANY and power.namespace)
            if is_in_scope and (precedents is None or precedents.accepts(other.grant, power.grant)):
                held.add(other.extent)
        if _subtract(power.extent, frozenset(held)):
            uncovered.append(Finding(tool, power))
    return uncovered


def _list_grants(accounts: Iterable[Account]) -> list[Grant]:
    return [grant for account in accounts for grant in account.grants]


def _compare_abilities(old: Profile, new: Profile) -> Iterator[Change]:
    before, after = old.findings, new.findings
    gained = _find_uncovered(after, before, _Precedents(old.grants, new.grants))
    for findings in group_by_ability(gained):
        paths, summary = group_by_path(findings), format_ability(findings)
        detail = format_path(paths[0]) + (f"; and {len(paths) - 1} more" if paths[1:] else "")
        name = f"has more ways to {summary}" if _has_part(before, findings) else f"can now {summary}"
        # With approval, a person still decides about each call.
        change = _gain(topics.ABILITY, name, detail, is_risky=not findings[0].tool.needs_approval)
        yield replace(change, ability=summarize_ability(findings))
    # What seems lost may only have moved into the part that is now unknown.
    if not any(power.ability is Ability.UNKNOWN for _, power in gained):
        # An unknown ability is not lost by becoming known. Removing a tool is a change of its own.
        known = [finding for finding in before if finding.power.ability is not Ability.UNKNOWN]
        for findings in group_by_ability(_find_uncovered(known, after, None)):
            verb = "has fewer ways to" if _has_part(after, findings) else "can no longer"
            change = _loss(topics.ABILITY, f"{verb} {format_ability(findings)}")
            yield replace(change, ability=summarize_ability(findings))


def _has_part(side: Iterable[Finding], findings: Iterable[Finding]) -> bool:
    """Return whether a version has the abilities in `findings` in the same places, if to a smaller extent."""
    held = {(tool.needs_approval, power.ability, power.namespace, power.qualifier) for tool, power in side}
    return all(
        (tool.needs_approval, power.ability, power.namespace, power.qualifier) in held
        for tool, power in findings
    )


def _subtract_grants(
    grants: Iterable[Grant], others: Sequence[Grant], precedents: _Precedents | None
) -> list[Grant]:
    """Return the part of each grant that goes beyond all the `others` together."""
    remainders, unchanged = [], set(map(_content, others))
    for grant in grants:
        if _content(grant) in unchanged:
            continue
        held = set()
        for other in others:
            if other.namespace in (grant.namespace, ANY) and (
                precedents is None or precedents.accepts(other, grant)
            ):
                held.add(other.permissions)
        if remainder := _subtract(grant.permissions, frozenset(held)):
            remainders.append(grant._replace(permissions=remainder))
    return remainders


def _compare_permissions(old: Profile, new: Profile) -> Iterator[Change]:
    """Compare the RBAC of each server and Pod that both versions use, whether or not a tool needs it."""
    for holder in sorted(old.accounts.keys() & new.accounts.keys()):
        before, after = _list_grants(old.accounts[holder]), _list_grants(new.accounts[holder])
        owner = format_names(sorted(set(map(str, new.accounts[holder]))))
        gained = _subtract_grants(after, before, _Precedents(before, after))
        # The abilities do not show what unknown code could do, or what only one environment gains.
        is_unexplained = holder in new.opaque or not gained
        if gained := gained or _compare_switched_accounts(old.accounts[holder], new.accounts[holder]):
            # A permission that gives no ability to any program, such as listing nodes, is never risky.
            is_risky = is_unexplained and any(any(list_direct_powers(grant, EVERYTHING)) for grant in gained)
            detail = " → ".join(map(str, filter(None, (*describe_grant(gained[0]), gained[0].assumption))))
            lines = _format_grants(gained)
            change = _gain(
                topics.PERMISSION, f"{owner} may now {_summarize(lines)}", detail, is_risky=is_risky
            )
            patch = Patch("", ChangeKind.ADDED, tuple(f"+{line}" for line in lines))
            yield replace(change, patches=(patch,) if lines[1:] else ())
        if owner and (lost := _subtract_grants(before, after, None)):
            previous = format_names(sorted(set(map(str, old.accounts[holder]))))
            subject = f"{owner} may no longer" if owner == previous else f"unlike {previous}, {owner} may not"
            yield _loss(topics.PERMISSION, f"{subject} {_summarize(_format_grants(lost))}")


def _compare_switched_accounts(old: Sequence[Account], new: Sequence[Account]) -> list[Grant]:
    """Return what one copy of a workload gains by switching to an account that another copy already used."""
    gained = []
    for account in new:
        previous = [earlier for earlier in old if earlier.place == account.place]
        if previous and all(earlier.name != account.name for earlier in previous):
            gained += _subtract_grants(account.grants, _list_grants(previous), None)
    return gained


def _summarize(lines: Sequence[str]) -> str:
    return lines[0] + (f", and {len(lines) - 1} more" if lines[1:] else "")


def _format_grants(grants: Iterable[Grant]) -> list[str]:
    """Return lines such as `get, list pods, secrets in namespace shop`."""
    lines = []
    for grant in grants:
        scope = format_scope([grant.namespace])
        if (ANY, ANY, ANY, "") in grant.permissions:
            lines.append(f"do everything {scope}")
            continue
        verbs_by_target: defaultdict[str, list[str]] = defaultdict(list)
        for permission in sorted(grant.permissions):
            verbs_by_target[permission.target].append(permission.verb.replace(ANY, "do everything with"))
        targets_by_verbs: defaultdict[str, list[str]] = defaultdict(list)
        for target, verbs in verbs_by_target.items():
            targets_by_verbs[", ".join(verbs)].append(target)
        lines += (f"{verbs} {', '.join(targets)} {scope}" for verbs, targets in targets_by_verbs.items())
    return list(dict.fromkeys(lines))


def _compare_logins(old: Profile, new: Profile) -> Iterator[Change]:
    """Report the tools that are now called with another login. Nothing in Git says which one is stronger."""
    old_headers: defaultdict[tuple[str, str], set[object]] = defaultdict(set)
    for tool in old.tools:
        if tool.server:
            old_headers[tool.server.address, tool.name].update(value for _, value in tool.headers)
    in_use = set().union(*old_headers.values())
    moved: defaultdict[str, list[str]] = defaultdict(list)
    for tool in new.tools:
        address = tool.server.address if tool.server else ""
        previous = [old_headers[address, name] for name in (tool.name, ANY) if (address, name) in old_headers]
        for name, value in tool.headers:
            # A new tool is judged by its abilities, and a login that the tool already had is no change.
            if not previous or any(value in values for values in previous):
                continue
            if isinstance(value, SecretKeyRef):
                moved[f"Secret {value.name}, key {value.key}"].append(tool.name)
            elif value in in_use:  # A new or edited header is already a change of its own.
                moved[f"the {name} header of another binding"].append(tool.name)
    for login, names in sorted(moved.items()):
        yield _gain(topics.ABILITY, f"now calls {format_names(sorted(set(names)))} with {login}")


def _list_uncataloged_calls(tools: Iterable[Tool]) -> set[tuple[str, str]]:
    """Return (address, tool) for the tools that need no approval and that only their server describes."""
    calls: set[tuple[str, str]] = set()
    for tool in tools:
        if tool.server and not tool.needs_approval and not tool.server.is_cataloged(tool.name):
            pinned = tool.server.pinned.get(tool.name)
            if pinned is None or pinned.abilities is None:
                calls.update((address, tool.name) for address in tool.server.address.split())
    return calls


def _list_classifications(profile: Profile) -> set[str]:
    claims = set()
    for tool in profile.tools:
        pinned = tool.server.pinned.get(tool.name) if tool.server else None
        if pinned and pinned.abilities is not None:
            claims.add(f"{tool.name} as {', '.join(sorted(pinned.abilities)) or 'harmless'}")
    return claims


def _compare_classifications(old: Profile, new: Profile) -> Iterator[Change]:
    # Otherwise a pull request could add a tool and declare it harmless.
    for claim in sorted(_list_classifications(new) - _list_classifications(old)):
        yield _gain(topics.ABILITY, f"now relies on a pin that classifies {claim}")
