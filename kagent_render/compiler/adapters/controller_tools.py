"""Find the tool names that an agent would have twice on kagent's own runtime, which then fails every request.

That runtime joins all entries of `tools` and its own tools, without removing duplicates. `checks.py` compares
the names that a manifest lists. This module adds the names that it only implies: all tools of a server, the
tools in a server's pin, and those of the runtime itself.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.compiler.model.bundle import AgentConfiguration, Bundle
from kagent_render.compiler.model.env import Provenance
from kagent_render.revision.terms import Variant

FILE_TOOLS: Final = ("read_file", "write_file", "edit_file")
SEARCH_TOOLS: Final = ("list_files", "grep_file")
MEMORY_TOOLS: Final = ("load_memory", "save_memory")
_SKILL_TOOLS: Final = ("list_skills", "load_skill", "load_skill_resource")

_OWN: Final = "one of the runtime's own tools"


class _Tool(NamedTuple):
    """A tool that the model sees.

    Attributes:
        origin: Says where it comes from, for messages.
        field: The field that adds it, or None for one of the runtime's own.
        is_listed: Whether that field spells out its name.
        is_optional: Whether an installation of kagent can turn it off.
    """

    name: str
    origin: str
    field: Provenance | None = None
    is_listed: bool = False
    is_optional: bool = False


def check_tool_clashes(bundle: Bundle) -> Iterator[Diagnostic]:
    """Report each clash: as an error if it is certain, and otherwise as a warning."""
    is_known_image = bundle.harness.variant is not Variant.BYO and not bundle.image
    for member in bundle.agent.members():
        first: dict[str, _Tool] = {}
        for tool in (*_list_own_tools(member, bundle), *_list_bound_tools(member)):
            other = first.setdefault(tool.name, tool)
            # `check_configuration` reports two names that are both spelled out.
            if other is not tool and not (tool.is_listed and other.is_listed):
                yield _report(tool, other, is_certain=is_known_image and not other.is_optional)


def _list_own_tools(member: AgentConfiguration, bundle: Bundle) -> Iterator[_Tool]:
    if bundle.harness.variant is Variant.BYO:
        return
    is_root = member is bundle.agent
    names = list(FILE_TOOLS)
    if member.skills:
        names += _SKILL_TOOLS
    if is_root and bundle.harness.memory:
        names += MEMORY_TOOLS
    # Both sides of a handoff get a tool to pass the conversation on.
    sub_agents = member.children if is_root else (member,)
    if not all(sub_agent.is_tool for sub_agent in sub_agents):
        names.append("transfer_to_agent")
    yield from (_Tool(name, _OWN) for name in names)

    optional = ["bash", *SEARCH_TOOLS]
    if not member.is_tool:  # A sub-agent that is called as a tool has no user to ask.
        optional.append("ask_user")
    yield from (_Tool(name, _OWN, is_optional=True) for name in optional)


def _list_bound_tools(member: AgentConfiguration) -> Iterator[_Tool]:
    for binding in member.mcp_tools:
        server = binding.server.server
        for index, name in enumerate(binding.tools):
            field = binding.provenance.child("tools", index)
            yield _Tool(name, f"a tool of the MCP server `{server.name}`", field, is_listed=True)
        if binding.tools:
            continue
        # We know the server's tools from its pin, and from the names that other entries select.
        implied = set(binding.server.pin.tools) if binding.server.pin else set()
        for other in member.mcp_tools:
            if other.server.server.ref == server.ref:
                implied.update(other.tools)
        origin = f"the entry for all tools of `{server.name}`"
        # Even unknown tools clash with themselves, if two entries select all of them.
        for name in sorted(implied) or [f"{server.namespace}/{server.name}/*"]:
            yield _Tool(name, origin, binding.provenance)
    for child in member.children:
        if child.is_tool:
            field = child.provenance.child("name")
            yield _Tool(child.name, f"the sub-agent `{child.name}`", field, is_listed=True)


def _report(tool: _Tool, other: _Tool, *, is_certain: bool) -> Diagnostic:
    assert tool.field is not None, "the runtime's own tools come first, and differ from each other"
    cause = f"the agent has `{tool.name}` twice, as {tool.origin} and as {other.origin}"
    if tool.origin == other.origin:
        cause = f"{tool.origin} appears twice"
    message = f"{cause}, so kagent's runtime fails every request"
    hint = "list the tools that the agent needs, each in only one entry"
    if other.field is None:
        hint = f"list the tools that the agent needs without `{tool.name}`, or rename it"
    if is_certain:
        return tool.field.diagnostic(Reason.NAME_INVALID, message, hint=hint)
    hint += "; if your installation or image avoids the clash, add this warning to `spec.accept`"
    # This is no refusal: kagent applies the agent, so its previous version does not keep running.
    return tool.field.diagnostic(Reason.NAME_INVALID, message, hint=hint, severity=Severity.WARNING)
