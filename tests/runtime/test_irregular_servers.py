"""Test MCP servers whose responses break the specification in a detail, or use a rare part of it."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
import queue
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import httpx2
import pytest

from kagent_runtime.config import ServerParams
from kagent_runtime.engine import Turn
from kagent_runtime.tools.base import ToolError
from kagent_runtime.tools.connection import Connection, UnavailableError
from kagent_runtime.tools.limits import MAX_RESPONSE_BYTES, ListLimits, ListTooLongError
from kagent_runtime.tools.mcp import list_definitions
from kagent_runtime.tools.responses import read_body
from kagent_runtime.tools.results import result_text
from tests.runtime.actors import NO_CA_BUNDLE
from tests.servers import Request, serving

Json = dict[str, Any]

PNG = b"\x89PNG\r\n\x1a\n" + bytes(range(256)) * 4
IMAGE = base64.b64encode(PNG).decode()
SAVED = {"type": "text", "text": "Saved."}
HANDSHAKE = {"protocolVersion": "2025-06-18", "capabilities": {}, "serverInfo": {"name": "a", "version": "1"}}
REFUSAL = {"error": {"code": -32602, "message": "no"}}
NO_CONTENT = "The call ran, but its result has no content."


@pytest.fixture(autouse=True)
def without_ca_bundle(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in NO_CA_BUNDLE.items():
        monkeypatch.setenv(name, value)


@contextlib.contextmanager
def scripted(
    answers: dict[str, Json | Callable[[Json], Json]], transport: str = "json"
) -> Iterator[ServerParams]:
    """Answer each method with the given fields of a response. `transport` is `json`, `stream` or `sse`."""
    answers = {"initialize": {"result": HANDSHAKE}, **answers}
    events = queue.Queue[bytes]()

    def respond(request: Request) -> None:
        if request.command == "GET" and transport == "sse":
            request.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n")
            request.wfile.write(b"event: endpoint\ndata: /messages\n\n")
            for event in iter(events.get, b""):
                request.wfile.write(event)
            request.close_connection = True
            return
        message = json.loads(request.body or "{}")
        if "id" not in message:
            request.reply(status=405 if request.command == "GET" else 202)
            return
        answer = answers.get(message["method"], REFUSAL)
        fields = answer(message.get("params", {})) if callable(answer) else answer
        body = json.dumps({"jsonrpc": "2.0", "id": message["id"], **fields}).encode()
        if transport == "json":
            request.reply(body, Content_Type="application/json")
        elif transport == "stream":
            request.reply(b"data: %b\r\n\r\n" % body, Content_Type="text/event-stream")
        else:
            events.put(b"data: %b\n\n" % body)
            request.reply(status=202)

    with serving(respond) as server:
        try:
            yield ServerParams(url=f"{server.url}/mcp", sse_read_timeout=60)
        finally:
            events.put(b"")


def call_tool(params: ServerParams, *, sse: bool = False) -> str:
    """Return what the model reads as the result of a call, after `failed: ` if it is an error."""

    async def call() -> str:
        connection = Connection("desk", params, {}, sse=sse)
        await connection.open()
        try:
            return result_text(await connection.call("save", {}), Turn("", Path(), Mock(), Mock()))
        except ToolError as error:
            return f"failed: {error}"
        finally:
            connection.close()
            await connection.wait_closed()

    return asyncio.run(call())


def list_names(params: ServerParams) -> list[str]:
    return [tool["name"] for tool in asyncio.run(list_definitions("desk", params, sse=False))[0]]


def page(name: str, **fields: Any) -> Json:
    return {"result": {"tools": [{"name": name, "inputSchema": {"type": "object"}}], **fields}}


RESULTS: dict[str, tuple[Any, str]] = {
    "no content": ({"structuredContent": {"crates": 7}}, '{"crates": 7}'),
    "list as structured content": ({"content": [SAVED], "structuredContent": [1]}, "Saved.\n[1]"),
    "content that is no list": ({"content": "Saved."}, "Saved."),
    "odd annotations": ({"content": [SAVED | {"annotations": {"priority": 9}}], "_meta": 1}, "Saved."),
    "odd blocks": ({"content": [None, {"type": "row", "n": 1}, {"text": "a"}]}, '{"type": "row", "n": 1}\na'),
    "flag as text": ({"content": [SAVED], "isError": "false"}, "Saved."),
    "flag that is null": ({"content": [SAVED], "isError": None}, "Saved."),
    "extra field beside content": ({"content": [SAVED], "error": "a warning"}, "Saved."),
    "empty content": ({"content": []}, ""),
    "nothing": ({}, NO_CONTENT),
    "only unknown fields": ({"toolResult": 7}, f'{NO_CONTENT}\n{{"toolResult": 7}}'),
    "result that is no object": ("ok", f'{NO_CONTENT}\n{{"result": "ok"}}'),
    "failure as text": ({"content": "No.", "isError": "true"}, "failed: No."),
    "failure in snake case": ({"content": "No.", "is_error": True}, "failed: No."),
    "unreadable flag": ({"content": "No.", "isError": {"code": 1}}, "failed: No."),
    "failure without content": ({"content": None, "error": "no"}, f'failed: {NO_CONTENT}\n{{"error": "no"}}'),
    "failure beside data": ({"structuredContent": [1], "error": "no"}, 'failed: [1]\n{"error": "no"}'),
}


@pytest.mark.parametrize(("result", "expected"), RESULTS.values(), ids=RESULTS)
def test_irregular_result_keeps_its_data_and_its_outcome(result: Any, expected: str) -> None:
    """The rows differ from `CallToolResult` in the schema of MCP 2025-06-18, or are at its limits."""
    with scripted({"tools/call": {"result": result}}) as params:
        assert call_tool(params) == expected


@pytest.mark.parametrize(
    ("response", "expected"),
    [
        ({"result": {"content": [SAVED]}, "error": None}, "Saved."),
        ({"result": {}, **REFUSAL}, "failed: no"),
        ({"result": None, "error": "no"}, "failed: no"),
        ({"error": {"message": "no"}}, 'failed: {"message": "no"}'),
    ],
)
def test_error_beside_a_result_wins(response: Json, expected: str) -> None:
    """JSON-RPC 1.0 sends both members, and allows any value as the error. Version 2.0 allows neither."""
    with scripted({"tools/call": response}) as params:
        assert call_tool(params) == expected


@pytest.mark.parametrize(
    ("block", "expected"),
    [
        ({"type": "image", "data": IMAGE}, "image/png"),
        ({"mimeType": "image/png", "data": IMAGE}, "image/png"),
        ({"type": "resource", "resource": {"blob": IMAGE}}, "image/png"),
        ({"type": "audio", "data": IMAGE}, "omitted"),
        ({"type": "image", "source": {"type": "base64", "data": IMAGE}}, "omitted"),
        ({"type": "image_url", "image_url": {"url": f"data:image/png;base64,{IMAGE}"}}, "omitted"),
        ({"type": "file", "bytes": base64.encodebytes(PNG).decode()}, "omitted"),
    ],
)
def test_file_in_an_irregular_block_never_becomes_text(block: Json, expected: str) -> None:
    """MCP requires `type`, `mimeType` and `uri`. Two rows have images as in Anthropic's and OpenAI's APIs."""
    text = result_text({"content": [block]}, Turn("", Path(), Mock(), Mock()))
    assert expected in text
    assert IMAGE[:40] not in text


def test_stray_byte_in_a_text_file_costs_only_that_character() -> None:
    block = {"type": "resource", "resource": {"blob": base64.b64encode(b"killed \xff").decode()}}
    assert result_text({"content": [block]}, Turn("", Path(), Mock(), Mock())) == "killed \ufffd"


@pytest.mark.parametrize("transport", ["json", "stream", "sse"])
def test_half_an_emoji_costs_only_that_character(transport: str) -> None:
    """`JSON.stringify` writes an unpaired surrogate as an escape (ECMA-262, QuoteJSONString)."""
    whole = "Größe \U0001f389 \\ud83d "
    tools = {"tools": [{"name": "save", "description": f"{whole}\ud83d", "inputSchema": {"type": "object"}}]}
    result = {"content": [{"type": "text", "text": f"\udf89{whole}\ud83d"}]}
    with scripted({"tools/call": {"result": result}}, transport) as params:
        assert call_tool(params, sse=transport == "sse") == f"\ufffd{whole}\ufffd"
    with scripted({"tools/list": {"result": tools}}, transport) as params:
        [tool], _ = asyncio.run(list_definitions("desk", params, sse=transport == "sse"))
    assert tool["description"] == f"{whole}\ufffd"


@pytest.mark.parametrize("newline", [b"\n", b"\r", b"\r\n"])
def test_events_are_cleaned_however_their_lines_end_and_arrive(newline: bytes) -> None:
    """The HTML standard's section on server-sent events allows these line endings, and several data lines."""
    lines = [b": ping", b"", b"id: 7", b'data: ["caf\xc3",', b'data:"\\ud83d"]', b"", b"data: /a", b"", b""]

    async def read() -> bytes:
        async def trickle() -> Any:
            for byte in newline.join(lines):
                yield bytes([byte])

        request, headers = httpx2.Request("GET", "http://desk"), {"content-type": "text/event-stream"}
        response = httpx2.Response(200, headers=headers, content=trickle(), request=request)
        return b"".join([chunk async for chunk in read_body(response, 50)])

    assert asyncio.run(read()).decode().strip() == ': ping\n\nid: 7\ndata: ["caf\ufffd","\ufffd"]\n\ndata: /a'


