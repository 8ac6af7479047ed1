"""Store the local backend's atespaces, ActorTemplates, actors, tags and egress policies in SQLite.

Concurrent writes share one commit, and recently written resources are cached in memory.
"""

from __future__ import annotations

import contextlib
import sqlite3
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, Literal, TypeVar, cast

from kagent_apply.store.database import Batcher, BatchItem
from kagent_apply.substrate.transport import StatusError

Code = Literal[
    "ABORTED",
    "ALREADY_EXISTS",
    "DATA_LOSS",
    "DEADLINE_EXCEEDED",
    "FAILED_PRECONDITION",
    "INTERNAL",
    "INVALID_ARGUMENT",
    "NOT_FOUND",
    "RESOURCE_EXHAUSTED",
    "UNAVAILABLE",
    "UNIMPLEMENTED",
]

Kind = Literal["atespace", "template", "actor", "policy", "tag"]


Query = Callable[[str, "tuple[object, ...]"], list[Any]]
"""Runs a statement and returns the first column of each row."""

_DELETE: Final = "DELETE FROM resource WHERE kind = ? AND atespace = ? AND name = ?"

_MAX_BATCH_SIZE: Final = 1024
"""Maximum number of changes per commit."""

_MAX_CACHED_RESOURCES: Final = 4096
"""The cache is cleared when it exceeds this size."""

SCHEMA_VERSION: Final = 2
"""Stored in SQLite's `user_version`."""

_SCHEMA: Final = """
CREATE TABLE IF NOT EXISTS resource (
  kind TEXT NOT NULL,
  atespace TEXT NOT NULL,
  name TEXT NOT NULL,
  refers TEXT NOT NULL DEFAULT '',
  body BLOB NOT NULL,
  PRIMARY KEY (kind, atespace, name)
) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS reference ON resource (kind, atespace, refers) WHERE refers <> '';
"""

Result = TypeVar("Result")


class ControlError(StatusError):
    """An error status from the local backend. Its text is safe to show to clients."""

    def __init__(self, code: Code, text: str) -> None:
        super().__init__(code, text)


@dataclass(frozen=True, slots=True)
class Key:
    """The primary key of a resource. `atespace` is empty if the resource is itself an atespace."""

    kind: Kind
    atespace: str
    name: str


class View:
    """Read access to the resources in the local backend's database, as serialized protobuf messages."""

    def __init__(self, query: Query, cache: Mapping[Key, bytes]) -> None:
        self._query = query
        self._cache = cache

    def get(self, key: Key) -> bytes | None:
        """Return a resource, or None if it does not exist."""
        if (body := self._cache.get(key)) is not None:
            return body
        found = self._query(
            "SELECT body FROM resource WHERE kind = ? AND atespace = ? AND name = ?",
            (key.kind, key.atespace, key.name),
        )
        return found[0] if found else None

    def page(self, kind: Kind, atespace: str, after: tuple[str, str], limit: int) -> Sequence[bytes]:
        """Return the resources that sort after `after`. An empty `atespace` selects all atespaces."""
        where, values = ("AND atespace = ?", (atespace,)) if atespace else ("", ())
        return self._query(
            f"SELECT body FROM resource WHERE kind = ? {where} AND (atespace, name) > (?, ?)"  # noqa: S608
            " ORDER BY atespace, name LIMIT ?",
            (kind, *values, *after, limit),
        )

    def any_referring(self, kind: Kind, atespace: str, name: str) -> bool:
        """Return whether a resource of this kind depends on `name`, as an actor does on its template."""
        found = self._query(
            "SELECT 1 FROM resource WHERE kind = ? AND atespace = ? AND refers = ? AND refers <> '' LIMIT 1",
            (kind, atespace, name),
        )
        return bool(found)


@dataclass(frozen=True, slots=True)
class Row:
    """A serialized resource and, for an actor, the name of its template."""

    body: bytes
    refers: str


Writes = dict[Key, "Row | None"]
"""Pending writes by key. None represents a deletion."""


