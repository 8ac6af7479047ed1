"""Test the revision cache, history fallback and events."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from kagent_apply.model.instance import AgentName
from kagent_apply.revisions import reader
from kagent_apply.revisions.status import (
    CacheWriteFailed,
    CommitRead,
    InitialSyncDone,
    NotServed,
    PairProblem,
    PairWithdrawn,
    RevisionPromoted,
)
from kagent_apply.revisions.verified import VerifiedRevision
from kagent_render.pipeline.revision import InvalidRevisionError
from kagent_render.sources.git.objects import MAX_HISTORY_DEPTH
from tests.apply.revisions.harness import OUTPUT, PAIRS, IndexHarness, agent, edition, lock_of, revision
from tests.apply.revisions.memory import MemoryRepository

EVERY = dict.fromkeys(PAIRS, 0)
NONE = dict.fromkeys(PAIRS)
BROKEN = {lock_of("researcher"): b"broken"}


def test_cached_revision_is_served_after_restart(tmp_path: Path) -> None:
    upstream = MemoryRepository()
    upstream.commit(edition(1))
    running = IndexHarness(upstream, tmp_path / "cache").refresh()
    upstream.offline = True
    restarted = running.restart()
    assert restarted.serving(edition(1)) == EVERY
    assert restarted.problem("researcher") == "the Git ref has not been read yet"
    assert restarted.refresh().serving(edition(1)) == EVERY
    assert "connection refused" in restarted.index.problem()
    assert restarted.substrate.calls  # Its ActorTemplates may have been deleted since.


def test_nothing_is_served_without_cache_or_repository(tmp_path: Path) -> None:
    running = IndexHarness(MemoryRepository(offline=True), tmp_path / "cache")
    answer = running.index.serving(agent("researcher"))
    assert isinstance(answer, NotServed)
    assert answer.unknown
    assert "not been read" in answer.message
    answer = running.refresh().index.serving(agent("researcher"))
    assert isinstance(answer, NotServed)
    assert "connection refused" in running.index.problem()
    assert "of a test" not in answer.message + answer.hint  # The repository location is hidden.


def change(where: str, to: Any) -> Callable[[Path], None]:
    def tamper(path: Path) -> None:
        document = json.loads(path.read_text())
        document[where] = to(document[where]) if callable(to) else to
        path.write_text(json.dumps(document))

    return tamper


def elsewhere(path: Path) -> None:
    path.with_suffix(".moved").write_bytes(path.read_bytes())
    path.unlink()
    path.symlink_to(path.with_suffix(".moved"))


@pytest.mark.parametrize(
    "tamper",
    [
        change("lock", lambda lock: lock.replace("agent-runtime", "other-runtime", 1)),
        change("lock", lambda lock: lock.replace("prompts", "pr0mpts")),
        change("manifests", lambda manifests: {name: f"{text}#\n" for name, text in manifests.items()}),
        change("manifests", {}),
        change("pair", ["agent-team", "python-runtime", "other"]),
        change("pair", ["..", "..", "x"]),
        change("version", 2),
        lambda path: path.write_text("{"),
        lambda path: path.write_bytes(b"\xff"),
        lambda path: path.write_text("[" * 100_000),
        elsewhere,
    ],
)
def test_tampered_cache_is_ignored(tamper: Callable[[Path], None], tmp_path: Path) -> None:
    upstream = MemoryRepository()
    upstream.commit(edition(1))
    IndexHarness(upstream, tmp_path).refresh()
    assert IndexHarness(upstream, tmp_path).serving(edition(1)) == EVERY
    for path in list(tmp_path.glob("*.json")):
        before = path.read_bytes()
        tamper(path)
        assert path.is_symlink() or path.read_bytes() != before
    assert IndexHarness(upstream, tmp_path).serving(edition(1)) == NONE


def test_unwritable_cache_does_not_prevent_serving(tmp_path: Path) -> None:
    upstream = MemoryRepository()
    upstream.commit(edition(1))
    (tmp_path / "cache").write_text("a file")
    running = IndexHarness(upstream, tmp_path / "cache").refresh()
    assert running.serving(edition(1)) == EVERY
    assert sum(isinstance(event, CacheWriteFailed) for event in running.events) == len(PAIRS)


def test_partial_cache_write_is_ignored(tmp_path: Path) -> None:
    upstream = MemoryRepository()
    upstream.commit(edition(1))
    IndexHarness(upstream, tmp_path).refresh()
    (tmp_path / ".x.partial").write_text("{")
    assert IndexHarness(upstream, tmp_path).serving(edition(1)) == EVERY


def test_finds_last_valid_revision_in_history_without_cache(tmp_path: Path) -> None:
    upstream = MemoryRepository()
    upstream.commit(edition(1))
    upstream.commit(edition(2))
    for number in range(MAX_HISTORY_DEPTH - 1):
        upstream.commit({**edition(3), **BROKEN, "number": b"%d" % number})
    upstream.commit({**edition(3), **BROKEN})
    editions = edition(1), edition(2), edition(3)
    expected = {"coordinator": 2, "researcher": 1, "reviewer": 2}
    assert IndexHarness(upstream, tmp_path / "fresh").refresh().serving(*editions) == expected
    upstream.commit({**edition(3), **BROKEN, "more": b""})
    beyond = {**expected, "researcher": None}
    assert IndexHarness(upstream, tmp_path / "late").refresh().serving(*editions) == beyond


def test_finds_valid_revision_committed_between_polls(tmp_path: Path) -> None:
    upstream = MemoryRepository()
    upstream.commit(edition(1))
    running = IndexHarness(upstream, tmp_path / "cache").refresh()
    upstream.commit(edition(2))
    upstream.commit({**edition(3), **BROKEN})
    for served in (running, running.restart(), IndexHarness(upstream, tmp_path / "fresh")):
        assert served.refresh().serving(edition(1), edition(2), edition(3))["researcher"] == 1


@pytest.mark.parametrize("seen", [True, False])
def test_withdrawn_pair_is_not_restored_by_broken_commit(seen: bool, tmp_path: Path) -> None:
    upstream = MemoryRepository()
    upstream.commit(edition(1))
    running = IndexHarness(upstream, tmp_path / "cache").refresh()
    upstream.commit({"README": b"nothing here"})
    if seen:
        running.refresh()
    upstream.commit({**edition(2), **BROKEN})
    for served in (running, running.restart(), IndexHarness(upstream, tmp_path / "fresh")):
        assert served.refresh().serving(edition(1), edition(2)) == {
            "coordinator": 1,
            "researcher": None,
            "reviewer": 1,
        }


def test_missing_object_is_retried_without_new_commit(tmp_path: Path) -> None:
    upstream = MemoryRepository()
    upstream.commit(edition(1))
    running = IndexHarness(upstream, tmp_path / "cache").refresh()
    before = set(upstream.objects)
    upstream.commit(edition(2))
    upstream.lost = {name for name in set(upstream.objects) - before if upstream.objects[name][0] == "blob"}
    assert running.refresh().serving(edition(1), edition(2)) == EVERY
    assert "lacks the object" in running.problem("researcher")
    upstream.lost = set()
    assert running.refresh().serving(edition(1), edition(2)) == dict.fromkeys(PAIRS, 1)


def test_reads_only_changed_files(tmp_path: Path) -> None:
    upstream = MemoryRepository()
    upstream.commit(edition(1))
    running = IndexHarness(upstream, tmp_path / "cache").refresh()
    upstream.read.clear()
    changed = {path: data for path, data in edition(2).items() if "incident-reviewer/" in path}
    retained = {path: data for path, data in edition(1).items() if "incident-reviewer/" not in path}
    upstream.commit({**retained, **changed, "docs/x.md": b"a change of no pair"})
    running.refresh()
    assert len(upstream.read) == 2  # The lock and its manifest.


def test_label_change_applies_without_new_revision(tmp_path: Path) -> None:
    upstream = MemoryRepository()
    files = edition(1)
    upstream.commit(files)
    running = IndexHarness(upstream, tmp_path / "cache").refresh()
    labelled = files[lock_of("researcher")].replace(
        b"example.com/runtime: python", b"example.com/runtime: other"
    )
    upstream.commit({**files, lock_of("researcher"): labelled})
    for served in (running.refresh(), running.restart()):
        found = served.index.serving(agent("researcher"))
        assert not isinstance(found, NotServed)
        assert (found.revision, found.labels["example.com/runtime"]) == (
            revision("researcher", files),
            "other",
        )


def test_each_change_emits_one_event(tmp_path: Path) -> None:
    upstream = MemoryRepository()
    first = upstream.commit(edition(1))
    running = IndexHarness(upstream, tmp_path / "cache").refresh().refresh()
    served = {RevisionPromoted(agent(name), revision(name, edition(1)), first) for name in PAIRS}
    assert running.events[0] == CommitRead(first, 3)
    assert (set(running.events[1:-1]), len(running.events)) == (served, 5)
    assert running.events[-1] == InitialSyncDone(first, 3, 0, None)
    running.events.clear()
    second = upstream.commit({**edition(1), **BROKEN})
    running.refresh()
    running.refresh()
    (read, message) = running.events
    assert read == CommitRead(second, 3)
    assert isinstance(message, PairProblem)
    assert message.agent == agent("researcher")
    running.events.clear()
    third = upstream.commit(edition(1))
    running.refresh()
    assert running.events == [CommitRead(third, 3), PairProblem(agent("researcher"), "", third)]
    running.events.clear()
    last = upstream.commit({f"{OUTPUT}/x": b""})
    running.refresh()
    assert set(running.events[1:]) == {PairWithdrawn(agent(name), last) for name in PAIRS}


def test_each_successful_poll_emits_event(tmp_path: Path) -> None:
    upstream = MemoryRepository()
    running = IndexHarness(upstream, tmp_path / "cache").refresh()
    assert (running.reads, running.index.is_loaded) == (0, False)
    upstream.commit(edition(1))
    assert running.refresh().refresh().reads == 2
    upstream.offline = True
    assert (running.refresh().reads, running.index.is_loaded) == (2, True)
    restarted = running.restart().refresh()
    assert (restarted.reads, restarted.index.is_loaded) == (0, True)  # Loaded from the cache.


def test_identical_files_are_not_verified_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    upstream = MemoryRepository()
    upstream.commit(edition(1))
    running = IndexHarness(upstream, tmp_path / "cache").refresh()
    restarted = running.restart()
    upstream.commit({**edition(1), lock_of("reviewer"): edition(2)[lock_of("reviewer")]})
    parsed: list[str] = []

    def note(agent: AgentName, *_: object) -> VerifiedRevision:
        parsed.append(agent.agent_template)
        raise InvalidRevisionError("noted")

    monkeypatch.setattr(reader, "verify_pair", note)
    assert restarted.refresh().serving(edition(1)) == EVERY
    assert parsed[:1] == ["incident-reviewer"]
    assert set(parsed) == {"incident-reviewer"}


def test_initial_sync_summarizes_failing_pairs(tmp_path: Path) -> None:
    upstream = MemoryRepository()
    first = upstream.commit({**edition(1), **BROKEN})
    running = IndexHarness(upstream, tmp_path / "cache").refresh().refresh()
    (tried,) = (event for event in running.events if isinstance(event, InitialSyncDone))
    assert (tried.commit, tried.current, tried.behind) == (first, 2, 1)
    assert tried.example is not None
    assert tried.example.agent == agent("researcher")
