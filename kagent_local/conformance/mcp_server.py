"""A real MCP server whose tools record and echo their arguments.

A conformance check needs to know what a runtime really called, for example to prove that a denied call did
not run. The server runs on a thread of this process, so the check can read its records directly:

    with serving_mcp(["get_pods"]) as server:
        ...  # let an agent use server.url
        assert server.called == ["get_pods"]
"""

from __future__ import annotations

import contextlib
import json
import socket
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import uvicorn
from mcp.server.mcpserver import Context, MCPServer
from starlette.types import ASGIApp, Receive, Scope, Send

PATHS = {"streamable-http": "/mcp", "sse": "/sse"}


@dataclass(frozen=True)
class ReceivedCall:
    """A call that the server received."""

    tool: str
    arguments: Mapping[str, Any]
    meta: Mapping[str, Any] = field(default_factory=dict, compare=False)


@dataclass
class RecordingServer:
    """A running server's URL, and the tool calls and headers that it received. Header names are lowercase."""

    url: str
    calls: list[ReceivedCall] = field(default_factory=list)
    headers: list[dict[str, str]] = field(default_factory=list)

    @property
    def called(self) -> list[str]:
        """The names of the tools that were called, in order."""
        return [call.tool for call in self.calls]


@contextlib.contextmanager
def serving_mcp(
    tools: Sequence[str], *, transport: str = "streamable-http", path: str | None = None, port: int = 0
) -> Iterator[RecordingServer]:
    """Serve `tools` over `streamable-http` or `sse`. Each tool takes the argument `task`."""
    path = path or PATHS[transport]
    # Open the socket ourselves, so that we know the port and no other process can take it.
    with socket.create_server(("127.0.0.1", port)) as listener:
        # Without this option, each reply stalls for 40 ms.
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        served = RecordingServer(f"http://127.0.0.1:{listener.getsockname()[1]}{path}")
        app = _build_app(tools, transport, path, served)

        server = uvicorn.Server(uvicorn.Config(app, log_level="critical", timeout_graceful_shutdown=1))
        thread = threading.Thread(target=server.run, kwargs={"sockets": [listener]}, daemon=True)
        thread.start()
        try:
            while not server.started:
                assert thread.is_alive(), "the MCP server did not start"
                time.sleep(0.01)
            yield served
        finally:
            server.should_exit = True
            thread.join(10)


def _echo_tool(name: str, served: RecordingServer) -> Any:
    def answer(context: Context, task: str = "") -> str:
        served.calls.append(ReceivedCall(name, {"task": task}, dict(context.request_context.meta or {})))
        return json.dumps({"tool": name, "task": task})

    return answer


def _build_app(tools: Sequence[str], transport: str, path: str, served: RecordingServer) -> ASGIApp:
    """Build an MCP application that records each request's headers and each tool call in `served`."""
    mcp = MCPServer("scripted", log_level="CRITICAL")
    for name in tools:
        mcp.add_tool(_echo_tool(name, served), name=name, description=f"The tool {name}")
    if transport == "sse":
        app = mcp.sse_app(sse_path=path)
    else:
        app = mcp.streamable_http_app(streamable_http_path=path)

    async def record_headers(scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http":
            served.headers.append({name.decode(): value.decode() for name, value in scope["headers"]})
        await app(scope, receive, send)

    return record_headers
