"""Cache the output of kustomize and Helm, in one SQLite file for each user.

The pre-commit hook runs for every commit, and should not repeat a build whose inputs have not changed. The
cache only saves time, so a database that is locked, corrupt or unwritable counts as empty instead of failing
the command. Cached builds end up in locks, so we refuse a directory that another user can write to.
"""

from __future__ import annotations

import hashlib
import os
import sqlite3
import stat
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from platformdirs.unix import Unix

ARTIFACT_CACHE_DIRECTORY = "artifacts"
"""The subdirectory of the cache directory that contains downloaded artifacts."""

_DATABASE_FILE = "memo.sqlite"
_MAX_DATABASE_BYTES = 512 * 1024 * 1024
"""A database that grows beyond this size is deleted and recreated."""

_BUSY_TIMEOUT_SECONDS = 2.0
_CHECKSUM_BYTES = 32
_SCHEMA = "CREATE TABLE IF NOT EXISTS memo (key TEXT PRIMARY KEY, content BLOB NOT NULL)"


def cache_directory() -> Path:
    """Return the path of the cache directory, following the XDG Base Directory Specification.

    Raises:
        RuntimeError: The home directory is unknown or not an absolute path.
    """
    directory = Unix("kagent-render").user_cache_path  # macOS uses the same directory as Linux.
    if not directory.is_absolute():
        raise RuntimeError("the cache directory is a relative path")
    return directory


def ensure_cache_directory() -> Path | None:
    """Create the cache directory if needed. Return None if that fails or other users can write to it."""
    try:
        directory = cache_directory()
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        info = directory.lstat()  # A symbolic link does not count as a directory.
    except (OSError, RuntimeError):
        return None
    is_private = info.st_uid == os.geteuid() and not info.st_mode & (stat.S_IWGRP | stat.S_IWOTH)
    return directory if is_private and stat.S_ISDIR(info.st_mode) else None


@contextmanager
def open_build_cache(*, enabled: bool) -> Iterator[SqliteCache]:
    """Open the cache on disk. If it is disabled or cannot be opened, entries stay in memory."""
    connection = None
    if enabled and (directory := ensure_cache_directory()):
        try:
            connection = _connect(directory)
        except (sqlite3.OperationalError, OSError):
            pass  # the database is locked or read-only, or the disk is full
        except sqlite3.DatabaseError:  # the file is corrupt
            remove_build_cache(directory)
    with closing(SqliteCache(connection)) as cache:
        yield cache


class SqliteCache:
    """A key-value cache in SQLite, or only in memory without a connection. A database error is a miss."""

    def __init__(self, connection: sqlite3.Connection | None) -> None:
        self._connection = connection
        self._new: dict[str, bytes] = {}

    def get(self, key: str) -> bytes | None:
        """Return an entry, or None if it does not exist or has a wrong checksum."""
        if key in self._new or self._connection is None:
            return self._new.get(key)
        try:
            row = self._connection.execute("SELECT content FROM memo WHERE key = ?", (key,)).fetchone()
        except sqlite3.Error:
            return None
        if row is None or not isinstance(row[0], bytes):
            return None
        checksum, content = row[0][:_CHECKSUM_BYTES], row[0][_CHECKSUM_BYTES:]
        return content if checksum == _checksum(key, content) else None

    def put(self, key: str, content: bytes) -> None:
        """Queue an entry to be written when the cache is closed."""
        self._new[key] = content

    def close(self) -> None:
        """Write the queued entries in one transaction and close the database."""
        if self._connection is None:
            return
        rows = ((key, _checksum(key, content) + content) for key, content in self._new.items())
        with suppress(sqlite3.Error):
            # End the read transaction. SQLite rejects writes in it once another process has written.
            self._connection.rollback()
            if self._new:
                with self._connection:
                    self._connection.executemany("INSERT OR REPLACE INTO memo VALUES (?, ?)", rows)
            self._connection.close()


def _checksum(key: str, content: bytes) -> bytes:
    return hashlib.sha256(key.encode() + content).digest()


def _connect(directory: Path) -> sqlite3.Connection:
    path = directory / _DATABASE_FILE
    if path.exists() and path.stat().st_size > _MAX_DATABASE_BYTES:
        remove_build_cache(directory)
    connection = sqlite3.connect(path, timeout=_BUSY_TIMEOUT_SECONDS)
    connection.execute("PRAGMA journal_mode = WAL")
    # We need not wait for the disk. If a crash damages an entry, its checksum turns it into a miss.
    connection.execute("PRAGMA synchronous = OFF")
    connection.execute(_SCHEMA)
    # One read transaction avoids locking the file for every lookup. In WAL mode, it does not block writers.
    connection.execute("BEGIN")
    return connection


def remove_build_cache(directory: Path) -> None:
    """Delete the database and its journal files."""
    for suffix in ("", "-wal", "-shm"):
        with suppress(OSError):
            (directory / f"{_DATABASE_FILE}{suffix}").unlink()
