"""Route a runtime's fixed addresses to local test servers."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Iterator

from tests.servers import Request, ScriptedServer, serving


@contextlib.contextmanager
def tunnel_proxy(port: int) -> Iterator[ScriptedServer]:
    """Run a proxy that forwards every CONNECT request to a local port."""

    def forward(request: Request) -> None:
        request.send_response(200)
        request.end_headers()
        with socket.create_connection(("127.0.0.1", port)) as server:
            back = threading.Thread(target=_pump, args=(server, request.connection), daemon=True)
            back.start()
            _pump(request.connection, server)
            back.join()
        request.close_connection = True

    with serving(forward) as proxy:
        yield proxy


def _pump(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)
