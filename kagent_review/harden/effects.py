"""Work out what a fix takes away from agents, so that the user can weigh it before applying it.

Making a tool server read-only removes an ability, such as changing the cluster, but it also breaks a tool
such as `k8s_delete_resource`. For both abilities and tools, we list the namespaces in which each agent can
use them, before and after the fix. If none is left, the agent has *lost* it. If some are left, it is
*narrowed*.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Container, Iterator, Sequence
from functools import cache

from kagent_render.manifests.objects import get_field, get_list
from kagent_review.access.catalog import load_catalog
from kagent_review.access.evaluation import Access
from kagent_review.access.profiles import Profile
from kagent_review.access.rbac import Permission, parse_permissions
from kagent_review.access.servers import Server
from kagent_review.inventory.links.references import ANY

Reach = defaultdict[tuple[str, str], set[str]]
"""Maps an ability or a tool, and an agent that has it, to the namespaces in which the agent can use it."""


def list_agents(accesses: Sequence[Access]) -> Iterator[tuple[str, Profile]]:
    """Yield each agent as `NAMESPACE/NAME`, followed by its environment if there are several."""
    for access in accesses:
        suffix = f" in {access.environment.name}" if access.environment.name else ""
        yield from (
            (f"{found.namespace}/{found.name}{suffix}", found) for found in access.profiles if found.document
        )


def list_abilities(accesses: Sequence[Access], *, with_approval: bool = False) -> Reach:
    """Return the abilities that need no approval, and with `with_approval` also those that do."""
    reach: Reach = defaultdict(set)
    for agent, profile in list_agents(accesses):
        for tool, power in profile.list_tool_powers():
            if power.is_shown and (with_approval or not tool.needs_approval):
                reach[power.ability.value, agent].add(power.namespace)
    return reach


def compare_abilities(
    base: Sequence[Access], head: Sequence[Access]
) -> tuple[dict[str, list[str]], dict[str, list[str]]]:
    """Return the agents that lose each ability, and those that keep it in fewer namespaces."""
    before, after = list_abilities(base), list_abilities(head)
    remaining = list_abilities(head, with_approval=True)
    for key, namespaces in list_abilities(base, with_approval=True).items():
        # An ability that always needed approval is lost only where an approved call no longer works.
        if key not in before:
            before[key], after[key] = namespaces, remaining[key]
    return compare_reach(before, after)


def list_working_tools(accesses: Sequence[Access]) -> Reach:
    """Return the namespaces in which the built-in tools, and those in the catalog, work."""
    reach: Reach = defaultdict(set)
    find_namespaces = cache(_find_namespaces)
    for agent, profile in list_agents(accesses):
        for tool in profile.tools:
            if tool.name and not tool.is_bypass:
                reach[tool.name, agent] |= find_namespaces(tool.server, tool.name) if tool.server else {ANY}
    return reach


def _find_namespaces(server: Server, tool: str) -> set[str]:
    """Return the namespaces in which a server's roles let one of its tools work. `ANY` stands for all."""
    namespaces = set()
    for effect, program, account in server.find_effects(tool):
        if effect is None:
            continue
        # A tool that can show Secrets still shows other objects without them.
        needs = {need for need in effect.requests | effect.needs if need.verb not in ("get", "list")}
        # For some tools, the catalog states the request that they need, and perhaps its namespace.
        home = ""
        for requirement in load_catalog()[program.name].requirements:
            if re.search(f"({requirement.tools})$", tool):
                needs, home = set(parse_permissions(requirement.request)), requirement.namespace
        if not needs:
            return {ANY}
        for bound in account.roles:
            is_allowed = any(allowed.intersect(need) for need in needs for allowed in bound.permissions)
            if is_allowed and (not home or bound.namespace in (ANY, home)):
                namespaces.add(bound.namespace)
    return namespaces


def compare_reach(before: Reach, after: Reach) -> tuple[dict[str, list[str]], dict[str, list[str]]]:
    """Return the agents that lose each ability or tool, and those that keep it in fewer namespaces."""
    lost, narrowed = dict[str, list[str]](), dict[str, list[str]]()
    for (name, agent), namespaces in sorted(before.items()):
        remaining = after[name, agent]
        if namespaces - remaining and ANY not in remaining:
            (narrowed if remaining else lost).setdefault(name, []).append(agent)
    return lost, narrowed


def list_permissions(access: Access, labels: Container[str]) -> defaultdict[tuple[str, str], set[Permission]]:
    """Return what the bindings in the sources with these labels allow, by subject and namespace.

    A subject is written as in messages, such as `ServiceAccount shop/tools` or `Group admins`.
    """
    permissions: defaultdict[tuple[str, str], set[Permission]] = defaultdict(set)
    for binding, source in access.environment.sources.items():
        if source.label not in labels:
            continue
        for subject in get_list(binding.value, "subjects"):
            home = get_field(subject, "namespace") or binding.ref.namespace or ""
            title = f"{get_field(subject, 'kind')} {home}/{get_field(subject, 'name')}".replace(" /", " ")
            for bound in access.environment.rbac.resolve(binding, home):
                permissions[title, bound.namespace] |= bound.permissions
    return permissions
