"""HTTP servers whose responses are scripted by tests."""

from __future__ import annotations

import copy
import select
import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

Answer = Callable[["Request"], None]
"""A function that writes a response, which need not be valid HTTP."""


class Request(BaseHTTPRequestHandler):
    """An incoming request. Respond with `reply`, or write raw bytes to `wfile`."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True  # avoid a delay between the headers and the body
    body = b""

    def _answer(self) -> None:
        self.body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        assert isinstance(self.server, ScriptedServer)
        self.server.requests.append(copy.copy(self))  # the handler is reused for the whole connection
        self.server.answer(self)

    do_CONNECT = do_GET = do_HEAD = do_POST = do_PUT = _answer  # noqa: N815  (the names that http.server calls)

    def reply(self, body: bytes = b"", status: int = 200, length: int | None = None, **headers: str) -> None:
        """Send a response. `length` overrides Content-Length, and `_` in header names becomes `-`."""
        self.send_response(status)
        self.send_header("Content-Length", str(len(body) if length is None else length))
        for name, value in headers.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()
        self.wfile.write(body)
        self.wfile.flush()
        if length is not None:
            self.close_connection = True

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002
        pass


class ScriptedServer(ThreadingHTTPServer):
    """A server on a free loopback port that records each request and passes it to `answer`."""

    daemon_threads = True
    request_queue_size = 128  # the default of 5 drops connections during parallel downloads

    def __init__(self, answer: Answer, context: ssl.SSLContext | None = None) -> None:
        self.answer = answer
        self.requests: list[Request] = []
        self.scheme = "https" if context else "http"
        super().__init__(("127.0.0.1", 0), Request)
        if context:
            self.socket = context.wrap_socket(self.socket, server_side=True)

    @property
    def host(self) -> str:
        """`127.0.0.1:PORT`."""
        return f"127.0.0.1:{self.server_address[1]}"

    @property
    def url(self) -> str:
        """The server's base URL."""
        return f"{self.scheme}://{self.host}"

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignore errors, because clients in these tests often disconnect early."""


@contextmanager
def serving(answer: Answer, context: ssl.SSLContext | None = None) -> Iterator[ScriptedServer]:
    """Run a scripted server for the duration of the block."""
    with ScriptedServer(answer, context) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True)
        thread.start()
        try:
            yield server
        finally:
            server.shutdown()
            thread.join()


def tunnel(request: Request) -> None:
    """Handle a CONNECT request by relaying bytes until either side closes."""
    host, _, port = request.path.partition(":")
    with socket.create_connection((host, int(port))) as server:
        request.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
        sides = {server: request.connection, request.connection: server}
        running = True
        while running:
            for side in select.select(sides, [], [])[0]:
                piece = side.recv(1 << 16)
                sides[side].sendall(piece)
                running = running and bool(piece)
    request.close_connection = True


def stall(seconds: float) -> Answer:
    """Return a handler that waits for `seconds` and then closes the connection without responding."""

    def answer(request: Request) -> None:
        threading.Event().wait(seconds)
        request.close_connection = True

    return answer


def drip(head: bytes, piece: bytes, pause: float, times: int) -> Answer:
    """Return a handler that sends `head`, then repeats `piece` just often enough to avoid read timeouts."""

    def answer(request: Request) -> None:
        request.wfile.write(head)
        for _ in range(times):
            request.wfile.write(piece)
            request.wfile.flush()
            threading.Event().wait(pause)
        request.close_connection = True

    return answer
