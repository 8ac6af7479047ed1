"""Read the tool definitions that an MCP server lists, so that an invalid one does not affect the others.

The MCP SDK rejects a whole list if one definition is invalid. `hide_definitions` therefore shows it only a
minimal definition of each tool, and moves the originals to the list's `_meta` field. `read_definitions` then
validates them one by one.
"""

from __future__ import annotations

import contextlib
from typing import Any, Final

from mcp import Client, types

from kagent_runtime.tools.pins import Definition

_RAW_TOOLS: Final = "kagent.dev/tools"
"""The `_meta` key under which the original tool definitions pass through the MCP SDK."""


async def hide_definitions(message: Any, call_next: Any) -> Any:
    """Replace the definitions in each list of tools. This is middleware for the SDK's client."""
    result = await call_next(message)
    if message.method == "tools/list":
        tools = [tool if isinstance(tool, dict) else {} for tool in result["tools"]]
        result.update(tools=[_minimal_definition(tool) for tool in tools], _meta={_RAW_TOOLS: tools})
    return result


async def read_definitions(client: Client) -> tuple[dict[str, Definition], list[str]]:
    """Return a server's valid definitions by name, and its other tools' names. Raise the SDK's errors."""
    offered: dict[str, Definition] = {}
    listed, cursors = set[str](), list[str | None]()
    cursor = None
    while cursor not in cursors:  # Some servers repeat the cursor of their last page.
        cursors.append(cursor)
        page = await client.list_tools(cursor=cursor, cache_mode="bypass")
        callable_names = {tool.name for tool in page.tools}
        for tool in (page.meta or {})[_RAW_TOOLS]:
            name = str(tool.get("name"))
            listed.add(name)
            if name in callable_names:
                with contextlib.suppress(ValueError):
                    offered[name] = _parse_definition(tool)
        cursor = page.next_cursor or None
    return offered, sorted(listed - offered.keys())


def _minimal_definition(tool: Definition) -> Definition:
    """Return a valid definition that has only a tool's name and arguments.

    The SDK needs the arguments' schemas, because it may have to copy arguments into HTTP headers.
    """
    properties = {}
    match tool:
        case {"inputSchema": {"properties": dict(declared)}}:
            properties = {name: schema for name, schema in declared.items() if isinstance(schema, dict)}
    return {"name": str(tool.get("name")), "inputSchema": {"type": "object", "properties": properties}}


def _parse_definition(listed: Definition) -> Definition:
    """Return the parts of a tool's definition that are pinned in Git. Raise ValueError if one is invalid."""
    fields = {key: listed.get(key) for key in ("name", "description", "annotations")}
    tool = types.Tool.model_validate({**fields, "inputSchema": listed.get("inputSchema") or {}})
    hints = tool.annotations and tool.annotations.model_dump(by_alias=True, exclude_none=True, mode="json")
    definition: Definition = {"name": tool.name}
    if tool.description:
        definition["description"] = tool.description
    if hints:
        definition["annotations"] = hints
    definition["inputSchema"] = tool.input_schema
    return definition
