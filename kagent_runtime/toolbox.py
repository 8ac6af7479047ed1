"""Collect an agent's tools, with names and schemas that all model providers, Claude Code and Codex accept."""

from __future__ import annotations

import hashlib
import json
import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Final

from kagent_runtime.config import AgentConfig
from kagent_runtime.engine import Progress
from kagent_runtime.tools import MAX_NAME_LENGTH, AgentTool, legal_name, skill_tool

_REJECTED_AT_TOP: Final = ("allOf", "anyOf", "oneOf", "not", "enum", "const", "if", "then", "else")
"""The keywords that OpenAI or Anthropic reject at the top level of an input schema."""

_DIALECT_SPECIFIC: Final = re.compile(r"\\|\(\?")
"""Matches regex escapes and `(?` groups. llama.cpp rejects many of these in a schema's `pattern`."""

_MAPS_OF_SCHEMAS: Final = ("properties", "patternProperties", "$defs", "definitions")
_SUBSCHEMAS: Final = ("items", "prefixItems", "allOf", "anyOf", "oneOf")


class Toolbox:
    """Supplies the tools of an agent and its Shared sub-agents, which share their MCP sessions."""

    def __init__(self, config: AgentConfig) -> None:
        self._servers = None
        if any(member.http_tools or member.sse_tools for member in config.members()):
            from kagent_runtime.mcp import Servers  # slow to import

            self._servers = Servers()

    async def open(
        self, config: AgentConfig, children: Sequence[AgentTool], progress: Progress
    ) -> tuple[dict[str, AgentTool], str]:
        """Return an agent's tools, keyed by the names that the model sees, and a note for the system prompt.

        The note names the MCP servers that are unavailable or have lost their sessions. It is usually empty.
        """
        tools, problems = list(children), list[str]()
        if skills := config.agent_plugins.skills:
            tools.append(skill_tool(skills, progress.turn.directory))
        if self._servers is not None:
            remote, problems = await self._servers.list_tools(config, progress)
            tools += remote
        # Count unavailable tools too, so that a server's outage does not rename another server's tool.
        counts = Counter(legal_name(tool.name) for tool in tools)
        named: dict[str, AgentTool] = {}
        for tool in tools:
            name, adapted = _adapt(tool, is_unique=counts[legal_name(tool.name)] == 1)
            while name in named:  # Servers in two namespaces can have the same name.
                name = legal_name(f"{name}_")
            named[name] = adapted
        notes = "\n".join(f"Note: {problem}." for problem in problems)
        return {name: tool for name, tool in named.items() if tool.is_available}, notes


def _adapt(tool: AgentTool, *, is_unique: bool) -> tuple[str, AgentTool]:
    """Return the name and the definition that the model gets for a tool."""
    name, description = legal_name(tool.name), tool.description
    if tool.kind != "tool":
        return name, tool
    if not is_unique:
        suffix = hashlib.sha256(f"{tool.server} {tool.name}".encode()).hexdigest()[:6]
        name = f"{name[: MAX_NAME_LENGTH - 7]}_{suffix}"
        description += f"\n\nThis is `{tool.name}` on the server {tool.server}."
    schema = _repair_schema(tool.schema)
    if constraints := {key: schema.pop(key) for key in _REJECTED_AT_TOP if key in schema}:
        for key in ("allOf", "anyOf", "oneOf"):
            for branch in constraints.get(key, ()):
                schema["properties"] = _find_properties(branch, schema) | schema.get("properties", {})
        description += f"\n\nThe arguments must also match this JSON Schema: {json.dumps(constraints)}"
    schema = {"properties": {}, **schema, "type": "object"}
    return name, replace(tool, description=description.strip(), schema=schema)


def _find_properties(branch: Any, root: dict[str, Any]) -> dict[str, Any]:
    """Return the properties of one `allOf`, `anyOf` or `oneOf` branch, each with an empty schema."""
    name = str(branch.get("$ref", "")).rpartition("/")[2] if isinstance(branch, dict) else ""
    branch = root.get("$defs", {}).get(name) or root.get("definitions", {}).get(name) or branch
    return {key: {} for key in branch.get("properties", {})} if isinstance(branch, dict) else {}


def _repair_schema(schema: Any) -> Any:
    """Return an equivalent schema that spells out what providers require, such as the items of an array."""
    if isinstance(schema, list):
        return [_repair_schema(item) for item in schema]
    if not isinstance(schema, dict):
        return {} if schema is True else schema
    result = {key: value for key, value in schema.items() if value is not None or key in ("const", "default")}
    result.pop("$schema", None)
    if isinstance(pattern := result.get("pattern"), str) and _DIALECT_SPECIFIC.search(pattern):
        del result["pattern"]
        result["description"] = f"{result.get('description', '')} Must match the pattern {pattern}".lstrip()
    for key in result.keys() & _SUBSCHEMAS:
        result[key] = _repair_schema(result[key])
    for key in result.keys() & _MAPS_OF_SCHEMAS:
        if isinstance(result[key], dict):
            result[key] = {name: _repair_schema(value) for name, value in result[key].items()}
    if "array" in str(result.get("type")):
        result.setdefault("items", {})
    if isinstance(result.get("required"), list) and isinstance(result.get("properties"), dict):
        missing = [str(name) for name in result["required"] if str(name) not in result["properties"]]
        result["properties"] |= {name: {} for name in missing}
    return result
