"""Read the tool definitions that an MCP server lists, so that an invalid one does not affect the others.

The MCP SDK rejects a whole list if one definition is invalid. `responses.py` therefore hides the definitions
from it, and we validate them here, one by one.
"""

from __future__ import annotations

import contextlib

from mcp import Client, MCPError, types
from mcp.shared.exceptions import ConnectionClosedError, RequestTimeoutError

from kagent_runtime.tools.limits import TOO_LARGE, ListLimits, ListTooLongError, describe_count
from kagent_runtime.tools.pins import Definition
from kagent_runtime.tools.responses import list_raw_tools, read_original


async def read_definitions(client: Client, limits: ListLimits) -> tuple[dict[str, Definition], list[str]]:
    """Return a server's valid definitions by name, and its other tools' names.

    Raises:
        ListTooLongError: The list exceeds `limits`, or one of its pages is too large.
        MCPError: A request failed.
    """
    listed, callable_tools = set[str](), list[Definition]()
    cursors = set[str | None]()
    cursor = None
    # Some servers repeat the cursor of their last page.
    while cursor not in cursors:
        if len(cursors) >= limits.pages:
            raise ListTooLongError(
                f"its list of tools has more than {limits.pages} pages",
                "configure the server to put more tools on each page, and check that its last page has no"
                " `nextCursor`",
            )
        cursors.add(cursor)
        try:
            page = await client.list_tools(cursor=cursor, cache_mode="bypass")
        except MCPError as error:
            if error.code == TOO_LARGE:
                raise ListTooLongError(error.message) from None
            # MCP 2026-07-28 says that "" is a cursor. A server that refuses it meant that the list had ended.
            if cursor == "" and not isinstance(error, ConnectionClosedError | RequestTimeoutError):
                break
            raise
        original, callable_names = read_original(page), {tool.name for tool in page.tools}
        for tool in list_raw_tools(original):
            name = str(tool.get("name"))
            listed.add(name)
            if name in callable_names:
                callable_tools.append(tool)
        if len(listed) > limits.tools:
            raise ListTooLongError(describe_count(limits.tools))
        cursor = None if original.get("nextCursor") is None else str(original["nextCursor"])

    offered: dict[str, Definition] = {}
    for tool in callable_tools:
        with contextlib.suppress(ValueError):
            offered[str(tool.get("name"))] = _parse_definition(tool)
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
