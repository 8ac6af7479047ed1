"""Clients that connect in bursts, or that write HTTP/2 frames by hand (RFC 9113)."""

from __future__ import annotations

import socket
import ssl
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

from tests.apply.server.serving import Client
from tests.apply.shipped import ShippedSettings

GET_TASK = "/lf.a2a.v1.A2AService/GetTask"

_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_HEADERS, _RESET, _SETTINGS, _GOAWAY, _CONTINUATION = 1, 3, 4, 7, 9
_END_STREAM, _END_HEADERS = 1, 4
_NO_WINDOW = b"\0\4\0\0\0\0"
_FRAME_BYTES = 16_000


def connect_in_a_burst(port: int, data: bytes = b"") -> None:
    """Open twenty connections at once, send `data` on each, and wait until the server answers or hangs up."""
    with ExitStack() as stack:
        peers = [stack.enter_context(socket.create_connection(("127.0.0.1", port), 60)) for _ in range(20)]
        for peer in peers:
            with suppress(OSError):
                peer.sendall(data)
                peer.shutdown(socket.SHUT_WR)
        for peer in peers:
            with suppress(ConnectionError):
                peer.recv(1)


def renew_under_load(shipped: ShippedSettings, address: str, renewals: int) -> None:
    """Renew the certificate during bursts of connections. Calls and streams must not notice."""
    port, done = int(address.rpartition(":")[2]), threading.Event()

    def connect() -> None:
        while not done.is_set():
            connect_in_a_burst(port)

    with shipped.channel(address) as channel, ThreadPoolExecutor(1) as thread:
        stream = channel.unary_stream("/grpc.health.v1.Health/Watch")(b"")
        next(stream)
        load = thread.submit(connect)
        try:
            for _ in range(renewals):
                certificate = shipped.renew_certificate()
                assert Client(channel).call("ListRevisions").code == "OK"
                assert ssl.get_server_certificate(("127.0.0.1", port), timeout=60) == certificate
        finally:
            done.set()
        load.result()
        assert not stream.done()


def send_hostile_request(context: ssl.SSLContext, port: int, path: str, headers: bytes = b"") -> None:
    """Start a call without a token, and wait until it has ended. `headers` are further ones in HPACK.

    The client acknowledges no settings and grants no window, so a reply with a body raises TimeoutError.
    """
    fields = {":method": "POST", ":scheme": "https", ":path": path, ":authority": "localhost"}
    fields |= {"content-type": "application/grpc", "te": "trailers"}
    block = b"".join(b"\0" + _literal(name) + _literal(value) for name, value in fields.items()) + headers
    data = _PREFACE + _frame(_SETTINGS, 0, 0, _NO_WINDOW)
    for start in range(0, len(block), _FRAME_BYTES):
        end = start + _FRAME_BYTES
        flags = _END_HEADERS if end >= len(block) else 0
        data += _frame(_CONTINUATION if start else _HEADERS, flags, 1, block[start:end])
    context.set_alpn_protocols(["h2"])
    with (
        socket.create_connection(("127.0.0.1", port), 45) as plain,
        context.wrap_socket(plain, server_hostname="127.0.0.1") as peer,
        peer.makefile("rb") as replies,
        suppress(ConnectionError, ssl.SSLEOFError),
    ):
        peer.sendall(data)
        while head := replies.read(9):
            length, kind, flags = int.from_bytes(head[:3]), head[3], head[4]
            if kind in (_RESET, _GOAWAY) or (kind == _HEADERS and flags & _END_STREAM):
                return
            replies.read(length)


def _frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload


def _literal(text: str) -> bytes:
    """Encode a string of under 127 bytes without compression (RFC 7541, section 5.2)."""
    return bytes([len(text)]) + text.encode("latin-1")
