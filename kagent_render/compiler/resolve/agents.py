"""Join the resolved templates of one sandbox into a tree of agents.

`templates.py` resolves each template by itself, without knowing who calls it. This module follows the
bindings between the templates. A Shared sub-agent runs in its parent's sandbox, so its whole configuration is
nested in the parent's. A Dedicated sub-agent has a sandbox of its own, so its parent only gets a tool that
calls it.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from kagent_render.compiler.model.bundle import AgentConfiguration, DedicatedTool, McpTool
from kagent_render.compiler.model.env import Provenance
from kagent_render.compiler.resolve.templates import ResolvedTemplate
from kagent_render.compiler.tree.tree import AgentNode, AgentTree
from kagent_render.manifests.hub import AgentBinding, Isolation


def resolve_agent(
    head: AgentNode, tree: AgentTree, resolved: Mapping[str, ResolvedTemplate]
) -> AgentConfiguration:
    """Return the main agent of a sandbox, with its Shared sub-agents. `resolved` is keyed by template key."""
    return _configure_agent(head, resolved, _find_binding(head, tree))


def _configure_agent(
    node: AgentNode, resolved: Mapping[str, ResolvedTemplate], binding: Provenance | None
) -> AgentConfiguration:
    template = node.template
    resolved_template = resolved[template.key]
    children = {child.tool: child for child in node.children}
    tools: list[McpTool | DedicatedTool] = []
    shared: list[AgentConfiguration] = []
    for index, tool in enumerate(template.tools):
        if not isinstance(tool, AgentBinding):
            provenance = Provenance(template.document, ("spec", "tools", index, "mcp"))
            tools.append(
                McpTool(resolved_template.servers[index], tool.tools, provenance, tool.require_approval)
            )
            continue
        provenance = Provenance(template.document, ("spec", "tools", index, "agent"))
        child = children[index]
        if child.isolation is Isolation.SHARED:
            shared.append(replace(_configure_agent(child, resolved, provenance), is_tool=tool.is_tool))
        else:
            tools.append(DedicatedTool(child.path, child.name, provenance))
    return AgentConfiguration(
        path=node.path,
        name=node.name,
        description=node.description,
        instruction=resolved_template.prompt.text,
        optional_provider=resolved_template.provider,
        tools=tuple(tools),
        skills=resolved_template.skills,
        template=template,
        provenance=binding or Provenance(template.document, ("spec",)),
        children=tuple(shared),
        # Only the root agent, whose path is empty, answers the caller. A sub-agent answers its parent.
        output_schema=None if node.path else resolved_template.output_schema,
    )


def _find_binding(head: AgentNode, tree: AgentTree) -> Provenance | None:
    """Locate the `spec.tools` entry that binds the sub-agent `head` to its parent, for diagnostics.

    Return None if `head` is not a sub-agent.
    """
    if head.parent is None or head.tool is None:
        return None
    parent = next(node for node in tree.nodes if node.path == head.parent)
    return Provenance(parent.template.document, ("spec", "tools", head.tool, "agent"))
