"""What goes on being wrong is told once, when it changes, and every hour."""

from __future__ import annotations

import pytest

from kagent_apply.telemetry.logs import REPEAT_AFTER_SECONDS, Deduplicator


class Clock:
    """A clock that tests advance by changing `now`."""

    def __init__(self) -> None:
        self.now = 0.0

    def __call__(self) -> float:
        return self.now


@pytest.mark.parametrize(
    ("problems", "expected"),
    [
        (["a"], [True]),
        (["a", "a", "a"], [True, False, False]),
        (["a", "b", "a"], [True, True, True]),
        (["", "a", "", ""], [False, True, True, False]),
        (["a", "", "a"], [True, True, True]),
    ],
)
def test_only_changes_are_logged(problems: list[str], expected: list[bool]) -> None:
    deduplicator = Deduplicator(Clock())
    assert [deduplicator.should_log("ref", problem) for problem in problems] == expected


def test_subjects_are_independent() -> None:
    deduplicator = Deduplicator(Clock())
    assert deduplicator.should_log("ref", "a")
    assert deduplicator.should_log("store", "a")


def test_problem_is_repeated_hourly() -> None:
    clock = Clock()
    deduplicator = Deduplicator(clock)
    deduplicator.should_log("ref", "a")
    found = []
    for _ in range(24):
        clock.now += REPEAT_AFTER_SECONDS / 8
        found.append(deduplicator.should_log("ref", "a"))
    assert found == ([False] * 7 + [True]) * 3


def test_oldest_subject_is_evicted() -> None:
    deduplicator = Deduplicator(Clock(), max_subjects=3)
    assert all(deduplicator.should_log(str(number), "a") for number in range(4))
    assert not deduplicator.should_log("3", "a")
    assert deduplicator.should_log("0", "a")
