"""Test filtering and debouncing of file changes."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kagent_render.cli.watcher import (
    DEBOUNCE_SECONDS,
    MAX_DEBOUNCE_SECONDS,
    FileWatcher,
    PathKind,
    RootFilter,
    is_relevant,
    wait_for_changes,
)
from kagent_render.source.config import compile_filter

SOURCES = compile_filter(["**/*.yaml", "!drafts/**"]).matches

FILES = [
    ("/repo/agents/lead.yaml", True),
    ("/repo/kagent-render.yaml", True),
    ("/repo/lead.yaml", True),
    ("/repo/agents/kustomization.yml", True),
    ("/repo/.kagent/in-use/team.yaml", True),
    ("/repo/.kagent/artifacts/sha256/ab/SKILL.md", True),
    ("/repo/drafts/lead.yaml", False),
    ("/repo/README.md", False),
    ("/repo/rendered/team/runtime/lead/revision.lock.yaml", False),
    ("/repo/rendered", False),
    ("/repo/rendered-too/lead.yaml", True),
    ("/repo/.git/index", False),
    ("/repo/.git/HEAD.lock", False),
    ("/repo/vendor/.git/config.yaml", False),
    ("/repo/.idea/workspace.yaml", False),
    ("/repo/agents/.hidden/lead.yaml", False),
    ("/repo/agents/.lead.yaml.swp", False),
    ("/repo/agents/lead.yaml~", False),
    ("/repo/agents/.#lead.yaml", False),
    ("/repo/agents/#lead.yaml#", False),
    ("/repo/agents/4913", False),
    ("/repo/teams/one/lead.yaml", True),
    ("/repo/teams/one/out/lead.yaml", False),
    ("/repo/teams/one/rendered/lead.yaml", True),
    ("/repo/teams/two/kagent-render.yaml", True),
    ("/elsewhere/kagent-render.yaml", True),
    ("/elsewhere/lead.yaml", False),
]


OTHERS = [
    ("/repo/agents", PathKind.DIRECTORY, True),
    ("/repo/agents.d", PathKind.MISSING, True),
    ("/repo/notes.d", PathKind.MISSING, False),
    ("/repo/agents/lead.yaml", PathKind.MISSING, True),
    ("/repo/agents/sedKq2", PathKind.MISSING, False),
    ("/repo", PathKind.DIRECTORY, True),
    ("/repo", PathKind.MISSING, True),
    ("/repo/rendered", PathKind.MISSING, False),
    ("/repo/.cache", PathKind.DIRECTORY, False),
    ("/elsewhere", PathKind.DIRECTORY, True),
    ("/elsewhere/.cache", PathKind.DIRECTORY, False),
]


CASES: list[tuple[str, list[tuple[float, str]], list[set[str]]]] = [
    ("one save", [(1, "a")], [{"a"}]),
    ("two at once", [(1, "a"), (1, "b")], [{"a", "b"}]),
    ("a save in steps", [(1, "a"), (1.1, "a"), (1.2, "b")], [{"a", "b"}]),
    ("two saves", [(1, "a"), (1.2, "b")], [{"a"}, {"b"}]),
    ("noise before", [(0.5, "noise"), (1, "a")], [{"a"}]),
    ("noise does not prolong", [(1, "a"), (1.1, "noise"), (1.2, "b")], [{"a"}, {"b"}]),
    ("a checkout", [(1 + index / 20, f"f{index}") for index in range(30)], [{f"f{i}" for i in range(30)}]),
]
RENDERING = RootFilter("/repo", "rendered", SOURCES, frozenset({".", "agents", "agents.d"}))
CHECKING = RootFilter("/repo", None, SOURCES, frozenset({"agents"}))
NESTED = RootFilter("/repo/teams/one", "out", SOURCES)


@pytest.mark.parametrize(("path", "expected"), FILES, ids=[path for path, _ in FILES])
def test_only_input_files_are_relevant(path: str, expected: bool) -> None:
    assert is_relevant(path, [RENDERING, NESTED], lambda _: PathKind.FILE) is expected


@pytest.mark.parametrize(("path", "kind", "expected"), OTHERS)
def test_directories_are_relevant_if_they_may_contain_input(
    path: str, kind: PathKind, expected: bool
) -> None:
    assert is_relevant(path, [RENDERING], lambda _: kind) is expected


def test_output_changes_are_relevant_only_when_checking() -> None:
    path = "/repo/rendered/kustomization.yaml"
    assert is_relevant(path, [CHECKING], lambda _: PathKind.FILE)
    assert not is_relevant(path, [RENDERING], lambda _: PathKind.FILE)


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


def test_unread_change_survives_adding_a_directory(tmp_path: Path) -> None:
    project, base = tmp_path / "project", tmp_path / "base"
    project.mkdir()
    base.mkdir()
    with closing(FileWatcher([project])) as files:
        (project / "lead.yaml").touch()
        files.watch([project, base])
        assert str(project / "lead.yaml") in files.wait(10)
