"""Test that the cache of kustomize and Helm builds never returns wrong content."""

from __future__ import annotations

import sqlite3
import stat
from collections.abc import Callable
from pathlib import Path

import pytest

from kagent_render.pipeline.inputs.cache import open_build_cache
from tests.running import run

_DATABASE = "kagent-render/memo.sqlite"


@pytest.fixture
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Point `XDG_CACHE_HOME` at a directory that does not exist yet."""
    directory = tmp_path / "cache"
    monkeypatch.setenv("XDG_CACHE_HOME", str(directory))
    return directory


ENTRIES = {f"build-{number}": f"kind: Agent # {number}\n".encode() * 200 for number in range(10)}


def fill() -> None:
    with open_build_cache(enabled=True) as builds:
        for key, content in ENTRIES.items():
            builds.put(key, content)


def read_hits() -> dict[str, bytes]:
    with open_build_cache(enabled=True) as builds:
        return {key: content for key in ENTRIES if (content := builds.get(key)) is not None}


def _damage(change: Callable[[bytes], bytes]) -> Callable[[Path], object]:
    return lambda database: database.write_bytes(change(database.read_bytes()))


def _sql(*statements: str) -> Callable[[Path], None]:
    def execute(database: Path) -> None:
        with sqlite3.connect(database) as connection:
            for statement in statements:
                connection.execute(statement)
        connection.close()

    return execute


def _shuffle(database: Path) -> None:
    """Move each value to a different key."""
    with sqlite3.connect(database) as connection:
        rows = connection.execute("SELECT key, content FROM memo ORDER BY key").fetchall()
        moved = [(content, key) for (key, _), (_, content) in zip(rows, rows[1:] + rows[:1], strict=True)]
        connection.executemany("UPDATE memo SET content = ? WHERE key = ?", moved)
    connection.close()


def _replace_by_directory(database: Path) -> None:
    database.unlink()
    database.mkdir()


def _replace_by_link(database: Path) -> None:
    database.unlink()
    database.symlink_to("/nowhere/at/all")


DAMAGES: dict[str, Callable[[Path], object]] = {
    "empty": _damage(lambda _: b""),
    "truncated": _damage(lambda data: data[: len(data) // 2]),
    "not a database": _damage(lambda _: b"not a database" * 1000),
    "a flipped byte in every page": _damage(
        lambda data: b"".join(
            data[at : at + 2000] + bytes([data[at + 2000] ^ 1]) + data[at + 2001 : at + 4096]
            for at in range(0, len(data), 4096)
        )
    ),
    "another table": _sql("DROP TABLE memo", "CREATE TABLE memo (a, b)"),
    "text in place of bytes": _sql("UPDATE memo SET content = 'text'"),
    "bytes that are too short": _sql("UPDATE memo SET content = x'00'"),
    "other content": _sql("UPDATE memo SET content = content || x'00'"),
    "content of another key": _shuffle,
    "a directory": _replace_by_directory,
    "removed": lambda database: database.unlink(),
    "dangling symlink": _replace_by_link,
    "writable for others": lambda database: database.parent.chmod(0o777),
}


@pytest.mark.parametrize("damage", DAMAGES.values(), ids=DAMAGES)
def test_corrupt_entry_is_a_miss(damage: Callable[[Path], object], cache: Path) -> None:
    fill()
    assert read_hits() == ENTRIES
    damage(cache / _DATABASE)
    assert read_hits().items() < ENTRIES.items()


@pytest.mark.parametrize("damage", ["empty", "not a database"])
def test_invalid_database_is_recreated(damage: str, cache: Path) -> None:
    fill()
    DAMAGES[damage](cache / _DATABASE)
    assert read_hits() == {}
    fill()
    assert read_hits() == ENTRIES


def test_oversized_database_is_cleared(cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fill()
    monkeypatch.setattr("kagent_render.pipeline.inputs.cache._MAX_DATABASE_BYTES", 1)
    assert read_hits() == {}


def test_works_if_cache_directory_cannot_be_created(team: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", "/proc/nowhere")
    assert run("check", cwd=team).status == 0


def test_cache_directory_is_private(cache: Path) -> None:
    fill()
    assert stat.S_IMODE((cache / _DATABASE).parent.stat().st_mode) == 0o700


def test_no_cache_does_not_create_directory(team: Path, cache: Path) -> None:
    run("check", "--no-cache", cwd=team)
    assert not cache.exists()


def test_two_runs_can_write_at_once(cache: Path) -> None:
    with open_build_cache(enabled=True) as builds:
        assert builds.get("build-0") is None
        fill()
        builds.put("build-0", b"later")
    assert read_hits() == ENTRIES | {"build-0": b"later"}