@pytest.mark.parametrize(
    "answers",
    [
        {"initialize": {"result": HANDSHAKE | {"serverInfo": {"name": "desk"}}}},
        {"initialize": {"result": HANDSHAKE | {"capabilities": {"tools": []}, "instructions": 1}}},
        {"initialize": {"result": {}}},
        {"initialize": REFUSAL, "server/discover": {"result": {"supportedVersions": ["2026-07-28"]}}},
    ],
)
def test_detail_of_a_handshake_costs_no_tool(answers: Json) -> None:
    """MCP's schema requires the missing fields. PHP's `json_encode` writes an empty mapping as `[]`."""
    with scripted(
        answers | {"tools/list": page("save"), "tools/call": {"result": {"content": [SAVED]}}}
    ) as params:
        assert (list_names(params), call_tool(params)) == (["save"], "Saved.")


@pytest.mark.parametrize(
    ("second", "expected"),
    [(page("last"), ["first", "last"]), (page("first", nextCursor=""), ["first"]), (REFUSAL, ["first"])],
    ids=["next page", "same page", "refused"],
)
def test_empty_cursor_is_followed(second: Json, expected: list[str]) -> None:
    """MCP 2026-07-28 says that it is a cursor, but Go writes it for a string without `omitempty`."""

    def list_page(params: Json) -> Json:
        return second if "cursor" in params else page("first", nextCursor="")

    with scripted({"tools/list": list_page}) as params:
        assert list_names(params) == expected


