"""A loopback server for OpenAI's Chat Completions API that answers from a callback.

    def script(request):
        return "Done." if request.results else Call("researcher", {"task": "Look."})

    with scripted_model(script) as model:
        ...  # use model.url as the base URL, then inspect model.requests

The callback runs on the request's thread, so it may block. A generator streams its items one by one.
"""

from __future__ import annotations

import contextlib
import json
import threading
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


@dataclass(frozen=True)
class Call:
    """A tool call."""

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
    """A recorded request. Header names are lowercase."""

    path: str
    headers: dict[str, str]
    body: dict[str, Any]

    def texts(self, *roles: str) -> list[str]:
        """Return the content of the messages with these roles."""
        return [
            each["content"] for each in self.body["messages"] if each["role"] in roles and each.get("content")
        ]

    @property
    def system(self) -> str:
        return "\n".join(self.texts("system", "developer"))

    @property
    def prompt(self) -> str:
        """The latest user message."""
        return self.texts("user")[-1]

    @property
    def tools(self) -> dict[str, str]:
        """The description of each offered tool, by name."""
        functions = [tool["function"] for tool in self.body.get("tools") or ()]
        return {function["name"]: function.get("description", "") for function in functions}

    @property
    def results(self) -> list[str]:
        """The tool results since the latest user message."""
        messages = self.body["messages"]
        start = max(index for index, each in enumerate(messages) if each["role"] == "user")
        return [each["content"] for each in messages[start:] if each["role"] == "tool"]


Reply = str | Call | Raw | Iterable[str | Call]
Script = Callable[[ModelRequest], Reply]


class ScriptedModel(ThreadingHTTPServer):
    """The server. Tests that share one may replace `script`."""

    request_queue_size = 128

    def __init__(self, script: Script) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.script = script
        self.requests: list[ModelRequest] = []
        self.url = f"http://127.0.0.1:{self.server_port}/v1"


@contextlib.contextmanager
def scripted_model(script: Script = lambda request: f"You said: {request.prompt}") -> Iterator[ScriptedModel]:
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
            body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))))
            request = ModelRequest(
                self.path, {key.lower(): value for key, value in self.headers.items()}, body
            )
            self.server.requests.append(request)
            reply = self.server.script(request)
            if isinstance(reply, Raw):
                self._start(reply.status, reply.content_type)
                self.wfile.write(reply.body.encode() if isinstance(reply.body, str) else reply.body)
            else:
                self._stream([reply] if isinstance(reply, str | Call) else reply)

    def _start(self, status: int, content_type: str) -> None:
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Retry-After-Ms", "1")
        self.end_headers()

    def _stream(self, items: Iterable[str | Call]) -> None:
        self._start(200, "text/event-stream")
        calls = 0
        for item in items:
            if isinstance(item, str):
                self._chunk({"role": "assistant", "content": item})
                continue
            function = {"name": item.name, "arguments": json.dumps(item.arguments)}
            call = {
                "index": calls,
                "id": f"call_{uuid.uuid4().hex}",
                "type": "function",
                "function": function,
            }
            self._chunk({"role": "assistant", "tool_calls": [call]})
            calls += 1
        self._chunk({}, "tool_calls" if calls else "stop")
        self.wfile.write(b"data: [DONE]\n\n")

    def _chunk(self, delta: Mapping[str, Any], finish: str | None = None) -> None:
        choices = [{"index": 0, "delta": delta, "finish_reason": finish}]
        chunk = {
            "id": "1",
            "object": "chat.completion.chunk",
            "created": 1,
            "model": "scripted",
            "choices": choices,
        }
        self.wfile.write(f"data: {json.dumps(chunk)}\n\n".encode())

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        pass
