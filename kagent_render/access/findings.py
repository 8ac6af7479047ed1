"""Subtract the grants of the base from those of the head, and group what is left by its cause."""

from __future__ import annotations

import itertools
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from difflib import SequenceMatcher
from typing import Final, NamedTuple

from kagent_render.access.evaluation import Access
from kagent_render.access.grants import Baseline, Grant
from kagent_render.access.profiles import Profile
from kagent_render.access.report import format_abilities, format_names, format_path, group_by_path
from kagent_render.access.rules import CONVERSATIONS, RULES
from kagent_render.access.steps import MAY_NOT_BE_DEPLOYED, NOT_IN_USE, Guard, Step
from kagent_render.common.diagnostics.model import SourcePosition
from kagent_render.manifests.credentials import redact_credentials
from kagent_render.manifests.objects import get_field, walk_fields
from kagent_render.manifests.toolpins import Ability

_Grants = dict[Profile, dict[str, list[Grant]]]
_RENAME_OVERLAP: Final = 0.75
"""The share of its prompt's lines that an agent keeps, if it is renamed rather than replaced."""
_VERB: Final = re.compile(
    r"(go(es)? to|comes from|runs with|has a new value for|can be reached through|.* unknown in) "
)
"""Matches the opening words that a list of predicates needs only once."""


@dataclass(frozen=True, slots=True)
class Finding:
    """One reason why `--fail-on risk` fails. Its text comes from manifests, so escape it for display.

    Attributes:
        rule: The name of a rule in docs/reference/risk.md.
        message: What is now allowed.
        detail: The path that leads to it.
        agents: The affected agents, as `NAMESPACE/NAME`. Empty if it is about the installation or a file.
        environment: Empty if the repository has only one.
        file: The file that causes it, relative to the repository.
        line: The 1-based line in that file. It is 0 if `file` names an object in a cluster.
    """

    rule: str
    message: str
    detail: str
    agents: tuple[str, ...]
    environment: str
    file: str
    line: int


class _Gain(NamedTuple):
    """An uncovered grant of one profile. If it was allowed before, it has lost some guards."""

    profile: Profile
    grant: Grant
    lost: frozenset[Guard]


@dataclass
class Comparison:
    """The findings between two versions.

    Attributes:
        earlier: The profiles of the base that each profile of the head continues.
        by_profile: The findings that affect each profile of the head.
        reused: The credentials that are new to an existing agent, and pass because another agent had them.
    """

    findings: list[Finding] = field(default_factory=list)
    earlier: dict[Profile, list[Profile]] = field(default_factory=dict)
    by_profile: defaultdict[Profile, list[Finding]] = field(default_factory=lambda: defaultdict(list))
    reused: list[Grant] = field(default_factory=list)


def compare_access(base: Sequence[Access], head: Sequence[Access]) -> Comparison:
    """Return the grants of `head` that `base` does not cover, as findings in the order of the rules."""
    comparison = Comparison()
    old_grants: _Grants = {}
    for access in base:
        old_grants |= access.grants
    for access, old_profiles in _match_environments(base, head):
        comparison.earlier |= _match_agents(old_profiles, access.profiles)
        for rule in RULES:
            shared = Baseline(
                grant for grant in _collect(old_grants, old_profiles, rule) if not grant.is_per_agent
            )
            gains = []
            for profile, grants in access.grants.items():
                held = _collect(old_grants, comparison.earlier[profile], rule)
                if held == grants[rule]:
                    continue  # Most agents are unchanged.
                own = Baseline(held)
                for grant in grants[rule]:
                    baseline = own if grant.is_per_agent else shared
                    if remainder := baseline.subtract(grant):
                        gains.append(_Gain(profile, remainder, baseline.list_lost_guards(grant)))
                    elif rule == "credential" and held and profile.document and own.subtract(grant):
                        comparison.reused.append(grant)
            for cause, group in _group_by_cause(rule, gains, old_profiles):
                dropped = [
                    old for old in _collect(old_grants, old_profiles, rule) if old not in access.grant_set
                ]
                comparison.findings.append(_describe(rule, cause, group, dropped))
                for profile in {gain.profile for gain in group}:
                    comparison.by_profile[profile].append(comparison.findings[-1])
    return comparison


