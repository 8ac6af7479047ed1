"""Read the bodies of requests at a bounded cost, on every listener.

A client can exhaust the server's memory with a large body, with a small one that parses into very many
objects, or with many requests that it never finishes. `read_json_body` checks for the first two before
anything is parsed, and `NewestRequests` limits the third.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

from starlette.requests import Request

from kagent_runtime.protocol.values import MAX_REQUEST_VALUES, check_json

UPLOAD_SECONDS: Final = 30.0
"""How long a client may take to send a body, once the server has begun to read it."""

MAX_HEADER_BYTES: Final = 16 << 10
"""The limit for all headers of a request. The server holds them before it knows who sent them."""


class BodyTooLargeError(Exception):
    """A request's body has more bytes than the limit."""


def declared_size(request: Request) -> int | None:
    """Return the size of an HTTP request's body in bytes, or None if its headers do not say."""
    if "transfer-encoding" in request.headers:
        return None
    return int(request.headers.get("content-length", "0"))  # The HTTP parser has validated it.


async def read_json_body(request: Request, max_bytes: int) -> bytes:
    """Return the body of an HTTP request, which is then safe to parse as UTF-8 JSON.

    Raises:
        BodyTooLargeError: It has more than `max_bytes`. If its headers say so, none of it is read.
        TooManyValuesError: It has too many values.
        ClientDisconnect: The client left.
    """
    if (declared_size(request) or 0) > max_bytes:
        raise BodyTooLargeError
    body = bytearray()
    async for chunk in request.stream():
        body += chunk
        if len(body) > max_bytes:
            raise BodyTooLargeError
    data = bytes(body)
    del body
    check_json(data, MAX_REQUEST_VALUES)
    return data


class NewestRequests:
    """Admits every request, and ends the oldest once there are more than `limit`. Use it from one event loop.

    Refusing the newest instead would let clients that have vanished, or that never finish, lock others out.
    """

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._running: dict[asyncio.Timeout, None] = {}

    @asynccontextmanager
    async def admit(self) -> AsyncIterator[None]:
        """Run a block. Raise TimeoutError if newer requests displace it."""
        if len(self._running) >= self._limit:
            oldest = next(iter(self._running))
            del self._running[oldest]
            oldest.reschedule(0)
        async with asyncio.timeout(None) as timeout:
            self._running[timeout] = None
            try:
                yield
            finally:
                self._running.pop(timeout, None)
