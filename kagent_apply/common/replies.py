"""Bound the memory that one caller's replies take, from reading them in the store until they have been sent.

A request of a few bytes can ask for a task of many megabytes, so counting requests is not enough. Here, a
reply is either a whole response or one event of a stream.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from typing import Any, Final
from weakref import WeakValueDictionary

MAX_UNSENT_BYTES: Final = 32 << 20
"""Once a caller has this much left to read, its further replies are refused unless they are small."""

SMALL_REPLY_BYTES: Final = 4 << 10
"""Smaller replies are always sent, so that one stalled download does not end the caller's other streams."""

_CONCURRENT_LOADS: Final = 4
_SLOW_DOWN_BYTES: Final = 8 << 20
"""While this much is being sent to a caller, its next replies wait in the store."""
_STALLED_SECONDS: Final = 5.0
"""A reply delays others for at most this long, because its client may be one of many with the same name."""


class ReplyBudget:
    """The replies that the server holds for one caller. Use it from one event loop.

    Attributes:
        unsent_responses: How many of the caller's requests only wait for their response to be read.
    """

    def __init__(self) -> None:
        self.unsent_responses = 0
        self._unsent_bytes = 0
        self._recent_bytes = 0  # The part of the unsent bytes that does not count as stalled yet.
        self._loads = asyncio.Semaphore(_CONCURRENT_LOADS)
        self._progress = asyncio.Event()
        self._unsent: dict[asyncio.Task[None], int] = {}

    @property
    def is_exhausted(self) -> bool:
        """Whether the caller must read some replies before it gets another large one."""
        return self._unsent_bytes >= MAX_UNSENT_BYTES

    @asynccontextmanager
    async def loading(self) -> AsyncIterator[None]:
        """Run a block that reads a reply from the store. Its size is unknown, so only a few run at a time."""
        async with self._loads:
            # A caller that asks for much at once, and does read it, is slowed down before it is refused.
            while self._recent_bytes >= _SLOW_DOWN_BYTES:
                self._progress.clear()
                await self._progress.wait()
            yield

    async def send(self, data: bytes, write: Callable[[bytes], Coroutine[Any, Any, None]]) -> None:
        """Count an encoded reply against the budget until `write` has passed all of it to the network."""
        if len(data) <= SMALL_REPLY_BYTES:
            await write(data)
            return
        writing = asyncio.create_task(write(data))
        self._unsent[writing] = len(data)
        self._unsent_bytes += len(data)
        writing.add_done_callback(self._release)
        # If the server interrupts the request, gRPC still keeps the data until the client reads or leaves.
        # Neither of these two waits therefore cancels the write.
        self._recent_bytes += len(data)
        try:
            await asyncio.wait([writing], timeout=_STALLED_SECONDS)
        finally:
            self._recent_bytes -= len(data)
            self._progress.set()
        await asyncio.shield(writing)

    def _release(self, writing: asyncio.Task[None]) -> None:
        self._unsent_bytes -= self._unsent.pop(writing)
        if not writing.cancelled():
            writing.exception()  # If the request has ended, asyncio would log its failed write as unhandled.


class ReplyBudgets:
    """Keeps a `ReplyBudget` for each caller for as long as it is in use."""

    def __init__(self) -> None:
        self._budgets: WeakValueDictionary[str, ReplyBudget] = WeakValueDictionary()

    def of(self, caller: str) -> ReplyBudget:
        """Return the budget of the caller with this user name."""
        return self._budgets.get(caller) or self._budgets.setdefault(caller, ReplyBudget())