def _collect(grants: _Grants, profiles: Sequence[Profile], rule: str) -> list[Grant]:
    collected: list[Grant] = []
    for profile in profiles:
        collected += grants[profile][rule]
    return collected


def _match_environments(
    base: Sequence[Access], head: Sequence[Access]
) -> Iterator[tuple[Access, list[Profile]]]:
    """Yield each environment of the head, with the profiles that its cluster had in the base."""
    stacks = {access: set(access.environment.stacks.values()) for access in (*base, *head)}
    files = {access: {(found.path, found.ref) for found in access.environment.sources} for access in stacks}

    def rank(pair: tuple[Access, Access]) -> tuple[float, ...]:
        old, new = pair
        names = SequenceMatcher(None, old.environment.name, new.environment.name)
        return (
            _measure_overlap(stacks[old], stacks[new]),
            _measure_overlap(files[old], files[new]),
            # Comparing all grants is slow, and a single pair needs no rank.
            len(base) == len(head) == 1 or old.grant_set == new.grant_set,
            names.ratio(),
        )

    # A name may change, so the most similar environments are paired first, and each only once.
    pairs = sorted(itertools.product(base, head), key=rank, reverse=True)
    partners: dict[Access, Access] = {}
    for old, new in pairs:
        if new not in partners and old not in partners.values():
            partners[new] = old
    remaining = {stack for access in head for stack in stacks[access]}
    for access in head:
        profiles, wanted = list[Profile](), {"", *stacks[access]}
        if partner := partners.get(access):
            # A stack that is gone was renamed or merged. One that is elsewhere is for another cluster.
            profiles += (old for old in partner.profiles if old.stack in wanted or old.stack not in remaining)
            wanted -= {"", *stacks[partner]}
        # When an environment splits, or two become one, each stack keeps what it had.
        for old, new in pairs:
            if new is access and not (partner and old in partners.values()):
                profiles += (profile for profile in old.profiles if profile.stack in wanted)
                wanted -= {"", *stacks[old]}
        yield access, profiles


def _measure_overlap(first: Collection[object], second: Collection[object]) -> float:
    return len({*first} & {*second}) / (len({*first, *second}) or 1)


def _match_agents(base: Sequence[Profile], head: Sequence[Profile]) -> dict[Profile, list[Profile]]:
    """Pair agents by their names. A renamed agent is recognized by its namespace and its prompt."""
    by_name: defaultdict[tuple[str, str], list[Profile]] = defaultdict(list)
    for old in base:
        by_name[old.namespace, old.name].append(old)
    names = {(new.namespace, new.name) for new in head}
    gone = {name: _read_purpose(old[0]) for name, old in by_name.items() if name not in names}
    earlier = {}
    for new in head:
        earlier[new] = by_name[new.namespace, new.name]
        if gone and not earlier[new]:
            purpose = _read_purpose(new)
            # Another namespace has other Secrets.
            scores = {
                name: _measure_overlap(gone[name], purpose) for name in gone if name[0] == new.namespace
            }
            best = max(scores, key=scores.__getitem__, default=None)
            if best and scores[best] >= _RENAME_OVERLAP:
                earlier[new] = by_name[best]
                del gone[best]
    return earlier


def _read_purpose(profile: Profile) -> set[tuple[str, ...]]:
    """Return each line of an agent's own prompt, together with all prompts and images that it refers to."""
    lines, shared = list[str](), list[str]()
    for document in profile.documents:
        for at, text in walk_fields(document.value):
            if str(at[-1]) in ("systemMessage", "systemPrompt", "image") or at[0] == "data":
                # What agents share must be equal, but does not make them any more alike.
                if document is profile.document:
                    lines += text.splitlines()
                else:
                    shared.append(text)
    return {(line, *shared) for line in lines or shared}


