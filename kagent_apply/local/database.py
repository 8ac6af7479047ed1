"""What the Control service answers where it gives no reply: a gRPC status, by the name of its code.

What the Control service keeps, as it is looked at.

Changes of many callers within one transaction, written with as few statements as there can be.

What the Control service keeps: resources in one SQLite file, in transactions that share commits.
"""

from __future__ import annotations

import contextlib
import sqlite3
import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, Literal, TypeVar, cast

from kagent_apply.store.batching import Batcher
from kagent_apply.substrate.transport import StatusError

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence
    from pathlib import Path

    from kagent_apply.store.batching import BatchItem


Code = Literal[
    "ABORTED",
    "ALREADY_EXISTS",
    "DEADLINE_EXCEEDED",
    "FAILED_PRECONDITION",
    "INTERNAL",
    "INVALID_ARGUMENT",
    "NOT_FOUND",
    "UNAVAILABLE",
    "UNIMPLEMENTED",
]

Kind = Literal["atespace", "template", "actor", "policy"]


Query = Callable[[str, "tuple[object, ...]"], list[Any]]
"""The first column of what a statement finds."""

_DELETE: Final = "DELETE FROM resource WHERE kind = ? AND atespace = ? AND name = ?"

_MAX_BATCH_SIZE: Final = 1024
"""Changes that one commit takes at most."""

_MAX_CACHED_RESOURCES: Final = 4096
"""Resources that are in memory as well: there may be more actors, few of which are asked for at once."""

SCHEMA_VERSION: Final = 1
"""The version of the tables, as the file says it."""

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
    """A status other than OK; `text` is one sentence, fit for any caller."""

    def __init__(self, code: Code, text: str) -> None:
        super().__init__(code, text)


@dataclass(frozen=True, slots=True)
class Key:
    """What a resource is found by; `atespace` is empty for atespaces themselves."""

    kind: Kind
    atespace: str
    name: str


class View:
    """The resources as they are committed, each the bytes of its message; some are known without asking."""

    def __init__(self, query: Query, cache: Mapping[Key, bytes]) -> None:
        self._query = query
        self._cache = cache

    def get(self, key: Key) -> bytes | None:
        """One resource; None where there is none."""
        if (body := self._cache.get(key)) is not None:
            return body
        found = self._query(
            "SELECT body FROM resource WHERE kind = ? AND atespace = ? AND name = ?",
            (key.kind, key.atespace, key.name),
        )
        return found[0] if found else None

    def page(self, kind: Kind, atespace: str, after: tuple[str, str], limit: int) -> Sequence[bytes]:
        """The next of a kind behind `after`, by atespace and name; of every atespace where that is empty."""
        where, values = ("AND atespace = ?", (atespace,)) if atespace else ("", ())
        return self._query(
            f"SELECT body FROM resource WHERE kind = ? {where} AND (atespace, name) > (?, ?)"  # noqa: S608
            " ORDER BY atespace, name LIMIT ?",
            (kind, *values, *after, limit),
        )

    def any_in(self, kind: Kind, atespace: str) -> bool:
        """Whether an atespace has something of a kind."""
        return bool(self.page(kind, atespace, ("", ""), 1))

    def any_referring(self, kind: Kind, atespace: str, name: str) -> bool:
        """Whether something of a kind refers to `name`."""
        found = self._query(
            "SELECT 1 FROM resource WHERE kind = ? AND atespace = ? AND refers = ? AND refers <> '' LIMIT 1",
            (kind, atespace, name),
        )
        return bool(found)


@dataclass(frozen=True, slots=True)
class Row:
    """A resource, and the name of what it refers to in its atespace."""

    body: bytes
    refers: str


Writes = dict[Key, "Row | None"]
"""What became of resources; None where one is gone."""


class Change(View):
    """What one caller looks at and changes; that holds where nothing raised.

    What is looked at is as it was before, with what others of the batch changed.
    """

    def __init__(self, batch: Batch) -> None:
        super().__init__(batch.query, batch.cache)
        self._batch = batch
        self.writes: Writes = {}
        self.emptied: list[tuple[Kind, str]] = []

    def get(self, key: Key) -> bytes | None:
        """One resource; None where there is none."""
        return self._batch.found[key] if key in self._batch.found else super().get(key)

    def page(self, kind: Kind, atespace: str, after: tuple[str, str], limit: int) -> Sequence[bytes]:
        """As a view has it, once everything is written."""
        self._batch.flush()
        return super().page(kind, atespace, after, limit)

    def any_referring(self, kind: Kind, atespace: str, name: str) -> bool:
        """As a view has it, once everything is written."""
        self._batch.flush()
        return super().any_referring(kind, atespace, name)

    def put(self, key: Key, body: bytes, refers: str = "") -> None:
        """Keep a resource in the place of what is there; `refers` names one of its atespace."""
        self.writes[key] = Row(body, refers)

    def drop(self, key: Key) -> None:
        """Forget a resource."""
        self.writes[key] = None

    def drop_in(self, kind: Kind, atespace: str) -> None:
        """Forget everything of a kind in an atespace, but for what this change puts there."""
        self.emptied.append((kind, atespace))


