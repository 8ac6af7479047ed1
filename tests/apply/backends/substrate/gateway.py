"""A fake of Substrate's egress gateway, which enforces a sandbox's rules and adds its credentials."""

from __future__ import annotations

import os
import select
import socket
import threading
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPResponse
from http.server import BaseHTTPRequestHandler
from typing import Any, Protocol

from kagent_render.revision.messages import ateapi_v1_pb2 as api

_HTTP, _HTTPS = 80, 443

Rules = Callable[[], Sequence[api.EgressRule]]
"""Returns a sandbox's current egress rules."""


class Environment(Protocol):
    """What the gateway needs to know about a sandbox and its cluster."""

    rules: Rules

    def read_secret(self, uri: str) -> str:
        """Return the value for a URI such as `ate-secret://k8s.io/default/NAMESPACE/SECRET/KEY`."""

    def locate(self, host: str, port: int) -> tuple[str, int]:
        """Return the address at which a host that the sandbox names serves plain HTTP."""


class Gateway(BaseHTTPRequestHandler):
    """Forwards the requests that a rule allows, with that rule's credentials."""

    protocol_version = "HTTP/1.1"
    server: Environment  # type: ignore[assignment]

    def _forward(self) -> None:
        headers = {name.lower(): value for name, value in self.headers.items()}
        host, port = headers.pop("host").partition(":")[0], self.connection.getsockname()[1]
        body = self.rfile.read(int(headers.get("content-length", 0)))
        rule = self._find_rule(host, port)
        if rule is None:
            self.send_error(403, "egress denied")
            return
        for effect in rule.effects.replace_headers:
            if effect.header.lower() in headers:
                secret = self.server.read_secret(effect.credential_uri)
                headers[effect.header.lower()] = effect.prefix + secret
        with closing(HTTPConnection(*self.server.locate(host, port))) as upstream:
            upstream.request(self.command, self.path, body, headers)
            ends = socket.socket(fileno=os.dup(self.connection.fileno())), upstream.sock.dup()
            threading.Thread(target=_pass_on_hang_up, args=ends, daemon=True).start()
            with upstream.getresponse() as response:
                self._stream_back(response)

    do_DELETE = do_GET = do_POST = _forward  # noqa: N815  (the names that http.server calls)

    def _find_rule(self, host: str, port: int) -> Any:
        for rule in self.server.rules():
            allowed = rule.https if port == _HTTPS else rule.http
            if host in allowed.hostnames and port in (allowed.ports.numbers or [_HTTP]):
                return allowed
        return None

    def _stream_back(self, response: HTTPResponse) -> None:
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name.lower() not in {"connection", "content-length", "transfer-encoding"}:
                self.send_header(name, value)
        self.send_header("transfer-encoding", "chunked")
        self.end_headers()
        while data := response.read1():
            self.wfile.write(b"%x\r\n%s\r\n" % (len(data), data))
        self.wfile.write(b"0\r\n\r\n")


def hang_up(connection: socket.socket) -> None:
    with suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


def _pass_on_hang_up(client: socket.socket, upstream: socket.socket) -> None:
    """Let a model notice that a turn was canceled, even while it is sending nothing."""
    with client, upstream:
        poll = select.poll()
        poll.register(client, select.POLLRDHUP)
        poll.poll()
        hang_up(upstream)
