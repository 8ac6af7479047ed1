"""The event log: commit events in batches, then pass them to subscribers.

Subscribers pull at their own pace. Those that keep up share a task's latest events in memory, and those that
fall behind read from the store, so a slow subscriber delays nobody and nothing queues up for it.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Callable, Container, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from typing import Final

from a2a.types.a2a_pb2 import StreamResponse, Task

from kagent_apply.gateway import errors
from kagent_apply.runtime.protocol import NUMBER_KEY, apply_event, is_final
from kagent_apply.store.interface import LeaseRequest
from kagent_apply.store.tasks import Event, Status, StoredTask, TaskStore

_PAGE_EVENTS: Final = 64
_RECENT_EVENTS: Final = 8
"""How many of a task's older events stay in memory, in addition to its latest batch."""
_MAX_BATCH_TASKS: Final = 10_000
"""Keeps statements below the databases' limits on parameters."""


@dataclass(eq=False, slots=True)
class Appender:
    """Queues one task's events until they are written to the store.

    `committed` is the number of the last stored event. `abort` is called if the events cannot be stored.
    """

    key: int
    committed: int
    abort: Callable[[], object]
    queued: list[StreamResponse] = field(default_factory=list)
    flushed: asyncio.Event = field(default_factory=asyncio.Event)
    closed: bool = False

    @property
    def last(self) -> int:
        """The number of the last event, whether committed or queued."""
        return self.committed + len(self.queued)

    async def flush(self) -> None:
        """Wait until all queued events are committed."""
        while self.queued:
            self.flushed.clear()
            await self.flushed.wait()


