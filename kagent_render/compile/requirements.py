"""What a boundary needs of its runtime, derived from its bundle: the same for every adapter.

What a boundary needs, held against what its adapter can write and what a capability record says.

What to do where a runtime lacks a capability, by its name.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from typing import TYPE_CHECKING

from kagent_render.api.hub import McpProtocol
from kagent_render.compile.bundle import (
    AgentConfiguration,
    DedicatedTool,
    McpTool,
    Requirement,
    tool_protocol,
)
from kagent_render.compile.env import Provenance
from kagent_render.compile.providers import model_options
from kagent_render.diagnostics.model import Severity
from kagent_render.diagnostics.reasons import Reason

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from kagent_render.compile.adapters.base import Adapter
    from kagent_render.compile.capabilities import CapabilityRecord
    from kagent_render.diagnostics.model import Diagnostic, FieldPath


_TRANSPORTS = {McpProtocol.STREAMABLE_HTTP: "streamable-http", McpProtocol.SSE: "sse"}

_USE_OTHER_HARNESS = "attach the template to another Harness"
_USE_DEDICATED = "set `isolation: Dedicated` on the agent's binding"


def derive_requirements(agent: AgentConfiguration) -> tuple[Requirement, ...]:
    """What a boundary requires, sorted by name, at every field that needs it in the order of the template."""
    distinct = {(str(need), need.provenance): need for need in _boundary_requirements(agent)}
    return tuple(sorted(distinct.values(), key=str))


def _boundary_requirements(agent: AgentConfiguration) -> Iterator[Requirement]:
    yield Requirement("inputModalities", agent.provenance, member="text")
    yield Requirement("outputModalities", agent.provenance, member="text")
    for child in agent.children:
        yield Requirement("nativeAgentTools", child.provenance)
        yield Requirement("maxNativeAgentDepth", child.provenance, minimum=1)
        yield from _child_requirements(child, agent)
    for member in agent.members():
        yield from _agent_requirements(member)
        for skill in member.skills:
            yield Requirement("skills" if member is agent else "childSkills", skill.provenance)


def _agent_requirements(member: AgentConfiguration) -> Iterator[Requirement]:
    """What an agent needs wherever it stands: its tools, how they are reached, its model's options."""
    for tool in member.tools:
        yield Requirement("mcpInjection", tool.provenance)
        if isinstance(tool, DedicatedTool):
            yield Requirement("dedicatedAgentTools", tool.provenance)
        protocol = tool_protocol(tool)
        detail = "" if isinstance(tool, DedicatedTool) else f"{_describe_server(tool)} speaks {protocol}"
        yield Requirement("mcpTransports", tool.provenance, member=_TRANSPORTS[protocol], detail=detail)
        if isinstance(tool, McpTool) and any(not isinstance(value, str) for _, value in tool.server.headers):
            yield Requirement(
                "mcpCredentials",
                tool.provenance,
                detail=f"a header of {_describe_server(tool)} is a Secret's value",
            )
    yield Requirement("modelProviders", member.model_choice, member=member.provider.model.provider)
    for option, field in model_options(member.provider):
        provenance = Provenance(member.provider.model.document, field)
        yield Requirement("modelOptions", provenance, member=option)


def _child_requirements(child: AgentConfiguration, parent: AgentConfiguration) -> Iterator[Requirement]:
    """In what a Shared agent differs from the agent whose runtime it runs in."""
    child_tools, parent_tools = _selected_tools(child), _selected_tools(parent)
    for tool, names in _missing_tools(child_tools, parent_tools):
        detail = f"its parent has no {_describe_tools(tool, names)}"
        yield Requirement("childTools", tool.provenance, member="own", detail=detail)
    lacking = _missing_tools(parent_tools, child_tools)
    fewer = [_describe_tools(tool, names) for tool, names in lacking if isinstance(tool, McpTool)]
    if fewer:
        detail = f"it lacks {' and '.join(fewer)}, which its parent has"
        yield Requirement("childTools", child.provenance, member="fewer", detail=detail)
    if dedicated := [
        _describe_tools(tool, names) for tool, names in lacking if isinstance(tool, DedicatedTool)
    ]:
        detail = f"it must not reach {' and '.join(dedicated)} of its parent"
        yield Requirement("privateDedicatedTools", child.provenance, detail=detail)
    if child.provider.model.ref != parent.provider.model.ref:
        detail = f"its parent has ModelConfig `{parent.provider.model.name}`"
        yield Requirement("childModels", child.model_choice, detail=detail)


def _selected_tools(agent: AgentConfiguration) -> dict[tuple[object, str], McpTool | DedicatedTool]:
    """Every single tool that an agent selects, by its server and name, with the binding."""
    return {
        selected: tool
        for tool in agent.tools
        for selected in (
            [(tool.path, "")]
            if isinstance(tool, DedicatedTool)
            else [(tool.server.server.ref, name) for name in tool.tools]
        )
    }


def _missing_tools(
    selected: dict[tuple[object, str], McpTool | DedicatedTool], other: Iterable[tuple[object, str]]
) -> list[tuple[McpTool | DedicatedTool, list[str]]]:
    """The bindings with tools that `other` lacks, and the names of these."""
    missing = selected.keys() - set(other)
    found: defaultdict[Provenance, list[str]] = defaultdict(list)
    for server_and_name, tool in selected.items():
        if server_and_name in missing:
            found[tool.provenance].append(server_and_name[1])
    bindings = {tool.provenance: tool for tool in selected.values()}
    return [(bindings[provenance], names) for provenance, names in found.items()]


