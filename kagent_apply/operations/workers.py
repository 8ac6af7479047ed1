"""Start all actors of an instance, or none, when Substrate has too few workers.

Substrate assigns workers one actor at a time. If instances kept their first workers while waiting for the
rest, they could fill the pool and wait for each other forever.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import Lock
from typing import Final

from kagent_apply.model.errors import PoolFullError
from kagent_apply.operations.lease import Clock
from kagent_apply.substrate.driver import Actor, ActorState

_SECOND_ATTEMPT: Final = Lock()
"""Lets only one partly started instance of this process try again at a time."""

_MAX_WAIT_SECONDS: Final = 60.0
"""How long to wait for that lock, so that one stuck actor does not delay all other instances."""

_MAX_JITTER_SECONDS: Final = 1.0


def start_together(
    actors: dict[str, Actor], start: Callable[[str], Actor], suspend: Callable[[str], object], clock: Clock
) -> None:
    """Start an instance's actors. If the worker pool is full, suspend those that are already running.

    Partly started instances take turns at a second attempt. One that fails again releases its workers, and
    the next one can use them. Otherwise they could all give up together, again and again. Replicas do not
    share the lock, so a random delay separates their attempts.

    Args:
        actors: The actors by binding path, in the order in which to start them. Updated as they start.
        start: Starts the actor at a binding path and returns it.
        suspend: Suspends the actor at a binding path.
        clock: The source of the random delay.

    Raises:
        PoolFullError: There are too few workers. None of the actors is running, and the caller should retry
            after a delay.
    """

    def start_all() -> None:
        for path in actors:
            actors[path] = start(path)

    def running() -> list[str]:
        return [path for path, actor in actors.items() if actor.state is ActorState.RUNNING]

    try:
        start_all()
    except PoolFullError:
        if not running():
            raise
        clock.sleep(clock.jitter() * _MAX_JITTER_SECONDS)
        with _take_turn():
            try:
                start_all()
            except PoolFullError:
                for path in reversed(running()):
                    suspend(path)
                raise


@contextmanager
def _take_turn() -> Iterator[None]:
    acquired = _SECOND_ATTEMPT.acquire(timeout=_MAX_WAIT_SECONDS)
    try:
        yield
    finally:
        if acquired:
            _SECOND_ATTEMPT.release()
