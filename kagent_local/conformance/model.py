"""A model server on the loopback address that answers from a callback and records its requests.

It speaks the streaming forms of OpenAI's Chat Completions and Responses APIs and of Anthropic's Messages API.
The request's path selects the API, and the same callback works for all three:

    def script(request):
        return "Done." if request.results else Call("researcher", {"task": "Look."})

    with scripted_model(script) as model:
        ...  # use model.url as the base URL, then inspect model.requests

The callback runs on the request's thread, so it may block. If it is a generator, each item is streamed.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import socket
import threading
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import urlsplit


@dataclass(frozen=True)
class Call:
    """A tool call. `name` is a key of `ModelRequest.tools`."""

    name: str
    arguments: Mapping[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class Raw:
    """A literal HTTP response."""

    status: int
    body: str | bytes = "{}"
    content_type: str = "application/json"


@dataclass(frozen=True)
class ModelRequest:
    """A recorded request. Header names are lowercase.

    `is_open` returns whether the client is still waiting for the response. It needs plain HTTP.
    """

    path: str
    headers: dict[str, str]
    body: dict[str, Any]
    is_open: Callable[[], bool] = field(repr=False, compare=False)

    @property
    def messages(self) -> list[tuple[str, str]]:
        """The conversation as (role, text) pairs. Tool results have the role `tool`; calls are omitted."""
        found = [("system", _text(self.body.get("system") or self.body.get("instructions")))]
        items = self.body.get("messages") or self.body.get("input") or ()
        for item in items:
            found += _read_item(item)
        # Claude Code puts its own notes, such as today's date, into user messages.
        return [
            ("system" if role == "user" and text.startswith("<system-reminder>") else role, text)
            for role, text in found
            if text or role == "tool"
        ]

    def texts(self, *roles: str) -> list[str]:
        """Return the text of the messages with these roles, or of all messages if no role is given."""
        return [text for role, text in self.messages if not roles or role in roles]

    @property
    def system(self) -> str:
        """All instructions, including any that the runtime adds to the agent's prompt."""
        return "\n".join(self.texts("system", "developer"))

    @property
    def prompt(self) -> str:
        """The latest user message."""
        return self.texts("user")[-1]

    @property
    def tools(self) -> dict[str, str]:
        """The description of each offered tool, by name. A tool in a namespace is named `namespace/tool`."""
        return dict(_describe_tools(self.body.get("tools") or ()))

    @property
    def results(self) -> list[str]:
        """The tool results since the latest user message."""
        messages = self.messages
        start = max(index for index, (role, _) in enumerate(messages) if role == "user")
        return [text for role, text in messages[start:] if role == "tool"]


