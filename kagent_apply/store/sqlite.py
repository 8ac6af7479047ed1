"""A store in one SQLite file, of one process.

Many callers' changes in one commit: SQLite has one writer, and waiting for the disk is what takes long.
"""

from __future__ import annotations

import fcntl
import os
import sqlite3
import stat
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, TypeVar, cast

from sqlalchemy import URL, create_engine, event
from sqlalchemy.exc import SQLAlchemyError

from kagent_apply.store.batching import Batcher
from kagent_apply.store.database import convert_database_errors, to_store_error
from kagent_apply.store.interface import StoreOpenError
from kagent_apply.store.migrations import migrate
from kagent_apply.store.queries import release_all_leases

if TYPE_CHECKING:
    from sqlalchemy import Connection, Engine

    from kagent_apply.store.database import Work


T = TypeVar("T")

_READERS: Final = 16
"""Connections that stay open to read with; more threads than these wait for one."""

_PRAGMAS: Final = (
    "busy_timeout = 5000",
    "foreign_keys = ON",
    "journal_mode = WAL",
    "journal_size_limit = 16777216",
    "synchronous = FULL",
    "trusted_schema = OFF",
    "wal_autocheckpoint = 4000",
)
"""`synchronous = FULL` waits for the disk at each commit; a reader never waits for the writer in WAL.

A page that many commits change is copied out of the log once, when that has 16 MB.
"""

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sqlalchemy import Connection

    from kagent_apply.store.batching import BatchItem
    from kagent_apply.store.database import Work

    Turns = Sequence[BatchItem[Work[Any]]]

_MAX_BATCH_SIZE: Final = 128
"""So many changes go into one commit at most, so that the first of them does not wait for long."""


class GroupCommit:
    """Runs changes on the one connection that writes, in the order in which they came.

    All that wait are in one transaction. Where one of them raises, none was done, and each is done again in a
    transaction of its own: savepoints would cost every change two statements, and hardly any raises.
    Transactions are the driver's, and SQLAlchemy's connection knows nothing of them.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._batcher: Batcher[Work[Any]] = Batcher(self._commit, _MAX_BATCH_SIZE)

    @property
    def waiting(self) -> int:
        """How many changes wait for the commit after the one that is under way."""
        return self._batcher.waiting

    def run(self, work: Work[T]) -> T:
        """What a change gives, once it is durable; raises what it raises, or StoreError."""
        return cast("T", self._batcher.run(work))

    def _commit(self, items: Turns) -> None:
        driver, done = self._driver(), False
        try:
            driver.execute("BEGIN IMMEDIATE")
            for item in items:
                item.result = item.work(self._connection)
            done = True
            driver.execute("COMMIT")
        except Exception as error:
            driver.rollback()  # a COMMIT that fails leaves the transaction open
            self._handle_failure(items, error, committing=done)

    def _handle_failure(self, items: Turns, error: Exception, *, committing: bool) -> None:
        if not committing and len(items) > 1:
            for item in items:
                self._commit([item])
            return
        reported = to_store_error(error, writing=True) if _is_database_error(error) else error
        for item in items:
            item.error = reported

    def _driver(self) -> sqlite3.Connection:
        return cast("sqlite3.Connection", self._connection.connection.driver_connection)


@dataclass(frozen=True, slots=True)
class SQLiteDatabase:
    """Implements `Database`; `lock` is the descriptor that keeps other processes out."""

    lock: int
    writer: Engine
    readers: Engine
    connection: Connection
    commits: GroupCommit

    def read(self, work: Work[T]) -> T:
        """Read beside the writer, on another connection."""
        with convert_database_errors(writing=False), self.readers.connect() as connection:
            return work(connection)

    def write(self, work: Work[T]) -> T:
        """Write together with whoever else does."""
        return self.commits.run(work)

    def write_one(self, work: Work[T]) -> T:
        """The same of one statement."""
        return self.commits.run(work)

    def close(self) -> None:
        """Close the file, and let another process have it."""
        with convert_database_errors(writing=False):
            self.readers.dispose()
            self.connection.close()
            self.writer.dispose()
        os.close(self.lock)


def open_sqlite(path: Path) -> SQLiteDatabase:
    """Open a file, made with its folder where it is missing, readable by its owner alone.

    Raises StoreUnusableError. What others held they hold no more: there is no other process.
    """
    try:
        lock = _acquire_lock(path)
    except OSError as error:
        raise StoreOpenError(
            f"the file of the store cannot be used: {os.strerror(error.errno or 0)}",
            "give the path of a file that this user can write, with `sqlite:///PATH`",
        ) from None
    try:
        return _open_locked(path, lock)
    except (SQLAlchemyError, sqlite3.Error):
        os.close(lock)
        raise StoreOpenError(
            "the file of the store is no SQLite database, is damaged, or cannot be written",
            "give another path with `sqlite:///PATH`, or restore the file from a backup",
        ) from None
    except BaseException:
        os.close(lock)
        raise


def _open_locked(path: Path, lock: int) -> SQLiteDatabase:
    writer = create_sqlite_engine(path)
    readers = create_sqlite_engine(
        path, "query_only = ON", pool_size=_READERS, max_overflow=0, pool_timeout=10
    )
    connection = writer.connect()
    try:
        with connection.begin():
            connection.exec_driver_sql("BEGIN IMMEDIATE")
            migrate(connection)
            release_all_leases(connection)
    except BaseException:
        connection.close()
        writer.dispose()
        raise
    return SQLiteDatabase(lock, writer, readers, connection, GroupCommit(connection))


def create_sqlite_engine(path: Path, *pragmas: str, **options: Any) -> Engine:
    """Connections that leave beginning a transaction to us: Python's module would begin it late."""
    url = URL.create("sqlite+pysqlite", database=str(path))
    arguments = {"check_same_thread": False, "isolation_level": None}
    engine = create_engine(url, connect_args=arguments, hide_parameters=True, **options)
    event.listen(engine, "connect", partial(_apply_pragmas, (*_PRAGMAS, *pragmas)))
    return engine


def _apply_pragmas(pragmas: tuple[str, ...], connection: sqlite3.Connection, _: object) -> None:
    for pragma in pragmas:
        connection.execute(f"PRAGMA {pragma}")


def _acquire_lock(path: Path) -> int:
    """Make the file, and lock another beside it: who locks SQLite's own file disturbs SQLite's locks.

    The system lets go of the lock when a process ends, however it ends; the file stays.
    """
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    path = path.resolve()
    os.close(_open_private_file(path))
    lock = _open_private_file(path.with_name(f"{path.name}.lock"))
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(lock)
        raise StoreOpenError(
            "another process has the store open",
            "end that process, or give another store; several processes can share one in PostgreSQL",
        ) from None
    return lock


def _open_private_file(path: Path) -> int:
    """A descriptor of a regular file, which nobody else can read if it is new."""
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NONBLOCK | os.O_CLOEXEC, 0o600)
    if not stat.S_ISREG(os.fstat(descriptor).st_mode):
        os.close(descriptor)
        raise StoreOpenError("the path of the store is not a file", "give that of a file")
    return descriptor


def _is_database_error(error: Exception) -> bool:
    return isinstance(error, (SQLAlchemyError, sqlite3.Error))
