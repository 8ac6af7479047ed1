"""Work of many threads, done in batches by whichever of them finds that nobody is at it."""

from __future__ import annotations

import threading
from collections import deque
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Generic, TypeVar

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence


WorkT = TypeVar("WorkT")


def _held_lock() -> threading.Lock:
    """What one thread waits for until another lets go of it, once: an event costs several times as much."""
    lock = threading.Lock()
    lock.acquire()
    return lock


@dataclass(slots=True, eq=False)
class BatchItem(Generic[WorkT]):
    """One caller's work, and what became of it: `result`, or `error` where there is one."""

    work: WorkT
    result: Any = None
    error: Exception | None = None
    done: bool = field(default=False, init=False)
    wakeup: threading.Lock = field(default_factory=_held_lock, init=False)

    def outcome(self) -> Any:
        """What the work gave; raises what it raised."""
        if self.error is not None:
            raise self.error
        return self.result


class Batcher(Generic[WorkT]):
    """Takes work in the order in which it comes, `most` in one batch.

    Whoever comes while nobody is at it leads: it has `do` do its own work and all that waits, and calls their
    threads. Who came meanwhile is led by the first of them. There is no thread to start, stop or watch, and
    who is alone hands nothing over. `do` leaves in each turn what became of it, and does not raise.
    """

    def __init__(self, process: Callable[[Sequence[BatchItem[WorkT]]], None], max_size: int) -> None:
        self._process = process
        self._max_size = max_size
        self._lock = threading.Lock()
        self._waiting: deque[BatchItem[WorkT]] = deque()
        self._has_leader = False

    @property
    def waiting(self) -> int:
        """How many wait for the batch after the one that is under way."""
        return len(self._waiting)

    def run(self, work: WorkT) -> Any:
        """What becomes of work, once its batch is done; raises what it raises."""
        item = BatchItem(work)
        with self._lock:
            self._waiting.append(item)
            is_follower, self._has_leader = self._has_leader, True
        if is_follower:
            item.wakeup.acquire()
        if not item.done:
            self._lead()
        return item.outcome()

    def _lead(self) -> None:
        with self._lock:
            items = [self._waiting.popleft() for _ in range(min(len(self._waiting), self._max_size))]
        try:
            self._process(items)
        except BaseException:
            for item in items:
                item.error = RuntimeError("the thread that did the work was interrupted")
            raise
        finally:
            self._wake_waiters(items)

    def _wake_waiters(self, items: Sequence[BatchItem[WorkT]]) -> None:
        """Call who leads next, then those whose work is done, but for the first: that one has led."""
        with self._lock:
            next_leader = self._waiting[0] if self._waiting else None
            self._has_leader = next_leader is not None
        if next_leader is not None:
            next_leader.wakeup.release()
        items[0].done = True
        for item in items[1:]:
            item.done = True
            item.wakeup.release()
