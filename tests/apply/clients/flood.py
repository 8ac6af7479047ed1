"""A raw HTTP/2 client that starts gRPC calls without a token, and need not read the replies (RFC 9113)."""

from __future__ import annotations

import socket
from collections.abc import Mapping
from contextlib import suppress

GET_TASK = "/lf.a2a.v1.A2AService/GetTask"

_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_DATA, _HEADERS, _SETTINGS, _CONTINUATION = 0, 1, 4, 9
_ACK, _END_HEADERS = 1, 4
_FRAME_BYTES = 16_000


class AnonymousClient:
    """One connection to a loopback port. With `small_buffers`, a few unread replies fill it up."""

    def __init__(self, port: int, *, small_buffers: bool, acknowledges_settings: bool = True) -> None:
        self.socket = socket.socket()
        self._stream = 1
        if small_buffers:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1024)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 536)
        self.socket.connect(("127.0.0.1", port))
        self.socket.sendall(_PREFACE + _frame(_SETTINGS, 0, 0))
        self.socket.recv(9)
        if acknowledges_settings:
            self.socket.sendall(_frame(_SETTINGS, _ACK, 0))

    def call(self, count: int, path: str, headers: Mapping[str, str], body_bytes: int = 0) -> bool:
        """Start `count` calls. Return False if the server has closed the connection."""
        fields = {":method": "POST", ":scheme": "http", ":path": path, ":authority": "localhost"}
        fields |= {"content-type": "application/grpc", "te": "trailers", **headers}
        block = b"".join(b"\0" + _literal(name) + _literal(value) for name, value in fields.items())
        body = b"\0" + body_bytes.to_bytes(4) + bytes(body_bytes)
        data = bytearray()
        for _ in range(count):
            for start in range(0, len(block), _FRAME_BYTES):
                end = start + _FRAME_BYTES
                flags = _END_HEADERS if end >= len(block) else 0
                data += _frame(_CONTINUATION if start else _HEADERS, flags, self._stream, block[start:end])
            for start in range(0, len(body), _FRAME_BYTES):
                data += _frame(_DATA, 0, self._stream, body[start : start + _FRAME_BYTES])
            self._stream += 2
        try:
            self.socket.sendall(data)
        except OSError:
            return False
        return True

    def read(self, size: int) -> None:
        """Discard up to `size` bytes of the replies that have arrived."""
        with suppress(OSError):
            self.socket.recv(size, socket.MSG_DONTWAIT)

    def close(self) -> None:
        self.socket.close()


def _frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload


def _literal(text: str) -> bytes:
    """Encode a string without compression (RFC 7541, sections 5.1 and 5.2)."""
    size, prefix = len(text), []
    if size >= 127:
        prefix.append(127)
        size -= 127
        while size >= 128:
            prefix.append(size % 128 + 128)
            size //= 128
    return bytes([*prefix, size]) + text.encode("latin-1")
