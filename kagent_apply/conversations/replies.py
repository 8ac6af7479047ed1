"""Bound the memory that one caller's replies take, from reading them in the store until they have been sent.

A request of a few bytes can ask for a task of many megabytes, so counting requests is not enough. Here, a
reply is either a whole response or one event of a stream.

Each limit belongs to a subject. An application's end users get their share of it by the rule of `has_room`,
so that one of them who reads nothing does not get the others' replies delayed or refused.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field
from typing import Any, Final
from weakref import WeakValueDictionary

from kagent_apply.model.owner import Owner, has_room

MAX_UNSENT_BYTES: Final = 32 << 20
"""Once a caller has this much left to read, its further replies are refused unless they are small."""

SMALL_REPLY_BYTES: Final = 4 << 10
"""Smaller replies are always sent, so that one stalled download does not end the caller's other streams."""

_MAX_UNSENT_RESPONSES: Final = 1_000
"""A caller with this many unread responses, however small they are, can make no further request."""

_CONCURRENT_LOADS: Final = 4
_SLOW_DOWN_BYTES: Final = 8 << 20
"""While this much is being sent to a caller, its next replies wait in the store."""
_STALLED_SECONDS: Final = 5.0
"""A reply delays others for at most this long, because its client may be one of many with the same name."""


@dataclass(eq=False)
class _Total:
    """How much of one limit the owners of a subject hold together."""

    held: int = 0


@dataclass(eq=False)
class _SubjectReplies:
    """What a subject and all of its end users share."""

    unsent_responses: _Total = field(default_factory=_Total)
    unsent_bytes: _Total = field(default_factory=_Total)
    recent_bytes: _Total = field(default_factory=_Total)
    """The part of the unsent bytes that does not count as stalled yet."""
    loads: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(_CONCURRENT_LOADS))
    progress: asyncio.Event = field(default_factory=asyncio.Event)


@dataclass(eq=False)
class _Share:
    """How much of its subject's `total` one owner holds."""

    owner: Owner
    total: _Total
    held: int = 0

    def has_room(self, limit: int) -> bool:
        return has_room(self.owner, free=limit - self.total.held, held=self.held)

    def add(self, amount: int) -> None:
        self.held += amount
        self.total.held += amount


class ReplyBudget:
    """The replies that the server holds for one owner. Use it from one event loop."""

    def __init__(self, owner: Owner, subject: _SubjectReplies) -> None:
        self._subject = subject
        self._unsent_responses = _Share(owner, subject.unsent_responses)
        self._unsent_bytes = _Share(owner, subject.unsent_bytes)
        self._recent_bytes = _Share(owner, subject.recent_bytes)
        loads = _CONCURRENT_LOADS if owner.end_user is None else _CONCURRENT_LOADS // 2
        self._loads = asyncio.Semaphore(loads)
        self._unsent: dict[asyncio.Task[None], int] = {}

    @property
    def is_exhausted(self) -> bool:
        """Whether the caller must read some replies before it gets another large one."""
        return not self._unsent_bytes.has_room(MAX_UNSENT_BYTES)

    @property
    def has_too_many_responses(self) -> bool:
        """Whether the caller must read some responses before it makes another request."""
        return not self._unsent_responses.has_room(_MAX_UNSENT_RESPONSES)

    @contextmanager
    def count_response(self) -> Iterator[None]:
        """Count a request that only waits for its response to be read, while the block runs."""
        self._unsent_responses.add(1)
        try:
            yield
        finally:
            self._unsent_responses.add(-1)

    @asynccontextmanager
    async def loading(self) -> AsyncIterator[None]:
        """Run a block that reads a reply from the store. Its size is unknown, so only a few run at a time."""
        async with self._loads:
            while True:
                async with self._subject.loads:
                    if self._recent_bytes.has_room(_SLOW_DOWN_BYTES):
                        yield
                        return
                # A caller that asks for much at once, and does read it, is slowed down before it is refused.
                # It waits without one of the subject's places, which the other end users need.
                self._subject.progress.clear()
                await self._subject.progress.wait()

    async def send(self, data: bytes, write: Callable[[bytes], Coroutine[Any, Any, None]]) -> None:
        """Count an encoded reply against the budget until `write` has passed all of it to the network."""
        if len(data) <= SMALL_REPLY_BYTES:
            await write(data)
            return
        writing = asyncio.create_task(write(data))
        self._unsent[writing] = len(data)
        self._unsent_bytes.add(len(data))
        writing.add_done_callback(self._release)
        # If the server interrupts the request, gRPC still keeps the data until the client reads or leaves.
        # Neither of these two waits therefore cancels the write.
        self._recent_bytes.add(len(data))
        try:
            await asyncio.wait([writing], timeout=_STALLED_SECONDS)
        finally:
            self._recent_bytes.add(-len(data))
            self._subject.progress.set()
        await asyncio.shield(writing)

    def _release(self, writing: asyncio.Task[None]) -> None:
        self._unsent_bytes.add(-self._unsent.pop(writing))
        if not writing.cancelled():
            writing.exception()  # If the request has ended, asyncio would log its failed write as unhandled.


class ReplyBudgets:
    """Keeps a `ReplyBudget` for each owner for as long as it is in use."""

    def __init__(self) -> None:
        self._budgets: WeakValueDictionary[Owner, ReplyBudget] = WeakValueDictionary()
        self._subjects: WeakValueDictionary[str, _SubjectReplies] = WeakValueDictionary()

    def of(self, owner: Owner) -> ReplyBudget:
        """Return the budget of a subject, or the share that one of its end users has of it."""
        budget = self._budgets.get(owner)
        if budget is None:
            subject = self._subjects.setdefault(owner.subject, _SubjectReplies())
            budget = ReplyBudget(owner, subject)
            self._budgets[owner] = budget
        return budget
