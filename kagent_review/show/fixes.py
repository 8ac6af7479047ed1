"""Say what to edit in order to take an agent's abilities away.

An ability ends if any link on its path is cut. We name the three links that users control: the role of a tool
server, the approval of a tool, and the shell of kagent's runtime. We do not try the edits, so this is only
advice. docs/guides/hardening.md shows each edit, and how to check its effect.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from kagent_render.manifests import v0
from kagent_render.manifests.objects import get_field
from kagent_render.manifests.toolpins import Ability
from kagent_review.access.catalog import KAGENT_TOOLS
from kagent_review.access.environments import Environment
from kagent_review.access.profiles import Profile, Tool
from kagent_review.access.rbac import BoundRole
from kagent_review.access.servers import Server
from kagent_review.access.steps import step_at
from kagent_review.inventory.kinds.helm import HelmSource

_READ_ONLY: Final = "in kagent's chart, set `kagent-tools.rbac.readOnly: true`"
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
        unguarded: dict[str, None] = {}
        for tool, power in profile.list_tool_powers():
            if tool.server is None or tool.needs_approval or power.ability is Ability.UNKNOWN:
                continue
            if power.bound and not power.is_indirect:
                fixes.append(_suggest_weaker_role(profile.environment, tool.server, power.bound))
            if power.ability in _ACTIONS and _supports_approval(tool):
                unguarded[tool.name] = None
        if unguarded:
            fixes.append(f"in the tools of {profile.name}, set `requireApproval` for {', '.join(unguarded)}")
    return list(dict.fromkeys(fixes))


def _suggest_weaker_role(environment: Environment, server: Server, bound: BoundRole) -> str:
    """Say where to change a role of a tool server."""
    # A binding that kagent's chart creates cannot be edited, and a second binding would only add access. If
    # we found no binding at all, the chart was probably installed from outside Git.
    is_from_chart = bound.binding is None or isinstance(environment.sources.get(bound.binding), HelmSource)
    if is_from_chart and any(program.name == KAGENT_TOOLS for program, _ in server.programs):
        return _READ_ONLY
    if bound.binding is None:
        return "give the tool server's ServiceAccount only a read-only role, such as `view`"
    return f"replace {step_at(bound.binding)} with one for the role `view`"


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
