"""Bound the memory of the gRPC calls that count against no caller's limits.

Anyone can start such an *anonymous* call: a health check, a reflection stream, a call whose token has not
been checked yet, or one that is being refused. gRPC keeps each call and its headers until the client has read
the reply. Refusing further calls does not help, because a refusal is just another reply that is not read.
An error for an authenticated caller counts too, because that caller's limits end before it is sent.

These calls therefore share one budget, and when it is used up, we close the connections that hold the most.
`sockets.py` explains how, and deals with the calls and connections that never reach our code.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final
from weakref import WeakValueDictionary

from kagent_apply.server.sockets import disconnect
from kagent_apply.server.telemetry.instrumentation import Headers

CALL_BYTES: Final = 32 << 10
REFLECTION_CALL_BYTES: Final = 128 << 10
"""Estimates of the memory that a call takes with one unread reply, not counting its headers."""

_HEADER_OVERHEAD_BYTES: Final = 256
_MAX_BYTES: Final = 64 << 20


@dataclass
class _Connection:
    """What the calls of one connection hold. `peer` is gRPC's name for it, such as `ipv4:10.0.0.1:4711`."""

    peer: str
    anonymous_bytes: int = 0
    authenticated_calls: int = 0
    is_closed: bool = False


class AnonymousCalls:
    """The budget of the gRPC server that listens on `port`. Use it from one event loop."""

    def __init__(self, port: int) -> None:
        self._port = port
        self._total_bytes = 0
        self._uncollected_bytes = 0
        # Only its calls refer to a connection, so it is forgotten when the last of them ends.
        self._connections: WeakValueDictionary[str, _Connection] = WeakValueDictionary()

    @contextmanager
    def count(self, peer: str, headers: Headers, call_bytes: int = CALL_BYTES) -> Iterator[None]:
        """Count an anonymous call while the block runs. This may close connections, including its own."""
        size = call_bytes
        for name, value in headers:
            size += _HEADER_OVERHEAD_BYTES + 2 * (len(name) + len(value))  # gRPC and Python each have a copy.
        self._collect_garbage(size - call_bytes)
        connection = self._connections.setdefault(peer, _Connection(peer))
        connection.anonymous_bytes += size
        self._total_bytes += size
        try:
            if self._total_bytes > _MAX_BYTES:
                self._make_room()
            yield
        finally:
            if not connection.is_closed:  # Otherwise `_make_room` has subtracted all of its calls.
                connection.anonymous_bytes -= size
                self._total_bytes -= size

    @contextmanager
    def protect(self, peer: str) -> Iterator[None]:
        """Note that a connection carries an authenticated call while the block runs."""
        connection = self._connections.setdefault(peer, _Connection(peer))
        connection.authenticated_calls += 1
        try:
            yield
        finally:
            connection.authenticated_calls -= 1

    def _collect_garbage(self, header_bytes: int) -> None:
        """Free the headers of finished calls, which gRPC leaves in reference cycles.

        Python's collector counts objects and not bytes, so it would let a gigabyte of large headers pile up.
        """
        self._uncollected_bytes += header_bytes
        if self._uncollected_bytes > 2 * _MAX_BYTES:
            self._uncollected_bytes = 0
            gc.collect()

    def _make_room(self) -> None:
        """Close connections until an eighth of the budget is free, so that not every call has to."""
        target = _MAX_BYTES - _MAX_BYTES // 8
        candidates = list(self._connections.values())
        unprotected = [connection for connection in candidates if not connection.authenticated_calls]
        # A proxy can mix a flood with authenticated calls. Its connection is closed only as a last resort.
        if self._total_bytes - sum(connection.anonymous_bytes for connection in unprotected) <= target:
            candidates = unprotected
        candidates.sort(key=lambda connection: connection.anonymous_bytes)
        peers = []
        while self._total_bytes > target:
            largest = candidates.pop()
            largest.is_closed = True
            self._total_bytes -= largest.anonymous_bytes
            del self._connections[largest.peer]
            peers.append(largest.peer)
        disconnect([self._port], peers, "it has too many unauthenticated or refused calls")
