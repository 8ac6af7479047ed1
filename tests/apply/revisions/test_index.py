"""Test the revision cache, history fallback and events."""

from __future__ import annotations

import json
import logging
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from kagent_apply.model.instance import AgentName
from kagent_apply.revisions import reader
from kagent_apply.revisions.status import (
    NotServed,
)
from kagent_apply.revisions.verified import VerifiedRevision
from kagent_render.common.errors import InvalidRevisionError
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
        change("lock", lambda lock: lock.replace("systemPrompt", "systemPr0mpt")),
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


def test_unwritable_cache_does_not_prevent_serving(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    upstream = MemoryRepository()
    upstream.commit(edition(1))
    (tmp_path / "cache").write_text("a file")
    running = IndexHarness(upstream, tmp_path / "cache").refresh()
    assert running.serving(edition(1)) == EVERY
    assert caplog.messages.count("cannot update the revision cache") == len(PAIRS)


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


def _take_log(caplog: pytest.LogCaptureFixture, commit: str | None) -> list[str]:
    """Return and clear the log's lines, which must all name `commit`."""
    assert {vars(record).get("commit") for record in caplog.records} == {commit}
    lines = [f"{record.levelname} {record.message}" for record in caplog.records]
    caplog.clear()
    return lines


def test_each_change_is_logged_once(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG, "kagent_apply")
    upstream, loaded = MemoryRepository(), "INFO loaded commit"
    commit = upstream.commit(edition(1))
    running = IndexHarness(upstream, tmp_path / "cache").refresh().refresh()
    served = {vars(record)["revision"] for record in caplog.records[1:-1]}
    assert served == {revision(name, edition(1)) for name in PAIRS}
    assert _take_log(caplog, commit) == [
        loaded,
        *["DEBUG serving new revision"] * 3,
        "INFO all agents are up to date with their committed locks",
    ]
    commit = upstream.commit({**edition(1), **BROKEN})
    running.refresh().refresh()
    assert vars(caplog.records[1])["agent_template"] == "incident-researcher"
    assert vars(caplog.records[1])["problem"] == running.problem("researcher")
    assert _take_log(caplog, commit) == [loaded, "WARNING cannot serve the committed revision"]
    commit = upstream.commit(edition(1))
    running.refresh()
    assert _take_log(caplog, commit) == [loaded, "INFO agent recovered"]
    commit = upstream.commit({**edition(1), "agents/unrendered.yaml": b""})
    running.refresh().refresh()
    assert _take_log(caplog, commit) == [loaded, "INFO the commit changed no lock"]
    commit = upstream.commit(edition(2))
    running.refresh()
    assert _take_log(caplog, commit) == [loaded, *["INFO serving new revision"] * 3]
    commit = upstream.commit({f"{OUTPUT}/x": b""})
    running.refresh()
    assert _take_log(caplog, commit) == [
        "WARNING the commit has no agents to serve",
        *["INFO agent was removed"] * 3,
    ]
    for offline in (True, False):
        upstream.offline = offline
        running.refresh().refresh()
    assert _take_log(caplog, None) == [
        "WARNING cannot read the Git ref; will retry",
        "INFO the Git ref is readable again",
    ]


def test_each_successful_poll_records_its_time(tmp_path: Path) -> None:
    upstream = MemoryRepository()
    index = IndexHarness(upstream, tmp_path).refresh().index
    assert (index.read_at, index.is_loaded) == (0, False)
    upstream.commit(edition(1))
    for offline in (False, False, True):
        upstream.offline, index.read_at = offline, 0
        index.refresh()
        assert (index.read_at == 0, index.is_loaded) == (offline, True)
    restarted = IndexHarness(upstream, tmp_path).refresh().index
    assert (restarted.read_at, restarted.is_loaded) == (0, True)  # Loaded from the cache.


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

    monkeypatch.setattr(reader, "load_pair", note)
    assert restarted.refresh().serving(edition(1)) == EVERY
    # The coordinator has skills, which are read again because the lock alone does not show a damaged copy.
    assert set(parsed) == {"incident-coordinator", "incident-reviewer"}


def test_edited_manifest_is_noticed_although_its_lock_is_unchanged(tmp_path: Path) -> None:
    upstream, files = MemoryRepository(), edition(1)
    upstream.commit(files)
    running = IndexHarness(upstream, tmp_path).refresh()
    upstream.commit(
        {path: data + b"#\n" if "/actortemplates/" in path else data for path, data in files.items()}
    )
    assert [bool(pair.problem) for pair in running.refresh().index.pairs()] == [True] * 3


def test_initial_sync_summarizes_failing_pairs(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    upstream = MemoryRepository()
    first = upstream.commit({**edition(1), **BROKEN})
    IndexHarness(upstream, tmp_path / "cache").refresh().refresh()
    (summary,) = (vars(record) for record in caplog.records if record.levelno == logging.WARNING)
    assert (summary["commit"], summary["agents"], summary["behind"]) == (first, 3, 1)
    assert summary["agent_template"] == "incident-researcher"
