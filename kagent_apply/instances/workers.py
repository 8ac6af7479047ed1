"""Start all actors of an instance, or none, when Substrate has too few workers.

Substrate assigns workers one actor at a time. If instances kept their first workers while waiting for the
rest, they could fill the pool and wait for each other forever.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import copy_context
from dataclasses import dataclass
from threading import Lock
from typing import Final

from kagent_apply.backends.driver import Actor, ActorName, ActorState
from kagent_apply.instances.lease import MAX_CONCURRENT_STARTS, Clock
from kagent_apply.model.errors import DriverError, PoolFullError
from kagent_apply.model.instance import PreparedMember, PreparedRevision

_LOGGER: Final = logging.getLogger(__name__)

_STATES_WITH_WORKER: Final = {ActorState.RESUMING, ActorState.RUNNING, ActorState.SUSPENDING}
"""The states in which an actor occupies a worker. An interrupted call can leave it resuming or suspending."""

_RETRY_LOCK: Final = Lock()
"""Ensures that only one instance at a time in this replica retries after finding the worker pool full."""

_WAITING: Final[dict[ActorName, tuple[str, str]]] = {}
"""The last PoolFullError's message and hint for each waiting instance, keyed by its first actor's name."""

_MAX_WAITING: Final = 10_000
"""The size at which `_WAITING` is cleared. Otherwise the entries of deleted instances would pile up."""

# How long an instance waits for the lock, depending on whether it already has some of its workers.
_PARTLY_STARTED_WAIT_SECONDS: Final = 60.0
_UNSTARTED_WAIT_SECONDS: Final = 1.0

_MAX_JITTER_SECONDS: Final = 1.0

MakeRoom = Callable[[PreparedMember], bool]
"""Suspends one idle instance whose workers a sandbox could use. Returns False if there is none."""


def making_room(
    start: Callable[[str], Actor], revision: PreparedRevision, make_room: MakeRoom
) -> Callable[[str], Actor]:
    """Wrap the `start` of `start_together`, so that it suspends idle instances while the pool is full."""
    members = {member.path: member for member in revision.members}
    lock, suspensions = Lock(), 0

    def start_with_room(path: str) -> Actor:
        nonlocal suspensions
        while True:
            seen = suspensions
            try:
                return start(path)
            except PoolFullError:
                with lock:
                    # The actors start concurrently, and one suspension may have made room for them all.
                    if suspensions == seen:
                        if not make_room(members[path]):
                            raise
                        suspensions += 1

    return start_with_room


def start_together(
    actors: dict[str, Actor],
    start: Callable[[str], Actor],
    suspend: Callable[[str], object],
    clock: Clock,
    concurrency: int = MAX_CONCURRENT_STARTS,
) -> None:
    """Start an instance's actors. If the worker pool is full, suspend those that are already running.

    First attempts run concurrently, but retries hold a lock. Without the lock, waiting instances could each
    grab one free worker, and none would get all the workers that it needs. An instance that got only some of
    its workers retries once and, if that fails, suspends its actors to free their workers. Replicas do not
    share the lock, so a random delay separates their attempts.

    Args:
        actors: The actors by sub-agent path, in the order in which to start them. Updated as they start.
        start: Starts the actor at a sub-agent path and returns it.
        suspend: Suspends the actor at a sub-agent path.
        clock: The source of the random delay.
        concurrency: How many actors the first attempt starts at once. Retries start one at a time.

    Raises:
        PoolFullError: There are too few workers. The caller should retry after a delay. If an actor could
            not be suspended, the failure is logged, and the next attempt tries to suspend it if needed.
    """
    group = _Group(actors, start, suspend)
    if len(actors) <= 1:
        group.start_all()
        return
    key = next(iter(actors.values())).name
    try:
        if (previous := _WAITING.pop(key, None)) is None or group.holding_workers():
            _first_attempt(group, clock, concurrency)
            return
        with _take_turn(_UNSTARTED_WAIT_SECONDS) as has_turn:
            if not has_turn:
                raise PoolFullError(*previous)
            group.start_all_or_release()
    except PoolFullError as error:
        if len(_WAITING) >= _MAX_WAITING:
            _WAITING.clear()
        _WAITING[key] = error.message, error.hint
        raise


@dataclass(frozen=True, slots=True)
class _Group:
    """The actors of one instance, and the functions that start and suspend them."""

    actors: dict[str, Actor]
    start: Callable[[str], Actor]
    suspend: Callable[[str], object]

    def holding_workers(self) -> list[str]:
        return [path for path, actor in self.actors.items() if actor.state in _STATES_WITH_WORKER]

    def start_all(self, concurrency: int = 1) -> None:
        def start_one(path: str) -> None:
            self.actors[path] = self.start(path)

        if concurrency == 1:
            for path in self.actors:
                start_one(path)
            return
        # Wait for every start, even after an error, to know which actors hold a worker.
        with ThreadPoolExecutor(concurrency, "start") as threads:
            starts = [threads.submit(copy_context().run, start_one, path) for path in self.actors]
        for start in starts:
            start.result()

    def start_all_or_release(self) -> None:
        try:
            self.start_all()
        except PoolFullError:
            for path in reversed(self.holding_workers()):
                try:
                    self.suspend(path)
                except DriverError as error:
                    details = {"actor": self.actors[path].name.name, "error": error.message}
                    _LOGGER.warning("cannot suspend an agent to free its Substrate worker", extra=details)
            raise


def _first_attempt(group: _Group, clock: Clock, concurrency: int) -> None:
    try:
        group.start_all(concurrency)
    except PoolFullError:
        if not group.holding_workers():
            raise
        clock.sleep(clock.jitter() * _MAX_JITTER_SECONDS)
        # Continue without the lock after a timeout, so that a stuck lock holder cannot keep this instance
        # from releasing its workers.
        with _take_turn(_PARTLY_STARTED_WAIT_SECONDS):
            group.start_all_or_release()


@contextmanager
def _take_turn(timeout: float) -> Iterator[bool]:
    """Hold the retry lock and yield True, or yield False if it is not free within `timeout` seconds."""
    acquired = _RETRY_LOCK.acquire(timeout=timeout)
    try:
        yield acquired
    finally:
        if acquired:
            _RETRY_LOCK.release()
