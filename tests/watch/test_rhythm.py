from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kagent_render.cli.watcher import DEBOUNCE_SECONDS, MAX_DEBOUNCE_SECONDS, wait_for_changes


class Timeline:
    """A fake event source that replays (time, path) events on a simulated clock."""

    def __init__(self, *changes: tuple[float, str]) -> None:
        self._changes = sorted(changes)
        self._now = 0.0

    def wait(self, seconds: float | None) -> frozenset[str]:
        end = float("inf") if seconds is None else self._now + seconds
        assert self._changes or seconds is not None, "would wait forever"
        if not self._changes or self._changes[0][0] > end:
            self._now = end
            return frozenset()
        self._now = max(self._now, self._changes[0][0])
        due = [change for change in self._changes if change[0] <= self._now]
        self._changes = self._changes[len(due) :]
        return frozenset(path for _, path in due)

    def now(self) -> float:
        return self._now


def burst(timeline: Timeline) -> set[str]:
    return set(wait_for_changes(timeline, lambda path: path != "noise"))


CASES: list[tuple[str, list[tuple[float, str]], list[set[str]]]] = [
    ("one save", [(1, "a")], [{"a"}]),
    ("two at once", [(1, "a"), (1, "b")], [{"a", "b"}]),
    ("a save in steps", [(1, "a"), (1.1, "a"), (1.2, "b")], [{"a", "b"}]),
    ("two saves", [(1, "a"), (1.2, "b")], [{"a"}, {"b"}]),
    ("noise before", [(0.5, "noise"), (1, "a")], [{"a"}]),
    ("noise does not prolong", [(1, "a"), (1.1, "noise"), (1.2, "b")], [{"a"}, {"b"}]),
    ("a checkout", [(1 + index / 20, f"f{index}") for index in range(30)], [{f"f{i}" for i in range(30)}]),
]


@pytest.mark.parametrize(("_", "changes", "bursts"), CASES, ids=[case[0] for case in CASES])
def test_debounces_changes(_: str, changes: list[tuple[float, str]], bursts: list[set[str]]) -> None:
    timeline = Timeline(*changes)
    assert [burst(timeline) for _ in bursts] == bursts


def test_continuous_changes_trigger_run_after_maximum_delay() -> None:
    timeline = Timeline(*((index / 20, str(index)) for index in range(1_000)))
    burst(timeline)
    assert MAX_DEBOUNCE_SECONDS <= timeline.now() < MAX_DEBOUNCE_SECONDS + DEBOUNCE_SECONDS


@given(st.lists(st.tuples(st.floats(0, 60), st.sampled_from("abcdef")), min_size=1))
def test_each_change_is_reported_exactly_once(changes: list[tuple[float, str]]) -> None:
    numbered = [(at, f"{path}{index}") for index, (at, path) in enumerate(changes)]
    timeline = Timeline(*numbered)
    reported: list[str] = []
    while len(reported) < len(numbered):
        reported += burst(timeline)
    assert sorted(reported) == sorted(path for _, path in numbered)
