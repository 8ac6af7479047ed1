"""What goes on being wrong is told once, when it changes, and every hour."""

from __future__ import annotations

import pytest

from kagent_apply.telemetry.logs import REPEAT_AFTER_SECONDS, Deduplicator


class Clock:
    """Time that passes when it is told to."""

    def __init__(self) -> None:
        self.now = 0.0

    def __call__(self) -> float:
        return self.now


@pytest.mark.parametrize(
    ("told", "news"),
    [
        (["a"], [True]),
        (["a", "a", "a"], [True, False, False]),
        (["a", "b", "a"], [True, True, True]),
        (["", "a", "", ""], [False, True, True, False]),
        (["a", "", "a"], [True, True, True]),
    ],
)
def test_only_what_changes_is_news(told: list[str], news: list[bool]) -> None:
    repetition = Deduplicator(Clock())
    assert [repetition.should_log("ref", problem) for problem in told] == news


def test_subjects_have_their_own_news() -> None:
    repetition = Deduplicator(Clock())
    assert repetition.should_log("ref", "a")
    assert repetition.should_log("store", "a")


def test_an_hour_later_it_is_news_again() -> None:
    clock = Clock()
    repetition = Deduplicator(clock)
    repetition.should_log("ref", "a")
    found = []
    for _ in range(24):
        clock.now += REPEAT_AFTER_SECONDS / 8
        found.append(repetition.should_log("ref", "a"))
    assert found == ([False] * 7 + [True]) * 3


def test_subjects_without_end_are_forgotten_the_oldest_first() -> None:
    repetition = Deduplicator(Clock(), max_subjects=3)
    assert all(repetition.should_log(str(number), "a") for number in range(4))
    assert not repetition.should_log("3", "a")
    assert repetition.should_log("0", "a")