def _read_item(item: dict[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the (role, text) pairs in one entry of a request's conversation."""
    content = item.get("content")
    if "output" in item:  # The Responses API has a separate item for each tool result.
        yield "tool", _text(item["output"])
    elif isinstance(content, list) and item.get("role") in ("user", "assistant"):
        for block in content:
            if block["type"] == "tool_result":  # Anthropic's API puts results inside a user message.
                yield "tool", _text(block.get("content"))
            else:
                yield item["role"], block.get("text", "")
    elif "role" in item:
        yield item["role"], _text(content)


def _text(content: str | list[dict[str, Any]] | None) -> str:
    return content if isinstance(content, str) else "\n".join(each.get("text", "") for each in content or ())


def _describe_tools(tools: Iterable[dict[str, Any]], prefix: str = "") -> Iterator[tuple[str, str]]:
    for tool in tools:
        if tool.get("type") == "namespace":
            yield from _describe_tools(tool["tools"], f"{tool['name']}/")
        else:
            function = tool.get("function", tool)
            yield prefix + (function.get("name") or tool["type"]), function.get("description") or ""


Reply = str | Call | Raw | Iterable[str | Call]
Script = Callable[[ModelRequest], Reply]


class ScriptedModel(ThreadingHTTPServer):
    """A running fake model server. The `script` callback, which produces its replies, can be replaced.

    Attributes:
        url: The base URL for OpenAI clients.
        origin: The base URL for Anthropic clients, which append `/v1` themselves.
    """

    request_queue_size = 128

    def __init__(self, script: Script, address: tuple[str, int] = ("127.0.0.1", 0)) -> None:
        super().__init__(address, _Handler)
        self.script = script
        self.requests: list[ModelRequest] = []
        self.origin = f"http://127.0.0.1:{self.server_port}"
        self.url = f"{self.origin}/v1"

    @property
    def bodies(self) -> list[dict[str, Any]]:
        """The JSON body of each request so far."""
        return [request.body for request in self.requests]


@contextlib.contextmanager
def scripted_model(script: Script = lambda request: f"You said: {request.prompt}") -> Iterator[ScriptedModel]:
    """Serve `script` on a free port until the block ends."""
    with ScriptedModel(script) as model:
        threading.Thread(target=model.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield model
        finally:
            model.shutdown()


class _Handler(BaseHTTPRequestHandler):
    server: ScriptedModel

    def do_POST(self) -> None:
        with contextlib.suppress(ConnectionError, json.JSONDecodeError):  # the client was canceled or killed
            body = json.loads(self._read_body())
            request = ModelRequest(
                self.path, {key.lower(): value for key, value in self.headers.items()}, body, self._is_open
            )
            script = self.server.script  # Callers may replace the script as soon as they see the request.
            self.server.requests.append(request)
            reply = script(request)
            if isinstance(reply, Raw):
                self._start(reply.status, reply.content_type)
                self.wfile.write(reply.body.encode() if isinstance(reply.body, str) else reply.body)
            else:
                self._stream([reply] if isinstance(reply, str | Call) else reply)

    def _read_body(self) -> bytes:
        """Read the request's body. SDKs send its length, but a gateway may pass it on in chunks."""
        if self.headers.get("Transfer-Encoding") != "chunked":
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = b""
        while size := int(self.rfile.readline() or b"0", 16):
            body += self.rfile.read(size)
            self.rfile.readline()
        self.rfile.readline()
        return body

    def _is_open(self) -> bool:
        """Peek at the socket. A closed connection reads as empty, whereas an open, idle one would block."""
        try:
            return bool(self.connection.recv(1, socket.MSG_PEEK | socket.MSG_DONTWAIT))
        except OSError as error:
            return isinstance(error, BlockingIOError)

    def _start(self, status: int, content_type: str) -> None:
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        # The providers' SDKs obey this header, so they retry a scripted error without a pause.
        self.send_header("Retry-After-Ms", "1")
        self.end_headers()

    def _stream(self, items: Iterable[str | Call]) -> None:
        self._start(200, "text/event-stream")
        endpoint = urlsplit(self.path).path.rpartition("/")[2]
        encode = {"responses": _responses_events, "messages": _anthropic_events}.get(endpoint, _chat_events)
        for event in encode(items):
            self.wfile.write(f"{event}\n\n".encode())

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        pass


def _new_id(prefix: str) -> str:
    return f"{prefix}_{uuid.uuid4().hex}"


def _event(kind: str, **fields: Any) -> str:
    return f"event: {kind}\ndata: {json.dumps({'type': kind, **fields})}"


def _blocks(items: Iterable[str | Call]) -> Iterator[Call | Iterator[str]]:
    """Split a scripted reply into tool calls and lazy iterators over consecutive text chunks."""
    for is_text, group in itertools.groupby(items, lambda item: isinstance(item, str)):
        if is_text:
            yield map(str, group)
        else:
            yield from (item for item in group if isinstance(item, Call))


def _chat_events(items: Iterable[str | Call]) -> Iterator[str]:
    """Encode a reply as the server-sent events of OpenAI's Chat Completions API."""

    def chunk(delta: Mapping[str, Any], finish: str | None = None) -> str:
        header = {"id": "1", "object": "chat.completion.chunk", "created": 1, "model": "scripted"}
        choices = [{"index": 0, "delta": delta, "finish_reason": finish}]
        return f"data: {json.dumps({**header, 'choices': choices})}"

    calls = 0
    for item in items:
        if isinstance(item, str):
            yield chunk({"role": "assistant", "content": item})
        else:
            function = {"name": item.name, "arguments": json.dumps(item.arguments)}
            call = {"index": calls, "id": _new_id("call"), "type": "function", "function": function}
            yield chunk({"role": "assistant", "tool_calls": [call]})
            calls += 1
    yield chunk({}, "tool_calls" if calls else "stop")
    yield "data: [DONE]"


def _responses_events(items: Iterable[str | Call]) -> Iterator[str]:
    """Encode a reply as the server-sent events of OpenAI's Responses API."""
    output: list[dict[str, Any]] = []
    response = {"id": _new_id("resp"), "created_at": 1, "model": "scripted", "output": output}
    yield _event("response.created", response=response)
    for index, block in enumerate(_blocks(items)):
        item: dict[str, Any]
        if isinstance(block, Call):
            namespace, _, name = block.name.rpartition("/")
            item = {"type": "function_call", "id": _new_id("fc"), "call_id": _new_id("call"), "name": name}
            item |= {"arguments": json.dumps(block.arguments), "namespace": namespace or None}
            yield _event("response.output_item.added", output_index=index, item=item)
        else:
            item = {"type": "message", "id": _new_id("msg"), "role": "assistant", "content": []}
            yield _event("response.output_item.added", output_index=index, item=item)
            text, position = "", {"item_id": item["id"], "output_index": index, "content_index": 0}
            for delta in block:
                text += delta
                yield _event("response.output_text.delta", delta=delta, **position)
            item["content"] = [{"type": "output_text", "text": text, "annotations": []}]
        output.append(item)
        yield _event("response.output_item.done", output_index=index, item=item)
    usage = {"input_tokens": 1, "output_tokens": 1, "total_tokens": 2}
    yield _event("response.completed", response={**response, "status": "completed", "usage": usage})


def _anthropic_events(items: Iterable[str | Call]) -> Iterator[str]:
    """Encode a reply as the server-sent events of Anthropic's Messages API."""
    usage, reason = {"input_tokens": 1, "output_tokens": 1}, "end_turn"
    message = {"id": _new_id("msg"), "type": "message", "role": "assistant", "model": "scripted"}
    yield _event("message_start", message={**message, "content": [], "usage": usage, "stop_reason": None})
    for index, block in enumerate(_blocks(items)):
        if isinstance(block, Call):
            reason = "tool_use"
            call = {"type": "tool_use", "id": _new_id("toolu"), "name": block.name, "input": {}}
            yield _event("content_block_start", index=index, content_block=call)
            delta = {"type": "input_json_delta", "partial_json": json.dumps(block.arguments)}
            yield _event("content_block_delta", index=index, delta=delta)
        else:
            yield _event("content_block_start", index=index, content_block={"type": "text", "text": ""})
            for text in block:
                yield _event("content_block_delta", index=index, delta={"type": "text_delta", "text": text})
        yield _event("content_block_stop", index=index)
    yield _event("message_delta", delta={"stop_reason": reason, "stop_sequence": None}, usage=usage)
    yield _event("message_stop")