class Change(View):
    """One caller's pending database writes, which are discarded if the caller raises an exception.

    Several callers run one after another in a shared transaction. A caller's writes are applied only when
    it returns, so its reads see earlier callers' writes but not its own.
    """

    def __init__(self, batch: Batch) -> None:
        super().__init__(batch.query, batch.cache)
        self._batch = batch
        self.writes: Writes = {}

    def get(self, key: Key) -> bytes | None:
        """Return a resource, or None if it does not exist."""
        return self._batch.found[key] if key in self._batch.found else super().get(key)

    def page(self, kind: Kind, atespace: str, after: tuple[str, str], limit: int) -> Sequence[bytes]:
        """Return a page of resources, including uncommitted ones from earlier in the transaction."""
        self._batch.flush()
        return super().page(kind, atespace, after, limit)

    def any_referring(self, kind: Kind, atespace: str, name: str) -> bool:
        """Return whether a resource of this kind depends on `name`, as an actor does on its template.

        Uncommitted resources from earlier in the transaction count too.
        """
        self._batch.flush()
        return super().any_referring(kind, atespace, name)

    def put(self, key: Key, body: bytes, refers: str = "") -> None:
        """Insert or replace a resource. `refers` names a resource that it depends on."""
        self.writes[key] = Row(body, refers)

    def drop(self, key: Key) -> None:
        """Delete a resource."""
        self.writes[key] = None


class Batch:
    """Collects several callers' writes in one transaction, so that they need few SQL statements.

    Reads look first in `found`, which holds the resources that this transaction has prefetched or written,
    and then in `cache`, which holds committed ones.
    """

    def __init__(self, connection: sqlite3.Connection, cache: Mapping[Key, bytes]) -> None:
        self.cache = cache
        self.found: dict[Key, bytes | None] = {}
        self.writes: Writes = {}
        self._connection = connection
        self._unwritten: Writes = {}

    def prefetch(self, keys: Iterable[Key]) -> None:
        """Load uncached resources with one query."""
        wanted = [key for key in keys if key not in self.cache]
        if wanted:
            self.found.update(dict.fromkeys(wanted))
            for *name, body in self._connection.execute(_prefetch_statement(len(wanted)), _values(wanted)):
                self.found[Key(*name)] = body

    def query(self, statement: str, values: tuple[object, ...]) -> list[Any]:
        """Run a statement and return the first column of each row."""
        return [row[0] for row in self._connection.execute(statement, values)]

    def apply(self, change: Change) -> None:
        """Add one caller's writes to the shared transaction, so that later callers can read them."""
        if not self._connection.in_transaction:  # SQLite rolls back automatically after some errors.
            raise sqlite3.OperationalError("the transaction has already ended")
        self.writes.update(change.writes)
        self._unwritten.update(change.writes)
        self.found.update({key: row.body if row else None for key, row in change.writes.items()})

    def flush(self) -> None:
        """Write the buffered changes to the database."""
        deletes = [_values([key]) for key, row in self._unwritten.items() if row is None]
        self._connection.executemany(_DELETE, deletes)
        if upserts := {key: row for key, row in self._unwritten.items() if row is not None}:
            values = [
                value
                for key, row in upserts.items()
                for value in (key.kind, key.atespace, key.name, row.refers, row.body)
            ]
            into = "INSERT OR REPLACE INTO resource (kind, atespace, name, refers, body)"
            self._connection.execute(f"{into} VALUES {_placeholders(5, len(upserts))}", values)
        self._unwritten.clear()


def _prefetch_statement(count: int) -> str:
    """Build a query that loads `count` resources by primary key.

    It uses a join, because SQLite scans the whole table for a multi-column IN.
    """
    wanted = f"WITH wanted (kind, atespace, name) AS (VALUES {_placeholders(3, count)})"
    found = "SELECT kind, atespace, name, body FROM wanted CROSS JOIN resource USING (kind, atespace, name)"
    return f"{wanted} {found}"


def _placeholders(columns: int, count: int) -> str:
    return ", ".join([f"({', '.join('?' * columns)})"] * count)


def _values(keys: Iterable[Key]) -> list[str]:
    return [value for key in keys for value in (key.kind, key.atespace, key.name)]


