"""Run a `TaskReader` for each task whose lease this replica holds, and suspend idle actors."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from contextvars import Context
from typing import Final

from a2a.types.a2a_pb2 import StreamResponse
from opentelemetry import context as trace_context

from kagent_apply.background import FailureLog
from kagent_apply.conversations.actors import Actors
from kagent_apply.conversations.log import EventLog
from kagent_apply.conversations.reader import OpenTask, TaskLimits, TaskReader
from kagent_apply.model.errors import DriverError
from kagent_apply.model.instance import Instance, PreparedMember
from kagent_apply.store.interface import StoreError
from kagent_apply.store.tasks import IdleInstance
from kagent_runtime.protocol import is_waiting

_LOGGER: Final = logging.getLogger(__name__)

_COMMIT_PAUSE_SECONDS: Final = 0.02
"""Lets events gather, so that they share a transaction. A longer pause delays them and saves little CPU."""
_RELEASE_SECONDS: Final = 2.0
_CHECKS_PER_TIMEOUT: Final = 15
_MAX_SUSPENSIONS: Final = 16
"""Half of the threads that `Actors` has for suspending, so that the others can make room."""
_SUSPEND_FAILURES: Final = FailureLog("cannot suspend an idle instance; will retry")


async def _has_succeeded(suspension: asyncio.Task[bool]) -> bool:
    await asyncio.wait([suspension])
    return not suspension.cancelled() and suspension.result()  # A shutdown cancels it.


class Scheduler:
    """Runs this replica's open tasks, takes over those whose lease expired, and suspends idle actors."""

    def __init__(self, log: EventLog, actors: Actors, limits: TaskLimits) -> None:
        self._log, self._tasks, self._actors, self._limits = log, log.tasks, actors, limits
        self._readers: dict[int, TaskReader] = {}
        self._loops: list[asyncio.Task[None]] = []
        self._suspensions: dict[asyncio.Task[bool], IdleInstance] = {}

    def start(self) -> None:
        """Start the loops that write task events, poll the store, renew leases and suspend idle actors."""
        limits = self._limits
        jobs = [
            (self._log.commit_batch, _COMMIT_PAUSE_SECONDS),
            (self._poll, limits.poll_interval),
            (self._acquire, limits.lease_seconds / _CHECKS_PER_TIMEOUT),
        ]
        if limits.idle_timeout:
            jobs.append(
                (self._suspend_idle, max(limits.poll_interval, limits.idle_timeout / _CHECKS_PER_TIMEOUT))
            )
        self._loops = [asyncio.create_task(self._repeat(*job)) for job in jobs]

    async def close(self) -> None:
        """Stop the background work, and release this replica's task leases so that another can take over.

        The actors keep working on those tasks.
        """
        self._log.close()
        readers = [reader.running for reader in self._readers.values()]
        for job in (*self._loops, *self._suspensions, *readers):
            job.cancel()
        await asyncio.gather(*self._loops, *self._suspensions, *readers, return_exceptions=True)
        with suppress(StoreError, TimeoutError):  # The leases will expire instead.
            async with asyncio.timeout(_RELEASE_SECONDS):
                await asyncio.to_thread(self._log.release)

    def run(self, task: OpenTask) -> None:
        """Start a `TaskReader` for a task if none is running. This replica must hold the task's lease."""
        key = task.stored.key
        # An answer can arrive before the reader that paused the task has exited.
        if (key not in self._readers or self._readers[key].finishing) and not self._log.closed:
            # The reader outlives the request, so it inherits nothing but its trace.
            context = Context()
            context.run(trace_context.attach, trace_context.get_current())
            reader = self._readers[key] = context.run(TaskReader, task, self._log, self._actors, self._limits)
            reader.running.add_done_callback(lambda _: self._remove(key, reader))

    async def make_room(self, member: PreparedMember) -> bool:
        """Suspend the first idle instance whose workers `member` could use. Return False if there is none."""
        begun = self._suspensions.copy()
        for idle in await asyncio.to_thread(self._tasks.list_idle):
            is_useful = await self._shares_pool(idle, member) and not self._log.closed
            if is_useful and await _has_succeeded(self._start_suspension(idle)):
                return True
        # An instance that is already being suspended cannot be claimed, but its workers are about to be free.
        for job, idle in (begun | self._suspensions).items():
            if await self._shares_pool(idle, member) and await _has_succeeded(job):
                return True
        return False

    async def _shares_pool(self, idle: IdleInstance, member: PreparedMember) -> bool:
        return await asyncio.to_thread(self._actors.shares_pool, idle.agent, idle.revision, member)

    def _remove(self, key: int, reader: TaskReader) -> None:
        if self._readers.get(key) is reader:
            del self._readers[key]
        # An instance has become idle. Offer its workers to the oldest task, or new ones would overtake it.
        for other in self._readers.values():
            if other.retry_now():
                break

    async def _repeat(self, job: Callable[[], Awaitable[None]], seconds: float) -> None:
        failures = FailureLog("a background job for conversations failed; tasks may be delayed")
        while True:
            try:
                await job()
            except Exception as error:
                failures.report(error)
                await asyncio.sleep(self._limits.lease_seconds / _CHECKS_PER_TIMEOUT)
            await asyncio.sleep(seconds)

    async def _poll(self) -> None:
        await self._log.poll(self._readers)
        if self._readers:
            for key, reason in (
                await asyncio.to_thread(self._tasks.stopping, self._log.lease.holder)
            ).items():
                if reader := self._readers.get(key):
                    reader.stop(reason)

    async def _acquire(self) -> None:
        for key in [key for key in await self._log.acquire() if key not in self._readers]:
            if task := await asyncio.to_thread(self._load, key):
                await self._log.catch_up(key)
                if key not in self._readers:
                    self.run(task)

    def _load(self, key: int) -> OpenTask | None:
        member = self._tasks.find_open(key)
        if member is None:
            return None
        events = self._tasks.events(key)
        stored = self._tasks.find(member.instance.id, member.path, member.task_id)
        if stored is None or stored.result is not None:
            return None
        if not stored.stop and is_waiting(StreamResponse.FromString(events[-1])):
            return None  # The task paused after its lease was renewed.
        return OpenTask(member.instance, stored, events)

    async def _suspend_idle(self) -> None:
        """Start suspending idle instances. Each gets its own job, so that a slow one delays no other."""
        limits = self._limits
        for idle in await asyncio.to_thread(
            self._tasks.list_idle, limits.idle_timeout, limits.approval_seconds
        ):
            self._start_suspension(idle)
            if len(self._suspensions) >= _MAX_SUSPENSIONS:
                await asyncio.wait(self._suspensions, return_when=asyncio.FIRST_COMPLETED)

    def _start_suspension(self, idle: IdleInstance) -> asyncio.Task[bool]:
        job = asyncio.create_task(self._suspend_under_lease(idle))
        self._suspensions[job] = idle
        job.add_done_callback(self._suspensions.pop)
        return job

    async def _suspend_under_lease(self, idle: IdleInstance) -> bool:
        """Suspend an instance's actors, and return whether all of them were suspended."""
        lease_seconds, suspended = self._limits.lease_seconds, False
        with _SUSPEND_FAILURES:  # After an error, the lease expires, and the instance is claimed again.
            instance = await asyncio.to_thread(self._tasks.claim_idle, idle, lease_seconds)
            if instance is None:
                return False
            suspending = asyncio.create_task(self._suspend(instance))
            try:
                while not (await asyncio.wait([suspending], timeout=lease_seconds / 3))[0]:
                    await asyncio.to_thread(self._tasks.renew_idle, instance.id, lease_seconds)
            finally:
                suspending.cancel()
            suspended = suspending.result()
            await asyncio.to_thread(self._tasks.release_idle, idle, suspended=suspended)
        return suspended

    async def _suspend(self, instance: Instance) -> bool:
        succeeded = True
        for member in instance.members:
            try:
                await self._actors.suspend(instance, member.path)
            except DriverError as error:
                succeeded = False
                _LOGGER.warning(
                    "cannot suspend an idle agent", extra={"instance": instance.id, "error": error.message}
                )
        return succeeded
