"""Test that concurrent SQLite writes share commits without affecting each other."""

from __future__ import annotations

import sqlite3
import threading
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
from sqlalchemy import Connection, text

from kagent_apply.store.database import Work
from kagent_apply.store.interface import StoreError, StoreUnavailableError
from kagent_apply.store.sqlite import SQLiteDatabase, open_sqlite


class InjectedError(Exception):
    """Raised deliberately by a test write."""


@pytest.fixture
def database(tmp_path: Path) -> Iterator[SQLiteDatabase]:
    """Open a database with an extra table of unique integers."""
    opened = open_sqlite(tmp_path / "store.db")
    opened.write(lambda connection: connection.execute(text("CREATE TABLE t (n INTEGER UNIQUE)")))
    yield opened
    opened.close()


def insert(number: int) -> Work[int]:

    def work(connection: Connection) -> int:
        connection.execute(text("INSERT INTO t VALUES (:n)"), {"n": number})
        return number

    return work


def insert_then_raise(number: int) -> Work[int]:

    def work(connection: Connection) -> int:
        insert(number)(connection)
        raise InjectedError(number)

    return work


def stored(database: SQLiteDatabase) -> list[int]:
    return database.read(lambda connection: list(connection.scalars(text("SELECT n FROM t ORDER BY n"))))


def driver(database: SQLiteDatabase) -> sqlite3.Connection:
    found = database.connection.connection.driver_connection
    assert isinstance(found, sqlite3.Connection)
    return found


def run_as_batch(database: SQLiteDatabase, works: list[Work[int]]) -> list[Future[int]]:
    """Queue writes behind a blocking one so that they form a single batch, in the given order."""
    started, may_end = threading.Event(), threading.Event()

    def block(connection: Connection) -> int:
        started.set()
        assert may_end.wait(60)
        return 0

    with ThreadPoolExecutor(len(works) + 1) as pool:
        first = pool.submit(database.write, block)
        assert started.wait(60)
        others = []
        for work in works:
            others.append(pool.submit(database.write, work))
            while len(database.commits._batcher._waiting) < len(others):
                threading.Event().wait(0.001)
        may_end.set()
    return [first, *others]


def test_queued_writes_share_one_commit(database: SQLiteDatabase) -> None:
    statements: list[str] = []
    driver(database).set_trace_callback(statements.append)
    results = run_as_batch(database, [insert(number) for number in range(20)])
    assert [result.result() for result in results] == [0, *range(20)]
    assert stored(database) == list(range(20))
    assert statements.count("COMMIT") == 2


def test_close_waits_for_the_running_write_and_rejects_later_ones(tmp_path: Path) -> None:
    database = open_sqlite(tmp_path / "store.db")
    closer = threading.Thread(target=database.close)

    def write_while_closing(connection: Connection) -> int:
        connection.execute(text("CREATE TABLE t (n INTEGER)"))
        closer.start()
        closer.join(0.2)  # returns early only if `close` does not wait
        return insert(1)(connection)

    assert database.write(write_while_closing) == 1
    closer.join()
    with pytest.raises(StoreError, match="closed"):
        database.write(insert(2))
    with closing(open_sqlite(tmp_path / "store.db")) as reopened:
        assert stored(reopened) == [1]


def test_failing_write_does_not_affect_others(database: SQLiteDatabase) -> None:
    results = run_as_batch(
        database, [insert(1), insert_then_raise(2), insert(1), insert(3), insert_then_raise(4), insert(5)]
    )
    assert [result.exception() and type(result.exception()) for result in results] == [
        None,
        None,
        InjectedError,
        StoreError,
        None,
        InjectedError,
        None,
    ]
    assert stored(database) == [1, 3, 5]


def test_failed_commit_fails_only_its_batch(database: SQLiteDatabase) -> None:
    orphan = text("INSERT INTO prepared_member VALUES ('k', 0, '', '', '', '', '[]', '{}')")
    deferred = text("PRAGMA defer_foreign_keys = ON")

    def break_commit(connection: Connection) -> int:
        connection.execute(deferred)
        connection.execute(orphan)
        return 0

    results = run_as_batch(database, [insert(1), break_commit, insert(2)])
    assert results[0].result() == 0
    assert [type(result.exception()) for result in results[1:]] == [StoreUnavailableError] * 3
    assert stored(database) == []
    assert database.write(insert(3)) == 3
    assert stored(database) == [3]


def test_recovers_from_full_disk(database: SQLiteDatabase) -> None:
    pages = database.connection.exec_driver_sql("PRAGMA page_count").scalar_one()
    database.connection.rollback()

    def limit(count: int) -> None:
        driver(database).execute(f"PRAGMA max_page_count = {count}")

    def fill(connection: Connection) -> int:
        connection.execute(text("CREATE TABLE big AS SELECT randomblob(1000000)"))
        return 0

    limit(pages + 1)
    results = run_as_batch(database, [insert(1), fill, insert(2)])
    assert isinstance(results[2].exception(), StoreError)
    outcomes = {number: results[index].exception() for number, index in ((1, 1), (2, 3))}
    limit(1_000_000)
    assert stored(database) == [number for number, error in outcomes.items() if error is None]
    assert database.write(insert(3)) == 3
    assert 3 in stored(database)


def test_readers_see_only_committed_data_and_cannot_write(database: SQLiteDatabase) -> None:
    def look(connection: Connection) -> int:
        insert(1)(connection)
        assert stored(database) == []
        return 1

    assert database.write(look) == 1
    assert stored(database) == [1]
    with pytest.raises(StoreError):
        database.read(insert(2))
    assert stored(database) == [1]
