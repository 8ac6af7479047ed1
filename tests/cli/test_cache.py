"""Test `cache info` and `cache prune`."""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from pathlib import Path

import pytest

from kagent_render.artifacts.cache import DiskCache
from kagent_render.pipeline.cache import ensure_cache_directory
from tests.artifacts.cache.caches import (
    OTHER,
    OTHER_PACKAGE,
    PACKAGE,
    SETTINGS,
    SOURCE,
    age,
    content_of,
    entry_of,
    snapshot,
)
from tests.running import Run, run

_DAY = 24 * 60 * 60
_LEFTOVER = ".partial-0123456789abcdef"


@pytest.fixture
def base(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Point `XDG_CACHE_HOME` at an empty directory."""
    directory = tmp_path / "cache"
    directory.mkdir()
    monkeypatch.setenv("XDG_CACHE_HOME", str(directory))
    return directory


@pytest.fixture
def artifacts(base: Path) -> Path:
    """Return the directory of a cache that contains two artifacts."""
    ensure_cache_directory()
    cache = DiskCache(base / "kagent-render" / "artifacts")
    cache.put(SOURCE, SETTINGS, PACKAGE)
    cache.put(OTHER, SETTINGS, OTHER_PACKAGE)
    return base / "kagent-render" / "artifacts"


def cache(*args: str) -> Run:
    return run("cache", *args, cwd=Path.cwd())


def files(directory: Path) -> set[str]:
    return {path.relative_to(directory).as_posix() for path in directory.rglob("*") if not path.is_dir()}


def total_size(directory: Path) -> int:
    return sum(path.lstat().st_size for path in directory.rglob("*") if not path.is_dir())


def test_missing_cache_is_reported_as_empty_and_not_created(base: Path) -> None:
    assert cache("info", "-o", "json").json == {
        "folder": str(base / "kagent-render"),
        "artifacts": 0,
        "bytes": 0,
        "oldestUse": None,
        "newestUse": None,
        "memoBytes": 0,
    }
    for arguments in (["prune"], ["prune", "--all"], ["prune", "--all", "--dry-run"]):
        assert cache(*arguments) == Run(0, "", "nothing to remove\n")
    assert list(base.iterdir()) == []


def test_info_reports_count_size_and_last_use(artifacts: Path) -> None:
    os.utime(entry_of(artifacts), (0, 0))
    os.utime(entry_of(artifacts, OTHER), (_DAY, _DAY))
    (artifacts.parent / "memo.sqlite").write_bytes(b"a" * 2048)
    assert cache("info", "-o", "json").json == {
        "folder": str(artifacts.parent),
        "artifacts": 2,
        "bytes": total_size(artifacts),
        "oldestUse": "1970-01-01T00:00:00Z",
        "newestUse": "1970-01-02T00:00:00Z",
        "memoBytes": 2048,
    }
    kib = f"{total_size(artifacts) / 1024:.1f}"
    assert cache("info").out.splitlines() == [
        f"directory     {artifacts.parent}",
        f"artifacts     2, {kib} KiB",
        "last used     1970-01-01T00:00:00Z to 1970-01-02T00:00:00Z",
        "render cache  2.0 KiB",
    ]


def test_info_includes_leftovers_in_size_only(artifacts: Path) -> None:
    (artifacts / "sources" / _LEFTOVER).write_bytes(b"a" * 1000)
    (artifacts / "contents" / _LEFTOVER).write_bytes(b"a" * 1000)
    document = cache("info", "-o", "json").json
    assert (document["artifacts"], document["bytes"]) == (2, total_size(artifacts))


@pytest.mark.parametrize(
    ("arguments", "days", "removed"),
    [
        ([], 29, False),
        ([], 31, True),
        (["--older-than", "7"], 6, False),
        (["--older-than", "7"], 8, True),
        (["--older-than", "0"], 0, True),
    ],
)
def test_prune_removes_artifacts_by_age(
    artifacts: Path, arguments: list[str], days: int, removed: bool
) -> None:
    if arguments[-1:] == ["0"]:
        age(entry_of(artifacts, OTHER), -_DAY)
    size = sum(path.stat().st_size for path in (entry_of(artifacts), content_of(artifacts)))
    age(entry_of(artifacts), days * _DAY)
    others = {f"sources/{entry_of(artifacts, OTHER).name}", f"contents/{content_of(artifacts, OTHER).name}"}
    result = cache("prune", *arguments)
    assert result.status == 0
    if removed:
        assert files(artifacts) == others
        assert result.out == "removed `s3://agent-content/plugins/a.zip` version `3HL4kq`, path `a`\n"
        assert result.err == f"removed 1 artifact: {size} bytes\n"
    else:
        assert len(files(artifacts)) == 4
        assert (result.out, result.err) == ("", "nothing to remove\n")


def test_reading_artifact_resets_its_age(artifacts: Path) -> None:
    age(entry_of(artifacts), 40 * _DAY)
    assert DiskCache(artifacts).get(SOURCE, SETTINGS)
    assert cache("prune").err == "nothing to remove\n"


def test_dry_run_reports_without_removing(artifacts: Path) -> None:
    (artifacts.parent / "memo.sqlite").write_bytes(b"a" * 2048)
    before = snapshot(artifacts.parent)
    planned = cache("prune", "--all", "--dry-run")
    assert snapshot(artifacts.parent) == before
    result = cache("prune", "--all")
    assert planned.out == result.out.replace("removed", "would remove")
    assert planned.err == result.err.replace("removed", "would remove")
    assert re.fullmatch(r"removed 2 artifacts, the render cache: [\d.]+ KiB\n", result.err)


def test_prune_all_empties_cache(artifacts: Path) -> None:
    for directory in ("sources", "contents"):
        (artifacts / directory / _LEFTOVER).write_bytes(b"a")
    (artifacts / "contents" / ("0" * 64)).write_bytes(b"a")
    for name in ("memo.sqlite", "memo.sqlite-wal", "memo.sqlite-shm"):
        (artifacts.parent / name).write_bytes(b"a")
    result = cache("prune", "--all")
    assert "removed 2 artifacts, 3 leftover files, the render cache: " in result.err
    assert files(artifacts.parent) == set()


def leave_partial_entry(artifacts: Path) -> Path:
    return artifacts / "sources" / _LEFTOVER


def leave_partial_content(artifacts: Path) -> Path:
    return artifacts / "contents" / _LEFTOVER


def leave_orphaned_content(artifacts: Path) -> Path:
    return artifacts / "contents" / ("0" * 64)


@pytest.mark.parametrize(
    "leave",
    [leave_partial_entry, leave_partial_content, leave_orphaned_content],
    ids=lambda leave: leave.__name__,
)
def test_prune_removes_leftovers_after_one_hour(artifacts: Path, leave: Callable[[Path], Path]) -> None:
    leftover = leave(artifacts)
    leftover.write_bytes(b"a" * 10)
    age(leftover, 3000)
    assert cache("prune", "--older-than", "1").err == "nothing to remove\n"
    age(leftover, 1000)
    assert cache("prune", "--older-than", "1").err == "removed 1 leftover file: 10 bytes\n"
    assert len(files(artifacts)) == 4


def test_prune_removes_entry_with_missing_content(artifacts: Path) -> None:
    content_of(artifacts).unlink()
    assert "removed 1 artifact: " in cache("prune").err
    assert len(files(artifacts)) == 2


def test_unreadable_entry_is_pruned_by_age(artifacts: Path) -> None:
    entry = entry_of(artifacts)
    entry.write_bytes(b"damaged")
    cache("prune")
    assert entry.exists()
    age(entry, 31 * _DAY)
    assert cache("prune").out == f"removed the unreadable entry `sources/{entry.name}`\n"


def test_prune_skips_unknown_files_and_does_not_follow_symlinks(artifacts: Path) -> None:
    outside = artifacts.parent.parent / "outside"
    outside.mkdir()
    (outside / "file").write_bytes(b"kept")
    for directory in (artifacts / "sources", artifacts / "contents"):
        (directory / "notes").write_bytes(b"")
        (directory / ("a" * 63)).write_bytes(b"")
        (directory / ("A" * 64)).write_bytes(b"")
        (directory / ".partial-other").write_bytes(b"")
        (directory / ("b" * 64)).symlink_to(outside / "file")
        (directory / ("c" * 64)).symlink_to(outside)
        (directory / ("d" * 64)).mkdir()
        (directory / ("d" * 64) / ("e" * 64)).write_bytes(b"")
    (artifacts / ("f" * 64)).write_bytes(b"")
    before = snapshot(outside)
    assert cache("prune", "--all").status == 0
    assert snapshot(outside) == before
    kept = {"notes", "a" * 63, "A" * 64, ".partial-other", f"{'d' * 64}/{'e' * 64}"}
    assert files(artifacts) == {
        f"{directory}/{name}" for directory in ("sources", "contents") for name in kept
    } | {"f" * 64}


def make_group_writable(directory: Path) -> None:
    directory.chmod(0o770)


def make_artifacts_group_writable(directory: Path) -> None:
    (directory / "artifacts").chmod(0o770)


def make_contents_group_writable(directory: Path) -> None:
    (directory / "artifacts" / "contents").chmod(0o770)


def link(directory: Path) -> None:
    _link(directory)


def link_artifacts(directory: Path) -> None:
    _link(directory / "artifacts")


def link_sources(directory: Path) -> None:
    _link(directory / "artifacts" / "sources")


def _link(path: Path) -> None:
    moved = path.rename(path.with_name("moved"))
    path.symlink_to(moved)


@pytest.mark.parametrize(
    "change",
    [
        make_group_writable,
        make_artifacts_group_writable,
        make_contents_group_writable,
        link,
        link_artifacts,
        link_sources,
    ],
    ids=lambda change: change.__name__,
)
@pytest.mark.parametrize("command", ["info", "prune"])
def test_rejects_shared_or_symlinked_directory(
    artifacts: Path, command: str, change: Callable[[Path], None]
) -> None:
    directory = artifacts.parent
    change(directory)
    before = snapshot(directory.parent)
    result = cache(command, *(["--all"] if command == "prune" else []))
    assert result.status == 2
    assert result.err.startswith(f"error: cannot use the cache in `{directory}`: ")
    assert "\n  hint: " in result.err
    assert snapshot(directory.parent) == before


@pytest.mark.parametrize("command", ["info", "prune"])
def test_rejects_directory_owned_by_another_user(
    artifacts: Path, command: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    other = os.geteuid() + 1
    monkeypatch.setattr(os, "geteuid", lambda: other)
    result = cache(command)
    assert result.status == 2
    assert "not a private directory" in result.err
    assert len(files(artifacts)) == 4


def test_fails_without_home_directory(monkeypatch: pytest.MonkeyPatch) -> None:
    def fail() -> Path:
        raise RuntimeError

    monkeypatch.setenv("XDG_CACHE_HOME", "relative")
    monkeypatch.setattr(Path, "home", fail)
    result = cache("info")
    assert (result.status, result.err.splitlines()[0]) == (2, "error: cannot determine the home directory")


@pytest.mark.parametrize(
    "arguments",
    [
        ["prune", "--all", "--older-than", "3"],
        ["prune", "--older-than", "-1"],
        ["prune", "--older-than", "many"],
        ["info", "-o", "yaml"],
        ["clean"],
    ],
    ids=" ".join,
)
def test_rejects_invalid_arguments(base: Path, arguments: list[str]) -> None:
    assert cache(*arguments).status == 2
    assert list(base.iterdir()) == []
