"""Say what to edit in order to take an agent's abilities away.

An ability ends if any link on its path is cut. We name the three links that users control: the role of a tool
server, the approval of a tool, and the shell of kagent's runtime. We do not try the edits, so this is only
advice. docs/guides/hardening.md shows each edit, and how to check its effect.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from kagent_render.manifests import v0
from kagent_render.manifests.objects import get_field
from kagent_render.manifests.toolpins import Ability
from kagent_review.access.catalog import KAGENT_TOOLS
from kagent_review.access.environments import Environment
from kagent_review.access.profiles import Profile, Tool
from kagent_review.access.rbac import BoundRole
from kagent_review.access.servers import Server
from kagent_review.access.steps import Step, step_at
from kagent_review.inventory.kinds.helm import HelmSource

_READ_ONLY: Final = "if kagent's chart installs the server, set `kagent-tools.rbac.readOnly: true`"
_NO_SHELL: Final = "in kagent's chart, set `config.runtimeDefaults.builtinTools.disableBash: true`"
_ACTIONS: Final = (Ability.CHANGE_CLUSTER, Ability.RUN_CODE, Ability.WRITE, Ability.SEND_DATA)
"""The abilities for which we suggest an approval. Nobody would approve each read, so roles limit those."""


def suggest_fixes(profiles: Iterable[Profile]) -> list[str]:
    """Return one line for each edit that would limit what these agents can do without approval."""
    fixes = []
    for profile in profiles:
        # With a shell, an agent can call its MCP servers directly, so an approval alone would not stop it.
        if _has_optional_shell(profile):
            fixes.append(_NO_SHELL)
        unguarded: dict[Step, set[str]] = {}
        for tool, power in profile.list_tool_powers():
            if tool.server is None or tool.needs_approval or power.ability is Ability.UNKNOWN:
                continue
            if power.bound and not power.is_indirect:
                fixes.extend(_suggest_weaker_role(profile.environment, tool.server, power.bound))
            if power.ability in _ACTIONS and _supports_approval(tool):
                unguarded.setdefault(tool.origin, set()).add(tool.name)
        for origin, names in unguarded.items():
            fixes.append(_suggest_approval(origin, names))
    return list(dict.fromkeys(fixes))


def _suggest_weaker_role(environment: Environment, server: Server, bound: BoundRole) -> Iterator[str]:
    """Say where to change a role of a tool server."""
    source = environment.sources.get(bound.binding) if bound.binding else None
    chart = source.release.chart_name if isinstance(source, HelmSource) else None
    # Another chart may include kagent's. If we found no binding, the chart may be installed from outside Git.
    may_be_from_kagent = chart is not None or bound.binding is None
    if may_be_from_kagent and any(program.name == KAGENT_TOOLS for program, _ in server.programs):
        yield _READ_ONLY
        if chart == "kagent":  # The user cannot edit that chart's bindings.
            return
    if bound.binding is None:
        yield "bind the server's ServiceAccount only to the roles that it needs"
    else:
        # The binding may have other subjects, who must keep their role.
        yield f"move the server from {step_at(bound.binding)} to a weaker role"


def _suggest_approval(origin: Step, names: set[str]) -> str:
    """Say how to guard some tools. `origin` is the field that binds them, which may be a sub-agent's."""
    assert origin.document is not None
    place = step_at(origin.document, *origin.field)
    # kagent 0.x refuses an approval for a tool that is not listed.
    if origin.field[-1:] == ("toolNames",) and not origin.read():
        return f"in {place}, list the tools it needs in `toolNames`, and guard them with `requireApproval`"
    return f"in {place}, set `requireApproval` for {', '.join(sorted(names))}"


def _supports_approval(tool: Tool) -> bool:
    """Return whether the agent gets a tool from a binding that can have `requireApproval`."""
    document = tool.origin.document
    return not tool.is_bypass and document is not None and document.ref.api_version != v0.FIRST_VERSION


def _has_optional_shell(profile: Profile) -> bool:
    """Return whether an agent has the shell of kagent's own runtime. Claude and Codex keep theirs."""
    # The chart's setting does not reach an agent that kagent-apply runs.
    if (profile.namespace, profile.harness) in profile.project.runtimes:
        return False
    variants = [get_field(document.value, "spec", "kagent") for document in profile.documents]
    if profile.harness != "kagent-default" and all(variant is None for variant in variants):
        return False
    return any(tool.name == "bash" and not (tool.server or tool.is_bypass) for tool in profile.tools)
