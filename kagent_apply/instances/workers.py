"""Start the actors of instances on a limited number of workers. `queue.py` decides who goes first.

An instance gets workers for all of its actors or for none. Substrate assigns them one actor at a time, so
instances that kept their first workers could fill the pool and wait for each other forever.
"""

from __future__ import annotations

import logging
import math
import secrets
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from dataclasses import dataclass, field
from functools import partial
from typing import Final, NamedTuple

from kagent_apply.backends.driver import Actor, ActorState
from kagent_apply.background import FailureLog
from kagent_apply.instances.idle import IdleSuspender
from kagent_apply.instances.lease import MAX_CONCURRENT_STARTS
from kagent_apply.instances.queue import MAX_RESERVED_SECONDS, Purpose, RemoteLoad, Stage, Ticket, WorkerQueue
from kagent_apply.model.errors import DriverError, PoolFullError
from kagent_apply.model.instance import Instance, PreparedRevision
from kagent_apply.store.tasks import TaskStore

_LOGGER: Final = logging.getLogger(__name__)
_LOAD_FAILURES: Final = FailureLog("cannot read the turns of the other replicas")

_STATES_WITH_WORKER: Final = {ActorState.RESUMING, ActorState.RUNNING, ActorState.SUSPENDING}
"""The states in which an actor occupies a worker. An interrupted call can leave it resuming or suspending."""

_POLL_SECONDS: Final = 0.25

# A waiting operation occupies a thread that suspends and deletions need too. Others are retried later.
_MAX_OPERATION_WAIT_SECONDS: Final = 60.0
_MAX_WAITING_OPERATIONS: Final = 16
_MAX_WAITING_OPERATIONS_PER_CALLER: Final = 4


class PoolUsage(NamedTuple):
    """What one replica's turns are doing, and how many idle instances it has paused to free workers."""

    running_turns: int
    waiting_turns: int
    longest_wait_seconds: float
    evictions: int


@dataclass(slots=True)
class ActorGroup:
    """The actors of one instance that must run together.

    Attributes:
        actors: The actors by sub-agent path, in the order in which to start them. Updated as they start.
        start: Starts the actor at a path and returns it.
        suspend: Suspends the actor at a path.
        concurrency: How many actors start at once.
    """

    revision: PreparedRevision
    actors: dict[str, Actor]
    start: Callable[[str], Actor]
    suspend: Callable[[str], object]
    concurrency: int = MAX_CONCURRENT_STARTS
    _started: set[str] = field(default_factory=set, init=False)

    def start_remaining(self) -> None:
        """Start the actors that an earlier call has not started. Raise the first DriverError."""
        paths = [path for path in self.actors if path not in self._started]
        if self.concurrency == 1 or len(paths) <= 1:
            for path in paths:
                self._start(path)
            return
        # Wait for every start, even after an error, to know which actors hold a worker.
        with ThreadPoolExecutor(self.concurrency, "start") as threads:
            starts = [threads.submit(copy_context().run, self._start, path) for path in paths]
        for start in starts:
            start.result()

    def release(self) -> int:
        """Suspend the actors that hold a worker, and return their number. A failure is only logged."""
        holding = [path for path, actor in self.actors.items() if actor.state in _STATES_WITH_WORKER]
        self._started.clear()
        for path in reversed(holding):
            try:
                self.suspend(path)
            except DriverError as error:
                details = {"actor": self.actors[path].name.name, "error": error.message}
                _LOGGER.warning("cannot suspend an agent to free its Substrate worker", extra=details)
        return len(holding)

    def _start(self, path: str) -> None:
        self.actors[path] = self.start(path)
        self._started.add(path)