@dataclass(slots=True)
class _Feed:
    """A task's latest stored events, kept in memory for its subscribers.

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
            self.last, self.ended = after + len(events), ended
            self.changed.set()

    def fail(self, error: Callable[[], Exception]) -> None:
        self.error = error
        self.changed.set()


class EventLog:
    """One replica's access to the events of all tasks."""

    def __init__(self, tasks: TaskStore, lease: LeaseRequest) -> None:
        self.tasks = tasks
        self.lease = lease
        self.closed = False
        self._feeds: dict[int, _Feed] = {}
        self._pending: dict[Appender, None] = {}
        self._has_pending = asyncio.Event()
        self._writing = asyncio.Lock()

    def append(self, appender: Appender, event: StreamResponse) -> None:
        """Queue an event for the next batch."""
        appender.queued.append(event)
        self._pending[appender] = None
        self._has_pending.set()

    async def commit_batch(self) -> None:
        """Wait for queued events, commit those of all tasks in one transaction and publish them."""
        while not self._pending:
            self._has_pending.clear()
            await self._has_pending.wait()
        async with self._writing:
            batch = {}
            for appender in list(self._pending)[:_MAX_BATCH_TASKS]:
                del self._pending[appender]
                if not appender.closed:
                    batch[appender] = appender.queued.copy()
            held: set[int] = set()
            try:
                held = await asyncio.to_thread(self._write_batch, batch)
            finally:
                for appender, events in batch.items():
                    if appender.key not in held:
                        appender.closed = True
                        appender.abort()
                        continue
                    if feed := self._feeds.get(appender.key):
                        feed.publish(appender.committed, events)
                    appender.committed += len(events)
                    del appender.queued[: len(events)]
                    appender.flushed.set()

    async def finish(self, appender: Appender, event: StreamResponse) -> None:
        """Commit a task's last event together with its result, unless the lease was lost."""

        def write() -> bool:
            last = Event(appender.key, appender.last + 1, event.SerializeToString())
            result = build_task([*self.tasks.events(appender.key), last.data]).SerializeToString()
            return self.tasks.finish(self.lease.holder, last, status_of(event), result)

        await appender.flush()
        if await asyncio.to_thread(write) and (feed := self._feeds.get(appender.key)):
            feed.publish(appender.last, [event], ended=True)

    async def acquire(self) -> Sequence[int]:
        """Renew this replica's task leases, take over expired ones, and return those tasks' database keys.

        This first waits for any write of events to finish. Such a write locks its tasks' rows, and the
        lease query would skip them.
        """
        async with self._writing:
            return await asyncio.to_thread(self.tasks.acquire, self.lease)

    async def follow(self, task: StoredTask, after: int) -> AsyncGenerator[StreamResponse, None]:
        """Yield the committed events after number `after`, until the task ends."""
        if self.closed:
            raise errors.server_stopping()
        # Subscribe before reading the position, so that every later commit reaches the feed.
        feed = self._feeds.setdefault(task.key, _Feed())
        feed.subscribers += 1
        try:
            await self._refresh({task.key: feed})
            while not (feed.ended and after >= feed.last):
                behind = feed.last - after
                if 0 < behind <= len(feed.recent):
                    events = feed.recent[-behind:]
                elif feed.error is not None:
                    raise feed.error()
                elif behind > 0:
                    events = await asyncio.to_thread(self._read_page, task.key, after)
                    if not events:
                        raise errors.instance_not_found()
                else:
                    feed.changed.clear()
                    await feed.changed.wait()
                    continue
                after += len(events)
                for event in events:
                    yield event
        finally:
            feed.subscribers -= 1
            if not feed.subscribers:
                del self._feeds[task.key]

    async def poll(self, local: Container[int]) -> None:
        """Read the events that other replicas have stored, and pass them to this replica's subscribers.

        `local` holds the database keys of the tasks that this replica runs, which need no polling.
        """
        remote = [(key, feed) for key, feed in self._feeds.items() if key not in local and not feed.ended]
        for start in range(0, len(remote), _MAX_BATCH_TASKS):
            await self._refresh(dict(remote[start : start + _MAX_BATCH_TASKS]))

    async def catch_up(self, key: int) -> None:
        """Send subscribers any events that another replica stored before this one took over the task."""
        if feed := self._feeds.get(key):
            await self._refresh({key: feed})

    def close(self) -> None:
        """End all subscriptions with SERVER_STOPPING."""
        self.closed = True
        for feed in self._feeds.values():
            feed.fail(errors.server_stopping)

    async def _refresh(self, feeds: dict[int, _Feed]) -> None:
        def read() -> dict[int, tuple[int, list[StreamResponse]]]:
            pages = {}
            for key, last in self.tasks.last_numbers(list(feeds)).items():
                after = max(feeds[key].last, last - _PAGE_EVENTS)
                pages[key] = after, self._read_page(key, after) if last > after else []
            return pages

        pages = await asyncio.to_thread(read)
        for key, feed in feeds.items():
            if key in pages:
                after, events = pages[key]
                feed.publish(after, events, ended=bool(events) and is_final(events[-1]))
            else:
                feed.fail(errors.instance_not_found)

    def _read_page(self, key: int, after: int) -> list[StreamResponse]:
        return [StreamResponse.FromString(data) for data in self.tasks.events(key, after, _PAGE_EVENTS)]

    def _write_batch(self, batch: dict[Appender, list[StreamResponse]]) -> set[int]:
        rows, statuses = [], {}
        for appender, events in batch.items():
            for number, event in enumerate(events, appender.committed + 1):
                rows.append(Event(appender.key, number, event.SerializeToString()))
                if not event.HasField("artifact_update"):
                    statuses[appender.key] = status_of(event)
        return self.tasks.append(self.lease.holder, rows, statuses)


def status_of(event: StreamResponse) -> Status:
    """Extract the state and timestamp, by which tasks can be filtered, from a Task or a status update."""
    status = event.task.status if event.HasField("task") else event.status_update.status
    return Status(status.state, status.timestamp.ToMicroseconds())


def build_task(events: Sequence[bytes]) -> Task:
    """Rebuild a Task by replaying its serialized events, and record the event count in its metadata."""
    task = Task()
    for event in _merge_text(map(StreamResponse.FromString, events)):
        apply_event(task, event)
    task.metadata[NUMBER_KEY] = len(events)
    return task


def _merge_text(events: Iterable[StreamResponse]) -> Iterable[StreamResponse]:
    """Join consecutive text deltas. Appending them one by one would take quadratic time and memory."""
    for artifact, group in groupby(events, _text_delta_artifact_id):
        if artifact is None:
            yield from group
        else:
            first = next(group)
            rest = "".join(event.artifact_update.artifact.parts[0].text for event in group)
            first.artifact_update.artifact.parts[0].text += rest
            yield first


def _text_delta_artifact_id(event: StreamResponse) -> str | None:
    update = event.artifact_update
    artifact = update.artifact
    parts = artifact.parts
    return artifact.artifact_id if update.append and len(parts) == 1 and parts[0].HasField("text") else None