# The rest only words the findings. It cannot change a verdict.


def _group_by_cause(
    rule: str, gains: Sequence[_Gain], base: Sequence[Profile]
) -> Iterator[tuple[Step, list[_Gain]]]:
    """Group gains by the object whose edit causes them, so that ten agents of one role make one finding."""
    groups: dict[object, tuple[Step, list[_Gain]]] = {}
    for gain in sorted(gains, key=lambda gain: gain.grant.is_detail):
        # The address and route of a new server belong to the finding about its Pod.
        if gain.grant.is_detail and (group := _find_group(groups.values(), gain)):
            group.append(gain)
            continue
        steps = [step for step in gain.grant.path if step.document or step.place]
        steps += sorted((guard.step for guard in gain.grant.guards if guard.step.document), key=str)
        edited = [step for step in steps if _is_edited(step, base)]
        cause = (edited or steps or [Step("", gain.profile.document, ("spec",))])[0]
        # All objects of a downloaded chart start at its release. If nothing on the path was edited, the cause
        # is shared, as a flag of the server is.
        shared = rule if rule == "credential" else gain.grant.subject
        key = cause._replace(field=()).position if edited else shared
        # It takes several objects to define a server.
        groups.setdefault((rule == "workload" and gain.grant.subject) or key, (cause, []))[1].append(gain)
    return iter(sorted(groups.values(), key=lambda group: _rank_gains(group[1])))


def _rank_gains(gains: Sequence[_Gain]) -> tuple[bool, int]:
    """Sort first the findings that let an agent change the cluster or run code, then the widest ones."""
    abilities = {gain.grant.tool_power.power.ability for gain in gains if gain.grant.tool_power}
    agents = {gain.profile for gain in gains if gain.profile.document}
    return abilities.isdisjoint((Ability.CHANGE_CLUSTER, Ability.RUN_CODE)), -len(agents)


def _find_group(groups: Iterable[tuple[Step, list[_Gain]]], detail: _Gain) -> list[_Gain]:
    """Return the gains of the server that a detail is about, if there are any."""
    names = {detail.grant.subject}
    for server in detail.profile.servers:
        if detail.grant.subject == f"server {server.namespace}/{server.name}":
            names.update(pod.name for pod in server.pods)
    return next((group for _, group in groups if group[0].grant.subject in names), [])


def _is_edited(step: Step, base: Sequence[Profile]) -> bool:
    if step.document is None or not base:
        return True
    ref, environment = step.document.ref, base[0].environment
    # A binding is edited through its subjects too, and a list of tools through its approvals.
    at = step.field[:-1] if step.field[-1:] in (("roleRef",), ("toolNames",)) else step.field
    for old in environment.find(ref.kind, ref.namespace, ref.name or ""):
        values = [get_field({**version.value, "metadata": None}, *at) for version in (old, step.document)]
        if values[0] == values[1] and old not in environment.assumed:
            return at[:1] == ("metadata",) and get_field(old.value, *at) != get_field(
                step.document.value, *at
            )
    return True


def _describe(rule: str, cause: Step, gains: Sequence[_Gain], dropped: Sequence[Grant]) -> Finding:
    if tool_powers := [gain.grant.tool_power for gain in gains if gain.grant.tool_power]:
        message, detail = (
            f"can now {format_abilities(tool_powers)}",
            format_path(group_by_path(tool_powers)[0]),
        )
        by_agent = defaultdict[Profile, set[object]](set)
        for gain, tool_power in zip(gains, tool_powers, strict=True):
            by_agent[gain.profile].add(tool_power.power.ability)
        if len(set(map(frozenset, by_agent.values()))) > 1:
            message = f"between them, {message}"
        # In a list of tools, point at the one that was added.
        for at, text in walk_fields(
            get_field(cause.document and cause.document.value, *cause.field), cause.field
        ):
            if text == tool_powers[0].tool.name:
                cause = cause._replace(field=at)
    else:
        message, detail = _write_sentences(cause, gains, dropped), str(cause)
    position = cause.position or SourcePosition("", 1, 1)
    agents = {f"{gain.profile.namespace}/{gain.profile.name}" for gain in gains if gain.profile.document}
    for gain in gains:
        agents.update(gap.agent for gap in gain.profile.gaps if gap.agent and gain.grant.value in gap.grants)
    message, detail = (redact_credentials(text, "(not shown)") for text in (message, detail))
    environment = gains[0].profile.environment.name
    return Finding(rule, message, detail, tuple(sorted(agents)), environment, position.path, position.line)