class WorkerPool:
    """Shares the backend's workers between the turns and operations of one replica. Thread-safe.

    Each of Substrate's WorkerPools gets a queue. Without `idle` and `tasks`, no instance is paused to make
    room, and other replicas are ignored.

    Attributes:
        replica: Identifies this replica in the leases of its tasks.
    """

    def __init__(
        self,
        idle: IdleSuspender | None = None,
        tasks: TaskStore | None = None,
        queue_timeout: float = math.inf,
    ) -> None:
        self.replica = secrets.token_hex(16)
        self._idle, self._tasks = idle, tasks
        self._lock = threading.Lock()
        # A message must not time out beside a worker that is only reserved.
        reserve_seconds = min(MAX_RESERVED_SECONDS, queue_timeout / 4)
        self._queues: defaultdict[str, WorkerQueue] = defaultdict(partial(WorkerQueue, reserve_seconds))
        self._remote: RemoteLoad = {}
        self._is_polling = False
        self._refusal = "", ""
        """The message and hint with which the backend last refused a start."""
        self._given_up = 0

    def enter(
        self, instance: Instance, purpose: Purpose, wake: Callable[[], object], since: float = math.inf
    ) -> Ticket:
        """Return a ticket for a turn or an operation, which must call `leave` when it ends.

        After `start` has raised PoolFullError, `wake` is called from any thread when it is time to try again.
        `since` is the Unix time at which the request was accepted, if that was earlier.
        """
        size, arrived_at = len(instance.members), min(since, time.time())
        return Ticket(instance.creator, purpose, wake, instance.revision, size, arrived_at, instance.id)

    def leave(self, ticket: Ticket) -> None:
        """Give up a ticket, and offer its workers to the first one that waits."""
        with self._lock:
            queue = ticket.queue = ticket.queue or WorkerQueue()
            got_no_workers = ticket.was_queued and ticket.stage is not Stage.RUNNING
            queue.leave(ticket, time.time())
            self._advance(queue)
        # The store counts an instance as awake from when it accepts a message.
        if got_no_workers and ticket.purpose is not Purpose.OPERATION and self._idle:
            self._idle.pause_soon(ticket.instance_id)

    def admit(self, ticket: Ticket, revision: PreparedRevision, *, is_awake: bool) -> bool:
        """Return whether the holder may call `start`. If others come first, it must call `give_way`."""
        pool = self._name_pool(revision)
        with self._lock:
            queue = ticket.queue = ticket.queue or self._queues[pool]
            return queue.admit(ticket, is_awake=is_awake, now=time.time())

    def give_way(self, ticket: Ticket, group: ActorGroup) -> PoolFullError:
        """Suspend any of the group's actors that run, queue the ticket, and return the error to raise."""
        assert ticket.queue
        freed = group.release()
        with self._lock:
            self._given_up += bool(freed)
            ticket.queue.enqueue(ticket, freed=freed)
            self._advance(ticket.queue)
            return PoolFullError(*self._refusal)

    def start(self, ticket: Ticket, group: ActorGroup) -> None:
        """Start all actors of an admitted ticket, and pause idle instances if they need the room.

        Raises:
            PoolFullError: There are too few workers. The actors are suspended, and the ticket waits.
            DriverError: An actor cannot start.
        """
        queue = ticket.queue
        assert queue
        try:
            self.start_with_room(group, may_evict=ticket.may_evict)
            with self._lock:
                queue.started(ticket)
        except PoolFullError as error:
            obtained = group.release() if len(group.actors) > 1 else 0
            with self._lock:
                self._refusal = error.message, error.hint
                queue.refused(ticket, obtained=obtained, remote=self._remote, now=time.time())
            raise
        except BaseException:
            with self._lock:
                queue.failed(ticket)
            raise
        finally:
            with self._lock:
                self._advance(queue)

    def start_with_room(self, group: ActorGroup, *, may_evict: bool = True) -> None:
        """Start actors ahead of the queue, as a sub-agent must whose parent already holds a worker."""
        while True:
            try:
                return group.start_remaining()
            except PoolFullError:
                if not (may_evict and self._idle and self._idle.make_room(self._name_pool(group.revision))):
                    raise

    def start_for_operation(self, instance: Instance, group: ActorGroup, check: Callable[[], None]) -> None:
        """Start the actors of an instance that is being created or resumed, waiting briefly in the queue.

        `check` is called while waiting, and may raise to end the wait.

        Raises:
            PoolFullError: There are too few workers. The caller should retry after a delay.
        """
        woken, deadline = threading.Event(), time.monotonic() + _MAX_OPERATION_WAIT_SECONDS
        ticket = self.enter(instance, Purpose.OPERATION, woken.set, instance.updated_at.timestamp())
        try:
            while True:
                woken.clear()
                has_waited = ticket.was_queued
                try:
                    if not self.admit(ticket, group.revision, is_awake=False):
                        raise self.give_way(ticket, group)
                    return self.start(ticket, group)
                except PoolFullError:
                    if time.monotonic() > deadline or not self._is_worth_waiting(
                        ticket, has_waited=has_waited
                    ):
                        raise
                    while not woken.wait(_POLL_SECONDS):
                        check()
                        if time.monotonic() > deadline:
                            raise
        finally:
            self.leave(ticket)

    def usage(self) -> PoolUsage:
        """Count this replica's turns for the metrics. A waiting operation counts as a waiting turn."""
        running, waits = 0, list[float]()
        with self._lock:
            for queue in self._queues.values():
                running += sum(ticket.purpose is not Purpose.OPERATION for ticket in queue.running)
                waits += [time.time() - ticket.arrived_at for ticket in queue.list_queued()]
        evictions = self._given_up + (self._idle.evictions if self._idle else 0)
        return PoolUsage(running, len(waits), max(waits, default=0.0), evictions)

    def _is_worth_waiting(self, ticket: Ticket, *, has_waited: bool) -> bool:
        """Return whether an operation should wait in the queue, instead of failing and being retried."""
        assert ticket.queue
        self._read_remote_load()
        with self._lock:
            queue = ticket.queue
            operations = [other for other in queue.waiting if other.purpose is Purpose.OPERATION]
            own = [other for other in operations if other.caller == ticket.caller]
            if len(operations) > _MAX_WAITING_OPERATIONS or len(own) > _MAX_WAITING_OPERATIONS_PER_CALLER:
                return False
            has_turns = any(other.purpose is not Purpose.OPERATION for other in queue.running)
            if has_turns or any(load.running for load in self._remote.values()):
                return True  # A turn will end and leave its workers.
            # Instances that started at once may have split the workers. They try once more, one at a time.
            return not has_waited and bool((queue.waiting | queue.starting) - {ticket})

    def _name_pool(self, revision: PreparedRevision) -> str:
        return self._idle.actors.name_pool(revision) if self._idle else ""

    def _advance(self, queue: WorkerQueue) -> None:
        """Wake the tickets whose turn it is, and keep polling while any waits. The lock must be held."""
        queue.advance(self._remote, time.time())
        if queue.waiting and not self._is_polling:
            self._is_polling = True
            threading.Thread(target=self._poll, name="worker-queue", daemon=True).start()

    def _poll(self) -> None:
        while True:
            self._read_remote_load()
            with self._lock:
                if not any(queue.waiting for queue in self._queues.values()):
                    self._is_polling, self._remote = False, {}
                    return
                for queue in self._queues.values():
                    self._advance(queue)
            time.sleep(_POLL_SECONDS)

    def _read_remote_load(self) -> None:
        if self._tasks:
            with _LOAD_FAILURES:
                self._remote = self._tasks.count_turns_elsewhere(self.replica)
