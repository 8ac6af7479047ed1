"""Read the tool definitions that an MCP server lists, so that an invalid one does not affect the others.

The MCP SDK rejects a whole list if one definition is invalid. `responses.py` therefore hides the definitions
from it, and we validate them here, one by one.
"""

from __future__ import annotations

import json
from typing import Final

from mcp import Client, MCPError, types
from mcp.shared.exceptions import ConnectionClosedError, RequestTimeoutError

from kagent_runtime.tools.limits import (
    FEWER_TOOLS,
    MAX_RESPONSE_BYTES,
    TOO_LARGE,
    TOO_MANY_TOOLS,
    ListLimits,
    ListTooLongError,
)
from kagent_runtime.tools.pins import Definition
from kagent_runtime.tools.responses import Json, list_raw_tools, read_original

_PINNED_FIELDS: Final = ("name", "description", "annotations", "inputSchema")
_LARGER_PAGES: Final = (
    "configure the server to put more tools on each page, and check that its last page has no `nextCursor`"
)


async def read_definitions(client: Client, limits: ListLimits) -> tuple[dict[str, Definition], list[str]]:
    """Return the valid definitions that a server has for a model by name, and the names of invalid ones.

    Raises:
        ListTooLongError: The list exceeds `limits`, or one of its pages is too large.
        MCPError: A request failed.
    """
    callable_tools: dict[str, Definition] = {}
    listed: set[str] = set()
    hidden: set[str] = set()
    cursors: set[str | None] = set()
    cursor = None
    pages = 0
    size = 0
    while True:
        cursors.add(cursor)
        page = await _request_page(client, cursor, limits)
        if page is None:
            break
        original, callable_names = read_original(page), {tool.name for tool in page.tools}
        known_before = len(listed)
        for tool in list_raw_tools(original):
            name = str(tool.get("name"))
            listed.add(name)
            if not _is_for_model(tool):
                hidden.add(name)
            fields = {key: tool.get(key) for key in _PINNED_FIELDS}
            # Of several tools with one name, the last valid one counts.
            if name in callable_names and (name not in callable_tools or _parse_definition(fields)):
                callable_tools[name] = fields
        cursor = None if original.get("nextCursor") is None else str(original["nextCursor"])
        # A cursor is opaque, so a server that keeps its position itself may repeat it on every page. Others
        # repeat the cursor of their last page, or answer "" with their first page again.
        if cursor is not None and cursor in cursors and len(listed) == known_before:
            break
        pages += 1
        size += len(json.dumps(original, ensure_ascii=False, separators=(",", ":")).encode())
        _check_limits(limits, len(listed), pages, size)
        if cursor is None:
            break

    # Validation comes last, so that a list which exceeds a limit is refused without it.
    offered = _parse_definitions(callable_tools, hidden)
    return offered, sorted(listed - hidden - offered.keys())


def _is_for_model(tool: Json) -> bool:
    """Return whether a model may have a tool. MCP Apps lets a server reserve one for its own interface."""
    match tool:
        case {"_meta": {"ui": {"visibility": list(audiences)}}}:
            return "model" in audiences
        case {"_meta": {"ui": {"visibility": str(audience)}}}:  # This is malformed, but its intent is clear.
            return audience == "model"
    return True


def _parse_definitions(tools: dict[str, Definition], hidden: set[str]) -> dict[str, Definition]:
    offered: dict[str, Definition] = {}
    for name, tool in tools.items():
        definition = _parse_definition(tool)
        if definition and name not in hidden:
            offered[name] = definition
    return offered


async def _request_page(
    client: Client, cursor: str | None, limits: ListLimits
) -> types.ListToolsResult | None:
    """Return one page of the list, or None if the list turns out to have ended."""
    try:
        return await client.list_tools(cursor=cursor, cache_mode="bypass")
    except MCPError as error:
        if error.code == TOO_MANY_TOOLS:
            raise _describe_too_many_tools(limits) from None
        if error.code == TOO_LARGE:
            message = f"a page of its list of tools is larger than {MAX_RESPONSE_BYTES >> 20} MiB"
            raise ListTooLongError(message, f"{FEWER_TOOLS}, or to use smaller pages") from None
        # MCP 2026-07-28 says that "" is a cursor. A server that refuses it meant that the list had ended.
        if cursor == "" and not isinstance(error, ConnectionClosedError | RequestTimeoutError):
            return None
        raise


def _check_limits(limits: ListLimits, tools: int, pages: int, size: int) -> None:
    if tools > limits.tools:
        raise _describe_too_many_tools(limits)
    if pages > limits.pages:
        raise ListTooLongError(f"its list of tools has more than {limits.pages} pages", _LARGER_PAGES)
    if size > limits.mebibytes * 2**20:
        raise ListTooLongError(f"its list of tools is larger than {limits.mebibytes} MiB")


def _describe_too_many_tools(limits: ListLimits) -> ListTooLongError:
    return ListTooLongError(f"it offers more than {limits.tools:,} tools")


def _parse_definition(fields: Definition) -> Definition | None:
    """Return a tool's definition as it is pinned in Git, or None if one of its pinned fields is invalid."""
    try:
        tool = types.Tool.model_validate({**fields, "inputSchema": fields["inputSchema"] or {}})
        hints = tool.annotations and tool.annotations.model_dump(
            by_alias=True, exclude_none=True, mode="json"
        )
    except ValueError:
        return None
    definition: Definition = {"name": tool.name}
    if tool.description:
        definition["description"] = tool.description
    if hints:
        definition["annotations"] = hints
    definition["inputSchema"] = tool.input_schema
    return definition