def _write_sentences(cause: Step, gains: Sequence[_Gain], dropped: Sequence[Grant]) -> str:
    """Write a sentence for each subject. `dropped` has the grants that only the base has."""
    texts: defaultdict[str, dict[str, None]] = defaultdict(dict)
    has_agents = any(gain.profile.document for gain in gains)
    shown = [gain for gain in gains if not gain.grant.is_detail] or gains
    for _, grant, lost in sorted(shown, key=lambda gain: gain.grant.subject != CONVERSATIONS):
        text = grant.text
        if lost:
            names = format_names(sorted({guard.step.text for guard in lost}))
            if not text:
                text = f"changed or lost {names}"
            elif grant.is_per_agent or any(lost & old.guards for old in dropped):
                text = f"{text}, but {names} changed or was removed"
            else:  # The guarded way is still there, so this is a second one.
                text = f"{text}, now also by way of {cause.text}, without {names}"
        # Without a subject, a sentence is about the agent, if there is one.
        texts[grant.subject or ("" if has_agents else cause.text)][text] = None
    subjects: defaultdict[str, list[str]] = defaultdict(list)
    for subject, parts in texts.items():
        history = _describe_history(subject, set(parts), cause, gains, dropped)
        subjects[_join_predicates(parts) + (f" ({history})" if history else "")].append(subject)
    sentences = []
    for predicate, alike in subjects.items():
        sentences.append(f"{'each of ' if alike[1:] else ''}{format_names(alike)} {predicate}".strip())
    if all(gain.profile.is_unused for gain in gains):
        sentences.append(NOT_IN_USE)
    elif all(gain.grant.assumptions for gain in gains):
        sentences[-1] += " (assumed)"
    sentences += dict.fromkeys(gain.grant.note for gain in gains if gain.grant.note and not gain.lost)
    return "; ".join(sentences).replace("...}", "}")  # Show an unresolved `${NAME...}` as it is written.


def _describe_history(
    subject: str, predicates: set[str], cause: Step, gains: Sequence[_Gain], dropped: Sequence[Grant]
) -> str:
    """Say what some gains of a subject replace. A reviewer judges a new host differently if another goes."""
    earlier = [old for old in dropped if subject and old.subject == subject and old.text]
    if not earlier:
        others = {old.subject for old in dropped if old.subject and old.text in predicates}
        others -= {gain.grant.subject for gain in gains}
        return f"in place of {format_names(sorted(others))}" if others else ""
    before = {old.text for old in earlier}
    if gone := before - {gain.grant.text for gain in gains}:
        # Two long lists side by side are harder to read than the diff.
        return f"before: {_join_predicates(sorted(gone))}" if len(predicates) <= 2 else ""
    if any(gain.profile.document for gain in gains) and all(NOT_IN_USE in old.assumptions for old in earlier):
        return "no agent used it before"
    # A file that was only turned on has not changed.
    was_deployed = any(MAY_NOT_BE_DEPLOYED not in old.assumptions for old in earlier)
    return f"{cause.text} changed" if before >= predicates and cause.document and was_deployed else ""


def _join_predicates(predicates: Iterable[str]) -> str:
    """Join `goes to a` and `goes to b` as `goes to a, b`."""
    by_verb: defaultdict[str, list[str]] = defaultdict(list)
    for predicate in predicates:
        verb = match[0] if (match := _VERB.match(predicate)) else predicate
        by_verb[verb].append(predicate.removeprefix(verb))
    return format_names([verb + format_names(objects) for verb, objects in by_verb.items()])