class Batch:
    """What the changes of one transaction did so far.

    `found` is what became of each resource, or what was there before; `known` is the same of many others.
    """

    def __init__(self, connection: sqlite3.Connection, cache: Mapping[Key, bytes]) -> None:
        self.cache = cache
        self.found: dict[Key, bytes | None] = {}
        self.writes: Writes = {}
        self._connection = connection
        self._unwritten: Writes = {}

    def prefetch(self, keys: Iterable[Key]) -> None:
        """Find resources that changes will ask for, all of them at once."""
        wanted = [key for key in keys if key not in self.cache]
        if wanted:
            self.found.update(dict.fromkeys(wanted))
            for *name, body in self._connection.execute(_prefetch_statement(len(wanted)), _values(wanted)):
                self.found[Key(*name)] = body

    def query(self, statement: str, values: tuple[object, ...]) -> list[Any]:
        """The first column of what a statement finds."""
        return [row[0] for row in self._connection.execute(statement, values)]

    def apply(self, change: Change) -> None:
        """Have those that come next see a change."""
        if not self._connection.in_transaction:  # nothing may be written outside of it
            raise sqlite3.OperationalError("the transaction is over")
        for kind, atespace in change.emptied:
            self._empty(kind, atespace)
        self.writes.update(change.writes)
        self._unwritten.update(change.writes)
        self.found.update({key: row.body if row else None for key, row in change.writes.items()})

    def flush(self) -> None:
        """Write what is not in the tables yet."""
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

    def _empty(self, kind: Kind, atespace: str) -> None:
        """Nothing is known any more but what the tables have."""
        self.flush()
        statement = "DELETE FROM resource WHERE kind = ? AND atespace = ?"
        self._connection.execute(statement, (kind, atespace))
        deleted = [key for key in {*self.cache, *self.found} if (key.kind, key.atespace) == (kind, atespace)]
        self.writes.update(dict.fromkeys(deleted))
        self.found.update(dict.fromkeys(deleted))


def _prefetch_statement(count: int) -> str:
    """A join, since SQLite reads the whole table for rows that are IN others."""
    wanted = f"WITH wanted (kind, atespace, name) AS (VALUES {_placeholders(3, count)})"
    found = "SELECT kind, atespace, name, body FROM wanted CROSS JOIN resource USING (kind, atespace, name)"
    return f"{wanted} {found}"


def _placeholders(columns: int, count: int) -> str:
    return ", ".join([f"({', '.join('?' * columns)})"] * count)


def _values(keys: Iterable[Key]) -> list[str]:
    return [value for key in keys for value in (key.kind, key.atespace, key.name)]


@dataclass(frozen=True, slots=True)
class _Work:
    """What one caller does in a transaction, and the resources that it will ask for."""

    action: Callable[[Change], Any]
    prefetch: tuple[Key, ...]


class ResourceDatabase:
    """The file, open; every method may be called from several threads at once."""

    def __init__(self, path: Path) -> None:
        """Open the file, or begin it; raises ControlError where another version wrote it."""
        with _as_unavailable():
            self._write = _connect(path)
            _ensure_schema(self._write)
            self._read = _connect(path)
        self._cache: dict[Key, bytes] = {}
        self._batcher: Batcher[_Work] = Batcher(self._commit, _MAX_BATCH_SIZE)
        self._writing = threading.Lock()
        self._reading = threading.Lock()

    def read(self, action: Callable[[View], Result]) -> Result:
        """What `look` finds in what was committed last, which is in memory where it was written lately."""
        with _as_unavailable():
            return action(View(self._query, self._cache))

    def change(self, action: Callable[[Change], Result], *prefetch: Key) -> Result:
        """What `do` gives, once all that it changed is on disk; nothing of it is where it raised.

        What it `asks_for` is found together with what others ask for.
        """
        return cast("Result", self._batcher.run(_Work(action, prefetch)))

    def close(self) -> None:
        """Let go of the file."""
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
        """Know what is committed, before anybody is told that it is."""
        if len(self._cache) > _MAX_CACHED_RESOURCES:
            self._cache.clear()
        for key, row in batch.writes.items():
            if row is None:
                self._cache.pop(key, None)
            else:
                self._cache[key] = row.body


def _run_item(item: BatchItem[_Work], batch: Batch) -> None:
    """Have a change be one of the batch where it did not raise; an error of SQLite's is everybody's."""
    change = Change(batch)
    try:
        item.result = item.work.action(change)
    except sqlite3.Error:
        raise
    except Exception as error:  # whatever it is, it is its caller's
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
        raise ControlError("FAILED_PRECONDITION", "another version wrote the state of the embedded Control")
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
        raise ControlError("UNAVAILABLE", "the state of the embedded Control cannot be used") from error
