"""Decide whether the edits of a fix have worked, by comparing the repository before and after them.

An edit that looks right can still fail. A later values file may override it, a renamed binding may overwrite
another one, and the role `view` may allow reads that the old role did not. So we accept the edits only if
everything still builds, their targets are fixed, nobody gains access, and nobody else loses any.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final

from kagent_review.access.comparison import compare_access
from kagent_review.access.evaluation import Access
from kagent_review.access.powers import Account, Accounts
from kagent_review.access.profiles import Profile
from kagent_review.access.rbac import EVERYTHING
from kagent_review.access.report import format_permissions, format_scope
from kagent_review.harden import effects
from kagent_review.harden.places import FixError
from kagent_review.harden.recipes import (
    HardenOptions,
    is_selected,
    list_tool_accounts,
)
from kagent_review.harden.version import FixTarget, Version
from kagent_review.inventory.links.references import ANY

_SYSTEM_NAMESPACES: Final = ("kube-system", "kagent", "flux-system", "argocd")
"""The namespaces that we assume to have an administrator's account, even if the repository shows none."""

NO_EFFECT: Final = FixError(
    "the edit has no effect: the chart lacks the value, or it is overridden by Argo CD's `parameters`,"
    " a later values file, or a kustomization's `patches` or `namespace`"
)


def find_failures(
    base: Version, head: Version, name: str, request: HardenOptions, chosen: Collection[FixTarget]
) -> dict[FixTarget, FixError]:
    """Return the targets whose edits must be dropped, each with the reason. The first failed check decides.

    If we cannot tell which edit did the harm, all `chosen` targets are returned.
    """
    # An agent that no longer builds has no abilities, which must not count as success.
    if problems := head.problems - base.problems:
        return dict.fromkeys(chosen, FixError(f"after the edit, {min(problems)}"))
    if dict(effects.list_agents(base.access)).keys() != dict(effects.list_agents(head.access)).keys():
        return dict.fromkeys(chosen, FixError("the edit would change which agents are deployed where"))
    # An edit has worked if the recipe no longer proposes anything for its target.
    if unfixed := [target for target, _ in head.propose(name, request) if target in chosen]:
        return dict.fromkeys(unfixed, NO_EFFECT)
    edit_in = request.edit_in if name == "read-only" else ()
    for subject, error in _check_roles(base, head, request.agents, edit_in):
        culprits = [target for target in chosen if target.description == subject]
        return dict.fromkeys(culprits or chosen, error)
    for error in _check_agents(base, head, request):
        return dict.fromkeys(chosen, error)
    return {}


def _check_roles(
    base: Version, head: Version, agents: Sequence[str], edit_in: Sequence[str]
) -> Iterator[tuple[str, FixError]]:
    """Yield an error for each unwanted effect of the edits on RBAC, with the subject that it concerns.

    The account of a tool server may lose permissions, but must not gain any. All other subjects must keep
    exactly what they had. `edit_in` has the namespaces in which the user wants to keep the role `edit`.
    """
    labels = list_built(base) & list_built(head)
    for old, new in zip(base.access, head.access, strict=False):
        accounts = list_tool_accounts(new, agents)
        before, after = effects.list_permissions(old, labels), effects.list_permissions(new, labels)
        for subject, namespace in sorted({*before, *after}):
            if before[subject, namespace] == after[subject, namespace]:
                continue
            held = before[subject, namespace] | before[subject, ANY]
            if subject not in map(str, accounts):
                yield subject, FixError(f"the edit would change the access of {subject}")
                continue
            # The built-in role `view` allows many reads that the old role may not have. `risk` ignores
            # harmless reads, so we have to compare the permissions here.
            gained = [found for found in after[subject, namespace] if not found.is_within(held)]
            if gained:
                example = format_permissions(frozenset([min(gained)]), namespace)[0]
                message = f"the new role would also allow more, such as to {example}"
                yield subject, FixError(message, "remove Secrets and write verbs from its roles")
        if edit_in:
            yield from _check_takeover(new, accounts, edit_in)
    # A new binding with the name of an existing one would overwrite it in the cluster.
    old_counts = count_bindings(base, labels)
    added = count_bindings(head, labels) - old_counts
    for binding in added.keys() & old_counts:
        yield "", FixError(f"{binding} already exists", "rename it")


def _check_takeover(
    access: Access, accounts: Iterable[Account], edit_in: Sequence[str]
) -> Iterator[tuple[str, FixError]]:
    """Yield an error for each account that could use the role `edit` to get access outside `edit_in`.

    `edit` lets an account run Pods, and so use every other account in that namespace.
    """
    for account in accounts:
        powers = Accounts(access.environment).list_powers(account, EVERYTHING)
        reached = {power.namespace for power in powers}
        if not set(edit_in).isdisjoint(_SYSTEM_NAMESPACES):
            reached.add(ANY)
        beyond = sorted(reached - {"", *edit_in})
        if beyond:
            message = f"with `edit` {format_scope(edit_in)}, it could take over access {format_scope(beyond)}"
            hint = "pass `--edit-in` only for namespaces without powerful accounts"
            yield str(account), FixError(message, hint)


def _check_agents(base: Version, head: Version, request: HardenOptions) -> Iterator[FixError]:
    """Yield an error if the edits add a risk, or change the approvals of an agent that was not selected."""
    for finding in compare_access(base.access, head.access).findings:
        yield FixError(f"the edit would fail `--fail-on risk`: {finding.message}")
    # Agents can share a template, so an edit for the agent that `--agent` names may affect another one.
    earlier = dict(effects.list_agents(base.access))
    for agent, profile in effects.list_agents(head.access):
        has_changed = _count_approvals(earlier[agent]) != _count_approvals(profile)
        if has_changed and request.agents and not is_selected(earlier[agent], request.agents):
            yield FixError(f"{agent} shares them", f"add `--agent {profile.name}`")


def _count_approvals(profile: Profile) -> int:
    """Count the agent's own tools that need approval, leaving out those of its sub-agents."""
    return sum(tool.needs_approval for tool in profile.tools if not tool.member)


def list_built(version: Version) -> set[str]:
    """Return the labels of the sources that a version has built."""
    return {source.label for source in version.view.inventory.sources if source.is_built}


def count_bindings(version: Version, labels: Collection[str]) -> Counter[str]:
    """Count the definitions of each binding in some sources, by its name in kubectl's notation."""
    counts: Counter[str] = Counter()
    for document, owners in version.view.inventory.owners.items():
        ref = document.ref
        if ref.kind.endswith("RoleBinding") and owners[0].label in labels:
            scope = f" -n {ref.namespace}" if ref.kind == "RoleBinding" and ref.namespace else ""
            counts[f"{ref.kind.lower()}/{ref.name}{scope}"] += 1
    return counts
