"""Describe an agent's abilities in words, and as the JSON of `show`."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from typing import Any, Final

from kagent_render.manifests.toolpins import Ability
from kagent_render.review.access.catalog import KAGENT_TOOLS
from kagent_render.review.access.profiles import Finding, Profile
from kagent_render.review.access.rbac import ANY, Permission

_PHRASES: Final = {
    Ability.READ_SECRETS: "read Secrets",
    Ability.CHANGE_CLUSTER: "change Kubernetes objects",
    Ability.RUN_CODE: "run code",
    Ability.SEND_DATA: "send data to an address that the model chooses",
    Ability.WRITE: "call tools that are not read-only",
    Ability.UNKNOWN: "do things whose effect is unknown",
}
_ORDER: Final = {ability: index for index, ability in enumerate(Ability)}
_MAX_NAMES: Final = 4
_CHART_FIX: Final = (
    "no agent here writes through this server, so set `kagent-tools.rbac.readOnly: true` in the values of"
    " kagent's chart, or `rbac.readOnly: true` in those of kagent-tools"
)


def format_names(names: Collection[str]) -> str:
    """Join the first few names, and count the rest."""
    if len(names) <= _MAX_NAMES:
        return ", ".join(names)
    return f"{', '.join(list(names)[: _MAX_NAMES - 1])} and {len(names) - _MAX_NAMES + 1} more"


def format_scope(namespaces: Collection[str]) -> str:
    """Return words such as `in all namespaces`, or nothing if there are no namespaces."""
    if ANY in namespaces:
        return "in all namespaces"
    return (
        f"in namespace{'s' if len(namespaces) > 1 else ''} {format_names(namespaces)}" if namespaces else ""
    )


def group_by_ability(findings: Iterable[Finding]) -> list[list[Finding]]:
    """Group the findings that agree in their ability, their approval and whether they are assumed."""
    groups: defaultdict[tuple[int, bool, bool], list[Finding]] = defaultdict(list)
    for finding in findings:
        tool, power = finding
        groups[_ORDER[power.ability], tool.needs_approval, bool(power.assumption)].append(finding)
    return [groups[key] for key in sorted(groups)]


def group_by_path(findings: Iterable[Finding]) -> list[list[Finding]]:
    """Group findings by the binding and the grant that they come from. Broad and short paths come first."""
    groups: defaultdict[object, list[Finding]] = defaultdict(list)
    for finding in sorted(findings, key=lambda found: (found.power.namespace != ANY, len(found.power.via))):
        tool, power = finding
        source = (power.grant.binding, power.assumption) if power.grant else power.via
        groups[tool.member, tool.origin, tool.fix, source].append(finding)
    return list(groups.values())


def _list_namespaces(findings: Iterable[Finding]) -> list[str]:
    namespaces = {power.namespace for _, power in findings if power.namespace}
    return [ANY] if ANY in namespaces else sorted(namespaces)


def _list_tools(findings: Iterable[Finding]) -> list[str]:
    return list(dict.fromkeys(tool.name for tool, _ in findings if tool.name))


def format_ability(findings: Sequence[Finding]) -> str:
    """Describe a group of `group_by_ability`, such as `read Secrets in all namespaces, without approval`."""
    tool, power = findings[0]
    by_qualifier: defaultdict[str, list[Finding]] = defaultdict(list)
    for finding in findings:
        by_qualifier[finding.power.qualifier].append(finding)
    scopes = [
        f"{words} {format_scope(_list_namespaces(group))}".strip() for words, group in by_qualifier.items()
    ]
    text = f"{_PHRASES[power.ability]} {' and '.join(filter(None, scopes))}".strip()
    text += ", with approval" if tool.needs_approval else ", without approval"
    return f"{text} (assumed)" if power.assumption else text


def format_path(findings: Sequence[Finding]) -> str:
    """Describe one group of `group_by_path`, from the tools to the role, with files and lines."""
    tool, power = findings[0]
    names = format_names(["any tool" if name == ANY else name for name in _list_tools(findings)])
    steps = [
        tool.member and f"sub-agent {tool.member}",
        f"{names} of {tool.origin}" if tool.server else tool.origin,
        *power.via,
    ]
    return " → ".join(str(step) for step in steps if step) + (
        f"; {power.assumption}" if power.assumption else ""
    )


def list_written_servers(profiles: Iterable[Profile]) -> set[str]:
    """Return the addresses of the servers through which some agent is meant to change the cluster."""
    addresses = set()
    for profile in profiles:
        for tool in profile.tools:
            # Only a shell has its own fix, and nobody chose the tools that it reaches.
            if (
                tool.server
                and not tool.fix
                and any(power.ability is Ability.CHANGE_CLUSTER for power in tool.powers)
            ):
                addresses.add(tool.server.address)
    return addresses


def _suggest_fix(findings: Sequence[Finding], written_servers: Collection[str]) -> str:
    """Return the smallest edit that closes one path, or nothing if there is none."""
    tool, power = findings[0]
    server, grant, names = tool.server, power.grant, format_names(_list_tools(findings))
    if server and grant and server.address not in written_servers:
        # The chart makes a role of its own, so its values cannot undo a binding of a built-in role.
        is_chart_role = bool(grant.role and grant.role.path) or grant.binding is None
        is_kagent_tools = any(program.name == KAGENT_TOOLS for program, _ in server.programs)
        if is_kagent_tools and is_chart_role and Permission(ANY, ANY, ANY) in grant.permissions:
            return _CHART_FIX
    if server and power.ability is Ability.UNKNOWN:
        return f"run `kagent-apply tools pin {server.name}`, and classify the tools in the pin"
    if tool.fix or not server:
        return tool.fix
    fix = f"drop {names}" if tool.needs_approval else f"drop or require approval for {names}"
    return f"{fix}, or bind a narrower role" if grant and grant.binding else fix


def summarize_ability(findings: Sequence[Finding]) -> dict[str, Any]:
    """Return the JSON keys that `show` and `diff` share, for a group of `group_by_ability`."""
    tool, power = findings[0]
    return {
        "ability": power.ability.value,
        "namespaces": _list_namespaces(findings),
        "approval": tool.needs_approval,
        "assumed": bool(power.assumption),
        "tools": sorted(_list_tools(findings)),
    }


def _is_delegated(finding: Finding, profile: Profile) -> bool:
    """Return whether a sub-agent has an ability that the agent's own tools do not give as freely."""
    for tool in profile.tools:
        if tool.member or (tool.needs_approval and not finding.tool.needs_approval):
            continue
        for power in tool.powers:
            if power.ability is finding.power.ability and power.namespace in (finding.power.namespace, ANY):
                return False
    return True


def describe_abilities(
    profile: Profile, written_servers: Collection[str], *, has_paths: bool
) -> list[dict[str, Any]]:
    """Return an agent's `abilities`, as `kagent-render schema show` describes them.

    Without `has_paths`, the entries have only the keys that the table needs.
    """
    abilities = []
    for findings in group_by_ability(profile.findings):
        entry = summarize_ability(findings)
        if has_paths:
            paths = group_by_path(findings)
            entry |= {
                "delegated": any(_is_delegated(found, profile) for found in findings if found.tool.member),
                "summary": format_ability(findings),
                "via": list(map(format_path, paths)),
                "fixes": [_suggest_fix(path, written_servers) for path in paths],
            }
        abilities.append(entry)
    return abilities