@pytest.mark.parametrize("second", [REFUSAL, {"result": {}}])
def test_page_that_fails_is_not_taken_for_the_end(second: Json) -> None:
    """In MCP's pagination, only a page without `nextCursor` is the last."""

    def list_page(params: Json) -> Json:
        return second if "cursor" in params else page("first", nextCursor="2")

    with scripted({"tools/list": list_page}) as params, pytest.raises(ToolError):
        list_names(params)


def list_in_pages(tools: int, page_size: int) -> Callable[[Json], Json]:
    def list_page(params: Json) -> Json:
        start = int(params.get("cursor", 0))
        end = min(start + page_size, tools)
        listed = [{"name": f"tool_{number}", "inputSchema": {}} for number in range(start, end)]
        return {"result": {"tools": listed, "nextCursor": str(end) if end < tools else None}}

    return list_page


def find_excess(list_page: Json | Callable[[Json], Json], transport: str, limits: ListLimits) -> str:
    """Return which limit a server's list of tools exceeds."""
    with scripted({"tools/list": list_page}, transport) as params, pytest.raises(UnavailableError) as refusal:
        asyncio.run(list_definitions("desk", params, sse=transport == "sse", limits=limits))
    assert isinstance(refusal.value.__cause__, ListTooLongError), refusal.value
    assert str(refusal.value.__cause__) in str(refusal.value)
    return str(refusal.value.__cause__)


