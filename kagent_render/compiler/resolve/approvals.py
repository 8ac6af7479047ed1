"""Work out which MCP tools an agent can call and which need approval, for its lock.

The bindings in a manifest do not say this directly, for three reasons. Two bindings of one server can
overlap, as when one gives all tools and another gives `delete_pod` with `requireApproval`. A runtime may
ignore a binding's list of tools. And if the server's tools are pinned, "all tools" means the pinned ones. The
result has one entry for each tool, with all three taken into account.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from typing import Final

from kagent_render.compiler.model.bundle import AgentConfiguration, Bundle, McpTool
from kagent_render.manifests.hub import Variant
from kagent_render.manifests.toolpins import PinnedTool

ToolKey = tuple[str, str | None]
"""A server and one of its tools, such as `("RemoteMCPServer k8s", "get_pods")`. None stands for all tools."""

APPROVAL_REQUIRED: Final = "required"
APPROVAL_AMBIGUOUS: Final = "required by only some bindings"
APPROVAL_NOT_REQUIRED: Final = "not required"

PinnedTools = Mapping[tuple[str, str], PinnedTool]
"""Pinned tools, keyed by (`KIND NAME` of the server, tool name)."""


def tool_approvals(agent: AgentConfiguration, bundle: Bundle) -> dict[ToolKey, str]:
    """Return whether each MCP tool that an agent can really call needs approval."""
    ignores_lists = ignores_tool_lists(bundle)
    approvals: defaultdict[ToolKey, list[bool]] = defaultdict(list)
    for tool in agent.tools:
        if isinstance(tool, McpTool):
            label = f"{tool.server.server.ref.kind} {tool.server.server.name}"
            callable_names = tool.tools if tool.tools and not ignores_lists else (None,)
            for name in callable_names:
                approvals[label, name].append(tool.require_approval)
    result = {}
    for (label, name), own in approvals.items():
        # A binding of all tools applies to each named tool as well.
        flags = (*own, *approvals.get((label, None), ()))
        value = APPROVAL_REQUIRED if any(flags) else APPROVAL_NOT_REQUIRED
        if any(flags) and not all(flags) and not bundle.on_kagent_runtime:
            value = APPROVAL_AMBIGUOUS  # Only kagent-runtime promises that the stricter binding wins.
        result[label, name] = value
    return expand_pinned(result, pinned_tools(agent), is_enforced=not bundle.run_by_controller)


def ignores_tool_lists(bundle: Bundle) -> bool:
    """Return whether a binding gives all of a server's tools, as on kagent's own Claude runtime."""
    return bundle.run_by_controller and bundle.harness.variant is Variant.CLAUDE


def pinned_tools(agent: AgentConfiguration) -> PinnedTools:
    """Return the pinned tool definitions of the MCP servers that an agent uses."""
    return {
        (f"{tool.server.server.ref.kind} {tool.server.server.name}", name): pinned
        for tool in agent.tools
        if isinstance(tool, McpTool) and tool.server.pin
        for name, pinned in tool.server.pin.tools.items()
    }


def expand_pinned(
    approvals: Mapping[ToolKey, str], pinned: PinnedTools, *, is_enforced: bool
) -> dict[ToolKey, str]:
    """Add an approval entry for each pinned tool. If `is_enforced`, drop its server's "all tools" entry."""
    # A runtime that enforces the pin offers no other tool, even if the server gains one.
    replaced = {(label, None) for label, _ in pinned} if is_enforced else set()
    result = {key: value for key, value in approvals.items() if key not in replaced}
    for label, name in pinned:
        result[label, name] = approvals.get((label, name)) or approvals[label, None]
    return result
