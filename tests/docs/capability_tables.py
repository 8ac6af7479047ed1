"""Generate the tables in the runtime reference. Run this module to update the page."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from kagent_render.compiler.adapters import claude, codex
from kagent_render.compiler.capabilities import CAPABILITY_TYPES, format_capability
from kagent_render.compiler.capabilities.loader import load_catalog
from tests.docs.markdown import fill_page, format_table
from tests.support import REPOSITORY

PAGE = "docs/reference/runtimes.md"
_ENGINES = {"python": "kagent-runtime", "claude": "kagent-runtime-claude", "codex": "kagent-runtime-codex"}


_DESCRIPTIONS: Mapping[str, str] = {
    "nativeAgentTools": "Shared sub-agents run in their parent's sandbox",
    "maxNativeAgentDepth": "maximum nesting depth of Shared sub-agents",
    "dedicatedAgentTools": "Dedicated sub-agents are called through one MCP tool each",
    "mcpInjection": "agents get exactly the selected MCP tools",
    "streaming": "responses are streamed",
    "interruption": "a task can be stopped",
    "inputRequired": "a task can pause for more input from the caller",
    "approvals": "a tool can wait for approval",
    "inputModalities": "supported input types",
    "outputModalities": "supported output types",
    "resume": "a conversation continues after the runtime is suspended and resumed",
    "checkpoint": "a checkpoint captures the full conversation state",
    "skills": "the root agent can use skills",
    "childSkills": "Shared sub-agents can use skills",
    "childTools": "a Shared sub-agent can have tools that its parent lacks (`own`), or omit some of its"
    " parent's (`fewer`)",
    "privateDedicatedTools": "a Shared sub-agent cannot call its parent's Dedicated sub-agents",
    "childModels": "a Shared sub-agent can use a different model from its parent",
    "mcpTransports": "supported MCP transports",
    "mcpCredentials": "MCP server headers can come from Secrets",
    "modelProviders": "supported model providers",
    "outputSchema": "the final answer is JSON that matches a schema",
    "memory": "agents remember facts across conversations",
    "compaction": "long conversations are summarized",
    "tokenPassthrough": "the caller's token is forwarded to models and MCP servers",
    "actorJwt": "models and MCP servers receive a token that identifies the sandbox",
}
"""The text of the capability table in the documentation."""


def generate_page() -> str:
    return fill_page(PAGE, records=_records(), reserved=_reserved_variables())


def _records() -> str:
    catalog = {record.name: record for record in load_catalog()}
    records = [catalog[name] for name in _ENGINES.values()]
    rows = (
        (
            f"`{name}`",
            _DESCRIPTIONS[name],
            *(format_capability(record.capability(name)) for record in records),
        )
        for name in CAPABILITY_TYPES
        if name != "modelOptions"  # too long for a cell; the page describes it
    )
    return format_table(("Capability", "Meaning", *(f"`{engine}`" for engine in _ENGINES)), rows)


def _reserved_variables() -> str:
    rows = (
        (
            f"`{adapter.NAME}`",
            _join(adapter.RESERVED_ENV_PREFIXES),
            _join(adapter.RESERVED_ENV_NAMES),
            _join(adapter.OVERRIDABLE_ENV),
        )
        for adapter in (claude, codex)
    )
    return format_table(("Engine", "Reserved prefixes", "Reserved names", "Exceptions"), rows)


def _join(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in sorted(names))


if __name__ == "__main__":
    (REPOSITORY / PAGE).write_text(generate_page(), encoding="utf-8")
