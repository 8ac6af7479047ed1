"""Test group commit and caching in the local backend's database."""

from __future__ import annotations

import sqlite3
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from kagent_apply.local.database import (
    Change,
    ControlError,
    Key,
    ResourceDatabase,
    _prefetch_statement,
    _Work,
)
from kagent_apply.store.database import BatchItem


@pytest.fixture
def database(tmp_path: Path) -> Iterator[ResourceDatabase]:
    opened = ResourceDatabase(tmp_path / "records")
    yield opened
    opened.close()


def _key(name: str) -> Key:
    return Key("actor", "team", name)


def test_failed_change_does_not_affect_batch(database: ResourceDatabase) -> None:
    outcomes: dict[str, str] = {}
    started = threading.Event()
    go_on = threading.Event()

    def hold(change: Change) -> None:
        started.set()
        assert go_on.wait(10)

    def put(name: str, change: Change) -> None:
        change.put(_key(name), name.encode())
        if name.startswith("bad"):
            raise ControlError("ABORTED", name)

    def make(name: str) -> None:
        try:
            database.change(lambda change: put(name, change))
            outcomes[name] = "made"
        except ControlError as error:
            outcomes[name] = error.code

    names = ["a", "bad1", "b", "bad2", "c"]
    threads = [threading.Thread(target=lambda: database.change(hold))]
    threads[0].start()
    assert started.wait(10)
    threads += [threading.Thread(target=make, args=(name,)) for name in names]
    for thread in threads[1:]:
        thread.start()
    while database._batcher.waiting < len(names):
        started.wait(0.01)
    go_on.set()
    for thread in threads:
        thread.join(10)
    assert outcomes == {name: "ABORTED" if name.startswith("bad") else "made" for name in names}
    kept = database.read(lambda view: [name for name in names if view.get(_key(name))])
    assert kept == ["a", "b", "c"]


def test_failed_commit_is_reported(database: ResourceDatabase) -> None:
    database.change(lambda change: change.put(_key("a"), b"1"))

    def spoil(change: Change) -> None:
        change.put(_key("b"), b"1")
        change._batch._connection.execute("ROLLBACK")

    with pytest.raises(ControlError) as raised:
        database.change(spoil)
    assert raised.value.code == "UNAVAILABLE"
    assert database.read(lambda view: view.get(_key("b"))) is None
    database.change(lambda change: change.put(_key("c"), b"1"))


def test_rejects_other_schema_version(tmp_path: Path) -> None:
    path = tmp_path / "records"
    with sqlite3.connect(path) as connection:
        connection.execute("PRAGMA user_version = 7")
    with pytest.raises(ControlError) as raised:
        ResourceDatabase(path)
    assert raised.value.code == "FAILED_PRECONDITION"


def test_rejects_corrupt_file(tmp_path: Path) -> None:
    path = tmp_path / "records"
    path.write_bytes(b"not a database, however long the file may be" * 100)
    with pytest.raises(ControlError) as raised:
        ResourceDatabase(path)
    assert raised.value.code == "UNAVAILABLE"


def test_page_starts_after_given_key(database: ResourceDatabase) -> None:

    def fill(change: Change) -> None:
        for atespace, name in (("b", "a"), ("a", "b"), ("a", "a")):
            change.put(Key("actor", atespace, name), f"{atespace}{name}".encode(), "t")

    database.change(fill)
    assert database.read(lambda view: view.page("actor", "", ("a", "a"), 9)) == [b"ab", b"ba"]
    assert database.read(lambda view: view.page("actor", "a", ("", ""), 1)) == [b"aa"]
    assert database.read(lambda view: view.any_referring("actor", "a", "t"))
    assert not database.read(lambda view: view.any_referring("actor", "a", ""))


def _put(name: str, body: bytes) -> Callable[[Change], None]:
    return lambda change: change.put(_key(name), body)


def _drop(change: Change) -> None:
    change.drop(_key("a"))


@pytest.mark.parametrize("together", [False, True], ids=["one by one", "in one batch"])
@pytest.mark.parametrize(
    ("changes", "left"),
    [
        ([_put("a", b"1"), _put("a", b"2")], b"2"),
        ([_put("a", b"1"), lambda change: change.drop(_key("a"))], None),
        ([_put("a", b"1"), lambda change: change.drop(_key("a")), _put("a", b"2")], b"2"),
    ],
)
def test_cache_matches_database(
    database: ResourceDatabase, changes: list[Callable[[Change], None]], left: bytes | None, together: bool
) -> None:
    seen: list[bytes | None] = []

    def look(change: Change) -> None:
        seen.append(change.get(_key("a")))

    if together:
        database._commit([BatchItem(_Work(do, ())) for do in [*changes, look]])
    else:
        for do in [*changes, look]:
            database.change(do)
    assert seen == [left]
    assert database.read(lambda view: view.get(_key("a"))) == left
    database._cache.clear()
    assert database.read(lambda view: view.get(_key("a"))) == left
    assert database.read(lambda view: view.page("actor", "team", ("", ""), 9)) == ([left] if left else [])


def test_failed_change_is_not_cached(database: ResourceDatabase) -> None:
    database.change(_put("a", b"1"))

    def fail(change: Change) -> None:
        _put("a", b"2")(change)
        raise ControlError("ABORTED", "on purpose")

    with pytest.raises(ControlError):
        database.change(fail)
    assert database.read(lambda view: view.get(_key("a"))) == b"1"


def test_cache_size_is_limited(database: ResourceDatabase, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kagent_apply.local.database._MAX_CACHED_RESOURCES", 10)
    for number in range(40):
        database.change(_put(f"a{number}", b"%d" % number))
        assert len(database._cache) <= 11
    assert [database.read(lambda view, n=n: view.get(_key(f"a{n}"))) for n in range(40)] == [  # type: ignore[misc]
        b"%d" % number for number in range(40)
    ]


def test_batch_uses_constant_number_of_statements(database: ResourceDatabase) -> None:
    database.change(_put("there", b"0"))
    database._cache.clear()
    statements: list[str] = []
    database._write.set_trace_callback(statements.append)
    seen: list[bytes | None] = []

    def work(name: str) -> _Work:
        def do(change: Change) -> None:
            seen.append(change.get(_key(name)))
            change.put(_key(f"{name}-new"), b"1")

        return _Work(do, (_key(name),))

    database._commit([BatchItem(work(name)) for name in ("there", *(f"a{number}" for number in range(30)))])
    assert seen == [b"0", *[None] * 30]
    assert [statement.split()[0] for statement in statements] == ["BEGIN", "WITH", "INSERT", "COMMIT"]
    database._cache.clear()
    assert len(database.read(lambda view: view.page("actor", "team", ("", ""), 99))) == 32


def test_change_sees_earlier_writes_in_batch(database: ResourceDatabase) -> None:
    seen: list[object] = []

    def look(change: Change) -> None:
        seen.append(
            (bool(change.page("actor", "team", ("", ""), 1)), change.any_referring("actor", "team", "x"))
        )

    def put(change: Change) -> None:
        change.put(_key("a"), b"1", "x")

    database._commit([BatchItem(_Work(do, ())) for do in (look, put, look, _drop, look)])
    assert seen == [(False, False), (True, True), (False, False)]


def test_prefetch_uses_primary_key(database: ResourceDatabase) -> None:
    plan = database._write.execute(f"EXPLAIN QUERY PLAN {_prefetch_statement(3)}", ["a"] * 9).fetchall()
    assert any("SEARCH resource USING PRIMARY KEY" in step[3] for step in plan)
    assert not any("SCAN resource" in step[3] for step in plan)