@dataclass(frozen=True, slots=True)
class _Work:
    """A function that modifies the database, and the keys of the resources to preload for it."""

    action: Callable[[Change], Any]
    prefetch: tuple[Key, ...]


class ResourceDatabase:
    """Thread-safe access to the local backend's SQLite file."""

    def __init__(self, path: Path) -> None:
        """Open or create the file. Raise ControlError if its schema version is unsupported."""
        with _as_unavailable():
            self._write = _connect(path)
            _ensure_schema(self._write)
            self._read = _connect(path)
        self._cache: dict[Key, bytes] = {}
        self._batcher: Batcher[_Work] = Batcher(self._commit, _MAX_BATCH_SIZE)
        self._writing = threading.Lock()
        self._reading = threading.Lock()

    def read(self, action: Callable[[View], Result]) -> Result:
        """Call `action` with a read-only view of the database, and return its result."""
        with _as_unavailable():
            return action(View(self._query, self._cache))

    def change(self, action: Callable[[Change], Result], *prefetch: Key) -> Result:
        """Call `action` to modify the database atomically, and return its result after the commit.

        `prefetch` names resources that `action` will read. To save queries, they are loaded together with
        those that concurrent callers need.
        """
        return cast("Result", self._batcher.run(_Work(action, prefetch)))

    def close(self) -> None:
        """Close the connections."""
        with self._writing, self._reading:
            self._write.close()
            self._read.close()

    def _query(self, statement: str, values: tuple[object, ...]) -> list[Any]:
        with self._reading:
            return [row[0] for row in self._read.execute(statement, values)]

    def _commit(self, items: Sequence[BatchItem[_Work]]) -> None:
        batch = Batch(self._write, self._cache)
        try:
            with self._writing, _as_unavailable(), _transaction(self._write):
                batch.prefetch(key for item in items for key in item.work.prefetch)
                for item in items:
                    _run_item(item, batch)
                batch.flush()
        except ControlError as error:
            for item in items:
                item.error = error
        else:
            self._update_cache(batch)

    def _update_cache(self, batch: Batch) -> None:
        """Copy a committed transaction's writes to the read cache.

        Call this before the writing threads continue, or they could read outdated values from the cache.
        """
        if len(self._cache) > _MAX_CACHED_RESOURCES:
            self._cache.clear()
        for key, row in batch.writes.items():
            if row is None:
                self._cache.pop(key, None)
            else:
                self._cache[key] = row.body


def _run_item(item: BatchItem[_Work], batch: Batch) -> None:
    """Run one caller's database update inside the transaction that it shares with other callers.

    A SQLite error aborts the transaction for all of them. Any other error goes only to this caller.
    """
    change = Change(batch)
    try:
        item.result = item.work.action(change)
    except sqlite3.Error:
        raise
    except Exception as error:  # Re-raised in the caller's thread.
        item.error = error
    else:
        batch.apply(change)


def _connect(path: Path) -> sqlite3.Connection:
    connection = sqlite3.connect(path, isolation_level=None, check_same_thread=False, timeout=10)
    connection.execute("PRAGMA journal_mode = WAL")
    connection.execute("PRAGMA synchronous = FULL")
    connection.execute("PRAGMA wal_autocheckpoint = 4000")
    return connection


def _ensure_schema(connection: sqlite3.Connection) -> None:
    (found,) = connection.execute("PRAGMA user_version").fetchone()
    if found not in (0, SCHEMA_VERSION):
        raise ControlError("FAILED_PRECONDITION", "the local backend's database has an unsupported version")
    connection.executescript(_SCHEMA)
    connection.execute(f"PRAGMA user_version = {SCHEMA_VERSION}")


@contextlib.contextmanager
def _transaction(connection: sqlite3.Connection) -> Iterator[None]:
    connection.execute("BEGIN IMMEDIATE")
    try:
        yield
        connection.execute("COMMIT")
    finally:
        if connection.in_transaction:
            connection.execute("ROLLBACK")


@contextlib.contextmanager
def _as_unavailable() -> Iterator[None]:
    try:
        yield
    except sqlite3.Error as error:
        raise ControlError("UNAVAILABLE", "the local backend's database is unavailable") from error