def _describe_tools(tool: McpTool | DedicatedTool, names: list[str]) -> str:
    if isinstance(tool, DedicatedTool):
        return f"the Dedicated agent `{tool.name}`"
    return f"{', '.join(f'`{name}`' for name in names)} of {_describe_server(tool)}"


def _describe_server(tool: McpTool) -> str:
    ref = tool.server.server.ref
    return f"{ref.kind} `{ref.name}`"


def check_requirements(
    requirements: tuple[Requirement, ...], record: CapabilityRecord, adapter: Adapter
) -> list[Diagnostic]:
    """What a runtime lacks is an error at every needing field, what nobody proved a warning at the first.

    It lacks what its adapter cannot write, whatever a record says, and what its record denies.
    """
    denied = [need for need in requirements if record.denies(need)]
    inexpressible = [need for need in requirements if not (adapter.can_express(need) or record.denies(need))]
    first: dict[str, Requirement] = {}
    for requirement in requirements:
        if record.is_unproven(requirement) and adapter.can_express(requirement):
            first.setdefault(str(requirement), requirement)
    return [
        *(_unsupported_error(needs, _describe_denial(needs, record)) for needs in _group_by_field(denied)),
        *(
            _unsupported_error(needs, _describe_adapter_limit(record, adapter))
            for needs in _group_by_field(inexpressible)
        ),
        *(_unproven_warning(needs, record) for needs in _group_by_field(first.values())),
    ]


def _group_by_field(requirements: Iterable[Requirement]) -> list[list[Requirement]]:
    """Requirements that one field has, together: they are one fault."""
    groups: defaultdict[tuple[int, FieldPath], list[Requirement]] = defaultdict(list)
    for requirement in requirements:
        origin = requirement.provenance
        groups[id(origin.document), origin.field].append(requirement)
    return list(groups.values())


def _describe_denial(needs: list[Requirement], record: CapabilityRecord) -> str:
    if any(need.capability in record.capabilities for need in needs):
        return f"which the capability record `{record.name}` denies to {record.runtime}"
    return f"which the capability record `{record.name}` of {record.runtime} does not name"


def _describe_adapter_limit(record: CapabilityRecord, adapter: Adapter) -> str:
    return (
        f"which no configuration of the `{adapter.NAME}` runtime can say, whatever the capability record"
        f" `{record.name}` says"
    )


def _unsupported_error(needs: list[Requirement], why: str) -> Diagnostic:
    origin = needs[0].provenance
    details = "; ".join(dict.fromkeys(need.detail for need in needs if need.detail))
    return origin.document.diagnostic(
        Reason.CAPABILITY_UNSUPPORTED,
        origin.field,
        f"this needs {_format_requirements(needs)}, {why}{f': {details}' if details else ''}",
        hint=capability_hint(needs[0].capability),
        sensitive="defaultHeaders" in origin.field,
    )


def _unproven_warning(needs: list[Requirement], record: CapabilityRecord) -> Diagnostic:
    origin = needs[0].provenance
    return origin.document.diagnostic(
        Reason.CAPABILITY_UNPROVEN,
        origin.field,
        f"this needs {_format_requirements(needs)}, which no conformance run has proven for {record.runtime}"
        f" (capability record `{record.name}`)",
        hint="try it before you rely on it, and record what a run has shown of your image",
        severity=Severity.WARNING,
        sensitive="defaultHeaders" in origin.field,
    )


def _format_requirements(needs: list[Requirement]) -> str:
    names = [f"`{requirement}`" for requirement in needs]
    return " and ".join(filter(None, (", ".join(names[:-1]), names[-1])))


_HINTS: Mapping[str, str] = {
    "nativeAgentTools": f"{_USE_DEDICATED}, or {_USE_OTHER_HARNESS}",
    "maxNativeAgentDepth": f"{_USE_DEDICATED}, or {_USE_OTHER_HARNESS}",
    "dedicatedAgentTools": f"set `isolation: Shared` on the binding, or {_USE_OTHER_HARNESS}",
    "mcpInjection": _USE_OTHER_HARNESS,
    "inputModalities": f"name it in the record if the runtime has it, or {_USE_OTHER_HARNESS}",
    "outputModalities": f"name it in the record if the runtime has it, or {_USE_OTHER_HARNESS}",
    "skills": f"remove the skill, or {_USE_OTHER_HARNESS}",
    "childSkills": f"remove the skill, {_USE_DEDICATED}, or {_USE_OTHER_HARNESS}",
    "childTools": f"select the same tools in parent and child, or {_USE_DEDICATED}",
    "privateDedicatedTools": f"{_USE_DEDICATED}, or {_USE_OTHER_HARNESS}",
    "childModels": f"choose the parent's ModelConfig, or {_USE_DEDICATED}",
    "mcpTransports": f"bind a server that speaks another protocol, or {_USE_OTHER_HARNESS}",
    "mcpCredentials": f"bind a server that needs no Secret, or {_USE_OTHER_HARNESS}",
    "modelProviders": f"choose a ModelConfig of another provider, or {_USE_OTHER_HARNESS}",
    "modelOptions": f"remove the option, or {_USE_OTHER_HARNESS}",
}


def capability_hint(capability: str) -> str:
    """An action that does without a capability, or finds it elsewhere."""
    return _HINTS.get(capability, f"{_USE_OTHER_HARNESS}, or remove the field")
