"""Read the tool definitions that an MCP server lists, so that an invalid one does not affect the others.

The MCP SDK rejects a whole list if one definition is invalid. `responses.py` therefore hides the definitions
from it, and we validate them here, one by one.
"""

from __future__ import annotations

import contextlib

from mcp import Client, MCPError, types
from mcp.shared.exceptions import ConnectionClosedError, RequestTimeoutError

from kagent_runtime.tools.pins import Definition
from kagent_runtime.tools.responses import list_raw_tools, read_original


async def read_definitions(client: Client, max_tools: float) -> tuple[dict[str, Definition], list[str]]:
    """Return a server's valid definitions by name, and its other tools' names. Raise the SDK's errors.

    No further page is requested once more than `max_tools` tools have been listed.
    """
    offered: dict[str, Definition] = {}
    listed, cursors = set[str](), set[str | None]()
    cursor = None
    # Some servers repeat the cursor of their last page.
    while cursor not in cursors and len(listed) <= max_tools:
        cursors.add(cursor)
        try:
            page = await client.list_tools(cursor=cursor, cache_mode="bypass")
        except MCPError as error:
            # MCP 2026-07-28 says that "" is a cursor. A server that refuses it meant that the list had ended.
            if cursor == "" and not isinstance(error, ConnectionClosedError | RequestTimeoutError):
                break
            raise
        original, callable_names = read_original(page), {tool.name for tool in page.tools}
        for tool in list_raw_tools(original):
            name = str(tool.get("name"))
            listed.add(name)
            if name in callable_names:
                with contextlib.suppress(ValueError):
                    offered[name] = _parse_definition(tool)
        cursor = None if original.get("nextCursor") is None else str(original["nextCursor"])
    return offered, sorted(listed - offered.keys())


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
