"""Bound the memory that one caller's replies take, from reading them in the store until they have been sent.

A request of a few bytes can ask for a task of many megabytes, so counting requests is not enough. Here, a
reply is either a whole response or one event of a stream.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager, suppress
from typing import Any, Final
from weakref import WeakValueDictionary

MAX_UNSENT_BYTES: Final = 32 << 20
"""Once a caller has this much left to read, its further replies are refused unless they are small."""

SMALL_REPLY_BYTES: Final = 4 << 10
"""Smaller replies are always sent, so that one stalled download does not end the caller's other streams."""

_CONCURRENT_LOADS: Final = 4
_STALLED_SECONDS: Final = 5.0
"""A caller that has finished reading no large reply for this long is no longer waited for."""


class ReplyBudget:
    """The replies that the server holds for one caller. Use it from one event loop.

    Attributes:
        unsent_responses: How many of the caller's requests only wait for their response to be read.
    """

    def __init__(self) -> None:
        self.unsent_responses = 0
        self._unsent: dict[asyncio.Task[None], int] = {}
        self._unsent_bytes = 0
        self._loads = asyncio.Semaphore(_CONCURRENT_LOADS)
        self._progress = asyncio.Event()
        self._stalled_at = 0.0

    @property
    def is_exhausted(self) -> bool:
        """Whether the caller must read some replies before it gets another large one."""
        return self._unsent_bytes >= MAX_UNSENT_BYTES

    @asynccontextmanager
    async def loading(self) -> AsyncIterator[None]:
        """Run a block that reads a reply from the store. Its size is unknown, so only a few run at a time."""
        async with self._loads:
            # A caller that asks for much at once, and does read it, is slowed down before it is refused.
            with suppress(TimeoutError):
                while self._unsent_bytes >= MAX_UNSENT_BYTES // 4:
                    self._progress.clear()
                    async with asyncio.timeout_at(self._stalled_at):
                        await self._progress.wait()
            yield

    async def send(self, data: bytes, write: Callable[[bytes], Coroutine[Any, Any, None]]) -> None:
        """Count an encoded reply against the budget until `write` has passed all of it to the network."""
        if len(data) <= SMALL_REPLY_BYTES:
            await write(data)
            return
        if not self._unsent:
            self._note_progress()
        writing = asyncio.create_task(write(data))
        self._unsent[writing] = len(data)
        self._unsent_bytes += len(data)
        writing.add_done_callback(self._release)
        # If the server interrupts the request, gRPC still keeps the data until the client reads or leaves.
        await asyncio.shield(writing)

    def _release(self, writing: asyncio.Task[None]) -> None:
        self._unsent_bytes -= self._unsent.pop(writing)
        self._note_progress()

    def _note_progress(self) -> None:
        self._stalled_at = asyncio.get_running_loop().time() + _STALLED_SECONDS
        self._progress.set()


class ReplyBudgets:
    """Keeps a `ReplyBudget` for each caller for as long as it is in use."""

    def __init__(self) -> None:
        self._budgets: WeakValueDictionary[str, ReplyBudget] = WeakValueDictionary()

    def of(self, caller: str) -> ReplyBudget:
        """Return the budget of the caller with this user name."""
        return self._budgets.get(caller) or self._budgets.setdefault(caller, ReplyBudget())