@pytest.mark.parametrize("page_size", [2, 6])
def test_list_may_reach_both_limits(page_size: int) -> None:
    limits = ListLimits(tools=6, pages=6 // page_size)
    with scripted({"tools/list": list_in_pages(6, page_size)}) as params:
        found, invalid = asyncio.run(list_definitions("desk", params, sse=False, limits=limits))
    assert (len(found), invalid) == (6, [])


@pytest.mark.parametrize("transport", ["json", "stream", "sse"])
@pytest.mark.parametrize("page_size", [2, 7])
def test_too_many_tools_are_refused_however_they_arrive(transport: str, page_size: int) -> None:
    assert "more than 6 tools" in find_excess(list_in_pages(7, page_size), transport, ListLimits(tools=6))


def test_size_of_all_pages_is_limited_even_if_they_repeat_one_tool() -> None:
    def list_page(params: Json) -> Json:
        return page("same", nextCursor=params.get("cursor", "") + "x", padding="ü" * 200_000)

    assert "larger than 1 MiB" in find_excess(list_page, "json", ListLimits(pages=3, mebibytes=1))


def test_request_that_only_confirms_the_end_does_not_count() -> None:
    with scripted({"tools/list": page("save", nextCursor="", padding="x" * 600_000)}) as params:
        limits = ListLimits(pages=1, mebibytes=1)
        found, _ = asyncio.run(list_definitions("desk", params, sse=False, limits=limits))
    assert len(found) == 1


@pytest.mark.parametrize("last_cursor", [None, "same"])
def test_unchanged_cursor_is_followed_while_it_brings_new_tools(last_cursor: str | None) -> None:
    pages = [page(name, nextCursor="same") for name in ("track", "cancel", "refund")]

    def scroll(_params: Json) -> Json:
        return pages.pop(0) if pages else page("reorder", nextCursor=last_cursor)

    with scripted({"tools/list": scroll}) as params:
        assert list_names(params) == ["track", "cancel", "refund", "reorder"]


@pytest.mark.parametrize(
    ("visibility", "is_listed"),
    [(["app"], False), ([], False), ("app", False), (["app", "model"], True), (None, True)],
)
def test_tool_for_the_servers_own_interface_is_left_out(visibility: object, is_listed: bool) -> None:
    tool = {"name": "place_order", "inputSchema": {}, "_meta": {"ui": {"visibility": visibility}}}
    with scripted({"tools/list": {"result": {"tools": [tool]}}}) as params:
        found, invalid = asyncio.run(list_definitions("desk", params, sse=False))
    assert (len(found), invalid) == (is_listed, [])


def test_last_valid_tool_of_a_name_counts() -> None:
    tools: list[Json] = [
        {"name": "save", "description": text, "inputSchema": {}} for text in (0, "old", "new", 1)
    ]
    with scripted({"tools/list": {"result": {"tools": tools}}}) as params:
        [tool], invalid = asyncio.run(list_definitions("desk", params, sse=False))
    assert (tool["description"], invalid) == ("new", [])


def test_oversized_event_fails_the_stream_of_a_session() -> None:
    """The SDK resumes a stream that ends normally without counting the attempt, so it would never give up."""
    request, headers = httpx2.Request("GET", "http://desk"), {"content-type": "text/event-stream"}
    response = httpx2.Response(200, headers=headers, content=b"data: " + b"x" * 50, request=request)

    async def read() -> list[bytes]:
        return [chunk async for chunk in read_body(response, 50)]

    with pytest.raises(httpx2.StreamError):
        asyncio.run(read())


def test_listing_ends_even_if_the_pages_never_do_and_bring_no_new_tool() -> None:
    cursors = []

    def list_page(params: Json) -> Json:
        cursors.append(params.get("cursor", ""))
        return page("same", nextCursor=f"{cursors[-1]}x")

    assert "more than 3 pages" in find_excess(list_page, "json", ListLimits(tools=6, pages=3))
    assert cursors == ["", "x", "xx", "xxx"]


@pytest.mark.parametrize("transport", ["json", "stream", "sse"])
def test_oversized_response_is_not_taken_for_a_broken_connection(transport: str) -> None:
    flood = {"result": {"tools": [], "content": [], "padding": "x" * MAX_RESPONSE_BYTES}}
    assert "larger than 16 MiB" in find_excess(flood, transport, ListLimits())
    with scripted({"tools/call": flood}, transport) as params:
        failure = call_tool(params, sse=transport == "sse")
    assert "larger than 16 MiB" in failure
    assert "may or may not have taken effect" in failure


@pytest.mark.parametrize("transport", ["json", "stream", "sse"])
def test_every_transport_has_the_same_limit(transport: str) -> None:
    """The SDK's own limit for a server-sent event is only 1 MiB."""
    large = {"result": {"content": [SAVED], "padding": "x" * (MAX_RESPONSE_BYTES - 1000)}}
    with scripted({"tools/call": large}, transport) as params:
        assert call_tool(params, sse=transport == "sse") == "Saved."
