"""Test the driver's retry budget."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as some

from kagent_apply.substrate.calls import RetryBudget, SystemClock
from tests.apply.substrate.fake_control import FakeClock


@given(some.floats(0, 3600), some.floats(0, 1))
def test_backoff_ends_before_deadline(seconds: float, jitter: float) -> None:
    clock = FakeClock()
    deadline = RetryBudget(clock, seconds, lambda: jitter)
    pauses = 0
    while deadline.pause():
        pauses += 1
    assert clock.now() <= seconds
    assert seconds - clock.now() < max(0.02, seconds * 0.01) + 0.02
    assert pauses < seconds + 25


def test_backoff_is_exponential_with_jitter() -> None:
    def waits(jitter: float) -> list[float]:
        clock, found = FakeClock(), []
        deadline = RetryBudget(clock, 1000, lambda: jitter)
        for _ in range(8):
            before = clock.now()
            deadline.pause()
            found.append(round(clock.now() - before, 3))
        return found

    assert waits(0.5) == [0.05, 0.1, 0.2, 0.4, 0.8, 1.6, 2.0, 2.0]
    assert waits(0)[0] < waits(1)[0]


def test_timeout_is_positive_after_deadline() -> None:
    assert RetryBudget(FakeClock(), -5).remaining() > 0


def test_mutation_reserves_time_for_read_back() -> None:
    assert RetryBudget(FakeClock(), 10).mutation_timeout() == 9


def test_system_clock_advances() -> None:
    clock = SystemClock()
    before = clock.now()
    clock.wait(0.001)
    assert clock.now() > before
