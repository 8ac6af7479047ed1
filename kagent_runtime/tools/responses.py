"""Let an MCP server's response through to us, even if it is irregular in a detail that we do not use.

The MCP SDK validates a whole message, and discards it if any part is wrong. A write that succeeded would then
reach the model as an error, and the model would repeat it. We therefore step in before each of the SDK's two
checks:

- Its JSON parser rejects half an emoji, which a server in JavaScript leaves when it cuts a text. `read_body`
  decodes each message leniently, and gives the parser a clean copy.
- Its models reject a result that has one odd field. `shield_results` shows them only the fields that the SDK
  needs. The original passes through in `_meta`, for `results.py` and `definitions.py` to read.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import AsyncIterator, Callable
from typing import Any, Final

import httpx2
from mcp import types

from kagent_runtime.tools.limits import TOO_LARGE, TOO_MANY_TOOLS, build_refusal

_ORIGINAL: Final = "kagent.dev/original"
_EVENT_END: Final = re.compile(rb"\n\n|\r\r|\n\r\n?")
"""Matches the empty line that ends a server-sent event. A line can end with LF, CR or both."""
_DATA_FIELD: Final = b"data:"

Json = dict[str, Any]


async def read_body(
    response: httpx2.Response,
    max_bytes: int,
    max_tools: float = math.inf,
    on_overflow: Callable[[], object] = lambda: None,
) -> AsyncIterator[bytes]:
    """Yield a response's body with its messages cleaned, and an error in place of any that is too large.

    After `max_bytes`, the rest of the body is not read, and `on_overflow` is called.
    """
    is_stream = response.headers.get("content-type", "").lower().startswith("text/event-stream")
    # A successful GET is the event stream that stays open for the whole session, so its total is not limited.
    lasts_whole_session = response.request.method == "GET" and response.is_success
    pending, total = bytearray(), 0
    async for chunk in response.aiter_bytes():
        start = max(len(pending) - 1, 0)  # An empty line can span two chunks.
        pending += chunk
        total += len(chunk)
        if (len(pending) if lasts_whole_session else total) > max_bytes:
            on_overflow()
            # We have not parsed the ID, but with Streamable HTTP, the SDK knows whose response this is.
            problem = f"the response is larger than {max_bytes >> 20} MiB"
            refusal = json.dumps(build_refusal(TOO_LARGE, problem)).encode()
            if response.is_success:
                yield b"data: %b\n\n" % refusal if is_stream else refusal
            # If this stream ended normally, the SDK would ask for the same event again and again.
            if lasts_whole_session:
                raise httpx2.StreamError(problem)
            return
        while is_stream and (boundary := _EVENT_END.search(pending, start)):
            end = boundary.end()
            yield _clean_event(bytes(pending[:end]), max_tools)
            del pending[:end]
            start = 0
    # The body of an HTTP error is quoted to the model as it is.
    yield _clean_message(bytes(pending), max_tools) if response.is_success else bytes(pending)


def _clean_event(event: bytes, max_tools: float) -> bytes:
    """Clean the message in a server-sent event, which may be spread over several `data` lines."""
    data, others = [], []
    for line in event.removeprefix(b"\xef\xbb\xbf").splitlines():  # A stream may start with a BOM.
        if line.startswith(_DATA_FIELD):
            data.append(line.removeprefix(_DATA_FIELD).removeprefix(b" "))
        elif line:
            others.append(line)
    data = _clean_message(b"\n".join(data), max_tools).split(b"\n") if data else []
    return b"\n".join([*others, *(b"data: " + line for line in data)]) + b"\n\n"


def _clean_message(data: bytes, max_tools: float) -> bytes:
    """Return a JSON-RPC message with U+FFFD for each broken character. Return other data unchanged."""
    try:
        message = json.loads(data.decode("utf-8-sig", "replace"), strict=False)
        if isinstance(message, dict) and message.keys() & {"result", "error"}:
            message = _rebuild_response(message, max_tools)
        text = json.dumps(message, ensure_ascii=False, separators=(",", ":"))
    except (ValueError, RecursionError):
        return data
    return text.encode("utf-16", "surrogatepass").decode("utf-16", "replace").encode()


def _rebuild_response(message: Json, max_tools: float) -> Json:
    """Return a valid JSON-RPC response. If it has both an error and a result, the error wins."""
    response = {"jsonrpc": "2.0", "id": message.get("id")}
    match message:
        case {"error": {"code": int(), "message": str()} as error}:
            return response | {"error": error}
        case {"error": error} if error or "result" not in message:
            text = error if isinstance(error, str) else json.dumps(error, ensure_ascii=False)
            return response | {"error": {"code": types.INTERNAL_ERROR, "message": text}}
        # The SDK would need about a second to copy and validate a page that we are going to refuse.
        case {"result": {"tools": list(tools)}} if len(tools) > max_tools:
            return build_refusal(TOO_MANY_TOOLS, "the page has too many tools", message.get("id"))
        case {"result": dict(result)}:
            return response | {"result": result}
    return response | {"result": {"result": message["result"]}}


async def shield_results(message: Any, call_next: Any) -> Any:
    """Reduce each result to what the SDK needs. This is middleware for the SDK's client."""
    result = await call_next(message)
    # MCP 2026-07-28 requires these fields, and the SDK ignores them in earlier versions. We cache nothing.
    complete = {"resultType": "complete", "ttlMs": 0, "cacheScope": "private", "_meta": {_ORIGINAL: result}}
    match message.method:
        case "initialize":
            version = result.get("protocolVersion") or message.params["protocolVersion"]
            server = {"name": "", "version": ""}
            return {
                "protocolVersion": version,
                "capabilities": _keep_capability(result),
                "serverInfo": server,
            }
        case "server/discover":
            versions = result.get("supportedVersions")
            return complete | {"supportedVersions": versions, "capabilities": _keep_capability(result)}
        case "tools/list":
            return complete | {"tools": list(map(_minimal_definition, list_raw_tools(result)))}
        case "tools/call" if result.get("resultType") != "input_required":
            return complete | {"content": []}
    return result


def _keep_capability(greeting: Json) -> Json:
    """Return the only capability that we use: whether the server's list of tools can change."""
    match greeting:
        case {"capabilities": {"tools": {"listChanged": True}}}:
            return {"tools": {"listChanged": True}}
    return {}


def read_original(shielded: types.Result) -> Json:
    """Return the result of `tools/list` or `tools/call` as the server sent it, without any validation."""
    original: Json = (shielded.meta or {})[_ORIGINAL]
    return original


def list_raw_tools(page: Json) -> list[Json]:
    """Return the definitions in a result of `tools/list`. Raise ValueError if it has no list of them."""
    match page:
        case {"tools": list(tools)}:
            return [tool if isinstance(tool, dict) else {} for tool in tools]
        case {"tools": None}:  # Go encodes an empty slice as null.
            return []
    raise ValueError("its answer to `tools/list` has no list of tools")


def _minimal_definition(tool: Json) -> Json:
    """Return a valid definition that has only a tool's name and arguments.

    The SDK needs the arguments' schemas, because it may have to copy arguments into HTTP headers.
    """
    properties = {}
    match tool:
        case {"inputSchema": {"properties": dict(declared)}}:
            properties = {name: schema for name, schema in declared.items() if isinstance(schema, dict)}
    return {"name": str(tool.get("name")), "inputSchema": {"type": "object", "properties": properties}}
