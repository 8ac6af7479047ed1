"""Stream a task's stored events to the clients that follow it, whichever replica runs the task.

Each such client (a subscriber) reads at its own pace. Recent events come from memory and older ones from the
store, so a slow subscriber needs no queue and does not delay the others.

A task has a *feed* for as long as it has a subscriber on this replica. If this replica also runs the task,
`log.py` publishes each event to the feed once it is stored. Otherwise the feed is filled by polling.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Container, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from a2a.types.a2a_pb2 import StreamResponse

from kagent_apply.conversations.replies import ReplyBudget
from kagent_apply.model.errors import instance_not_found, server_stopping
from kagent_apply.store.tasks import MAX_BATCH_TASKS, TaskStore
from kagent_runtime.protocol import is_final

_PAGE_EVENTS: Final = 64
_RECENT_EVENTS: Final = 8
"""How many of a task's older events are kept in memory, so that slower clients need not query the store."""

MAX_KEPT_BYTES: Final = 16 << 10
"""A task with longer messages is not kept in memory, but read from the store whenever it is needed."""


class Position(NamedTuple):
    """A running task's database key, and the number of its last stored event."""

    key: int
    last: int


@dataclass
class _Feed:
    """A task's latest stored events, kept in memory for the clients that are streaming the task.

    `last` is the event number of the last item in `recent`.
    """

    subscribers: int = 0
    last: int = 0
    recent: Sequence[StreamResponse] = ()
    ended: bool = False
    error: Callable[[], Exception] | None = None
    changed: asyncio.Event = field(default_factory=asyncio.Event)

    def publish(self, after: int, events: Sequence[StreamResponse], *, ended: bool = False) -> None:
        if events and after + len(events) > self.last:
            self.recent = [*self.recent[-_RECENT_EVENTS:], *events] if after == self.last else events
            if any(event.HasField("task") and event.ByteSize() > MAX_KEPT_BYTES for event in events):
                self.recent = ()
            self.last, self.ended = after + len(events), ended
            self.changed.set()

    def fail(self, error: Callable[[], Exception]) -> None:
        self.error = error
        self.changed.set()


class Feeds:
    """The feeds of this replica, by the database key of their task. Use it from one event loop."""

    def __init__(self, tasks: TaskStore) -> None:
        self.closed = False
        self._tasks = tasks
        self._feeds: dict[int, _Feed] = {}

    async def follow(
        self, key: int, after: int, budget: ReplyBudget, running: Position | None = None
    ) -> AsyncGenerator[StreamResponse, None]:
        """Yield a task's stored events, skipping the first `after`, and wait for more until the task ends.

        If this replica runs the task, pass its current position as `running`, which saves reading it.
        """
        if self.closed:
            raise server_stopping()
        # Subscribe before reading the position, so that every later commit reaches the feed.
        feed = self._feeds.setdefault(key, _Feed())
        feed.subscribers += 1
        page_size = _PAGE_EVENTS
        try:
            if running is None:
                async with budget.loading():
                    await self._refresh({key: feed})
            elif running.last > feed.last:
                feed.last, feed.recent = running.last, ()
                feed.changed.set()
            while not (feed.ended and after >= feed.last):
                behind = feed.last - after
                if 0 < behind <= len(feed.recent):
                    events = list(feed.recent[-behind:])
                    if feed.subscribers == 1:  # Nobody else needs them, and each takes a few KB.
                        feed.recent = ()
                elif feed.error is not None:
                    raise feed.error()
                elif behind > 0:
                    async with budget.loading():
                        events = await asyncio.to_thread(self._read_backlog, key, after, page_size)
                    page_size = min(2 * len(events), _PAGE_EVENTS)  # Large events need smaller pages.
                    if not events:
                        raise instance_not_found()
                else:
                    feed.changed.clear()
                    await feed.changed.wait()
                    continue
                after += len(events)
                while events:  # Keep none that was yielded, because it may be large.
                    yield events.pop(0)
        finally:
            feed.subscribers -= 1
            if not feed.subscribers:
                del self._feeds[key]

    def publish(self, key: int, after: int, events: Sequence[StreamResponse], *, ended: bool = False) -> None:
        """Pass on the events that this replica has just stored, the first of which has number `after + 1`."""
        if feed := self._feeds.get(key):
            feed.publish(after, events, ended=ended)

    def fail(self, key: int, error: Callable[[], Exception]) -> None:
        """End the streams of a task's subscribers, each with an exception of its own from `error`."""
        if feed := self._feeds.get(key):
            feed.fail(error)

    async def poll(self, local: Container[int]) -> None:
        """Read the task events that other replicas have stored, and pass them to this replica's clients.

        `local` holds the database keys of the tasks that this replica runs, which need no polling.
        """
        remote = [(key, feed) for key, feed in self._feeds.items() if key not in local and not feed.ended]
        for start in range(0, len(remote), MAX_BATCH_TASKS):
            await self._refresh(dict(remote[start : start + MAX_BATCH_TASKS]))

    async def catch_up(self, key: int) -> None:
        """Pass the events that were stored but not published, as by another replica, to waiting clients."""
        if feed := self._feeds.get(key):
            await self._refresh({key: feed})

    def close(self) -> None:
        """End every client's stream of task events with the error SERVER_STOPPING."""
        self.closed = True
        for feed in self._feeds.values():
            feed.fail(server_stopping)

    async def _refresh(self, feeds: dict[int, _Feed]) -> None:
        def read() -> dict[int, tuple[int, list[StreamResponse], bool]]:
            pages = {}
            for key, (last, has_ended) in self._tasks.last_events(list(feeds)).items():
                after = max(feeds[key].last, last - _PAGE_EVENTS)
                pages[key] = after, self._read_page(key, after) if last > after else [], has_ended
            return pages

        pages = await asyncio.to_thread(read)
        for key, feed in feeds.items():
            if key in pages:
                after, events, has_ended = pages[key]
                # Only the store can tell that a task has ended in a state of a later release.
                feed.publish(after, events, ended=bool(events) and (has_ended or is_final(events[-1])))
                # A subscriber that stalls would keep all of these in memory, outside its caller's budget.
                if sum(event.ByteSize() for event in events) > MAX_KEPT_BYTES:
                    feed.recent = ()
            else:
                feed.fail(instance_not_found)

    def _read_page(self, key: int, after: int) -> list[StreamResponse]:
        return [StreamResponse.FromString(data) for data in self._tasks.events(key, after, _PAGE_EVENTS)]

    def _read_backlog(self, key: int, after: int, limit: int) -> list[StreamResponse]:
        """Read a subscriber's next events. They stay in memory if it stalls, so a large one comes alone."""
        events: list[StreamResponse] = []
        size = 0
        for data in self._tasks.events(key, after, limit):
            size += len(data)
            if events and size > MAX_KEPT_BYTES:
                break
            events.append(StreamResponse.FromString(data))
        return events
