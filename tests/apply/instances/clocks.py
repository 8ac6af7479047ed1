"""A manually advanced clock, and a deterministic scheduler that runs one thread at a time."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from threading import Event, Semaphore, Thread, current_thread

from kagent_apply.instances.lease import OperationClock

_BEGINNING = datetime(2026, 1, 1, tzinfo=UTC)

_TICK = 0.05


@dataclass
class ManualClock:
    now: float = 0.0

    def wait(self, event: Event, seconds: float) -> bool:
        """Advance the clock by the full timeout unless the event is already set."""
        if not event.is_set():
            self.now += seconds
        return event.is_set()

    def clock(self) -> OperationClock:
        return OperationClock(
            utc=lambda: _BEGINNING + timedelta(seconds=self.now),
            monotonic=lambda: self.now,
            wait=self.wait,
            jitter=lambda: 0.5,
        )


@dataclass(eq=False)
class ScheduledThread:
    """The state of one scheduled thread."""

    act: Callable[[], object]
    go: Semaphore = field(default_factory=lambda: Semaphore(0))
    steps: int = 0
    waiting: bool = False
    done: bool = False
    result: object = None
    thread: Thread | None = None


class Scheduler:
    """Switches between threads when they call `point` or wait on the clock."""

    def __init__(self, seconds: ManualClock) -> None:
        self._seconds = seconds
        self._main = Semaphore(0)
        self._turns: dict[Thread, ScheduledThread] = {}

    def run(self, acts: list[Callable[[], object]], changes: list[tuple[int, int]]) -> list[object]:
        """Run `acts` and return their results or exceptions.

        `changes` lists `(act index, step count)` pairs to run first. The acts then alternate until all
        finish.
        """
        turns = [ScheduledThread(act) for act in acts]
        for turn in turns:
            turn.thread = Thread(target=self._run_thread, args=(turn,), daemon=True)
            self._turns[turn.thread] = turn
            turn.thread.start()
        for number, steps in changes:
            self._advance(turns[number], steps)
        for _ in range(1000):
            for turn in turns:
                self._advance(turn, 1000)
            if all(turn.done for turn in turns):
                return [turn.result for turn in turns]
        raise AssertionError("deadlock")

    def point(self, _moment: str = "", _call: str = "") -> None:
        """Yield control to the scheduler."""
        turn = self._turns.get(current_thread())
        if turn is not None:
            self._main.release()
            turn.go.acquire()

    def clock(self) -> OperationClock:
        """Return a clock whose waits let other threads run."""
        clock = self._seconds.clock()
        return OperationClock(clock.utc, clock.monotonic, self._wait, clock.jitter)

    def _wait(self, event: Event, seconds: float) -> bool:
        turn = self._turns[current_thread()]
        until = self._seconds.now + seconds
        while not event.is_set() and self._seconds.now < until:
            turn.waiting = True
            self.point()
            self._seconds.now += _TICK
        turn.waiting = False
        return event.is_set()

    def _advance(self, turn: ScheduledThread, steps: int) -> None:
        turn.waiting = False
        while steps and not turn.done and not turn.waiting:
            turn.go.release()
            self._main.acquire()
            steps -= 1
            turn.steps += 1

    def _run_thread(self, turn: ScheduledThread) -> None:
        turn.go.acquire()
        try:
            turn.result = turn.act()
        except BaseException as error:  # Returned to the test.
            turn.result = error
        turn.done = True
        self._main.release()
