"""Test store URLs and the errors for stores that cannot be opened."""

from __future__ import annotations

import os
import socket
import sqlite3
import stat
from pathlib import Path

import pytest

from kagent_apply.store.interface import StoreOpenError
from kagent_apply.store.sql import open_store
from tests.apply.store.builders import insert_creating, name
from tests.postgresql import PASSWORD, PostgreSQL

SECRET = "s3cr3t"

INVALID_URLS = [
    "",
    "store.db",
    "sqlite://",
    "sqlite:///",
    "sqlite:///:memory:",
    "sqlite:///store.db?mode=memory",
    "sqlite:///a\0b",
    "sqlite:relative.db",
    f"mysql://ann:{SECRET}@db/kagent",
    f"postgresql+psycopg2://ann:{SECRET}@db/kagent",
    f"POSTGRESQL://ann:{SECRET}@db/kagent",
    f"postgresql://ann:x@{SECRET}@db/kagent",
    f"postgresql://ann:x@db:{SECRET}/kagent",
    f"postgresql://[{SECRET}",
    f"postgresql://ann:1/{SECRET}@127.0.0.1/kagent",
    f"postgresql://ann:1/x?{SECRET}@127.0.0.1/kagent",
    f"postgresql://ann:%zz{SECRET}@db/kagent",
    f"postgresql://ann:%ff{SECRET}@db/kagent",
    f"postgresql://db/kagent?password=a&{SECRET}=b",
    f"postgresql://ann:{SECRET}@db..invalid/kagent",
    f"postgresql://ann:{SECRET}@\0/kagent",
    f"postgresql://ann:{SECRET}@db/kagent?no_such_option=1",
    f"postgresql://ann:{SECRET}@db.invalid/kagent?connect_timeout={SECRET}",
]


@pytest.mark.parametrize("url", INVALID_URLS)
def test_invalid_url_is_rejected_without_being_quoted(
    url: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    with pytest.raises(StoreOpenError) as raised:
        open_store(url)
    message = f"{raised.value.message} {raised.value.hint} {raised.value!r}"
    assert SECRET not in message
    assert not raised.value.message.endswith(".")
    assert raised.value.__cause__ is None
    assert not list(tmp_path.iterdir())


def mode(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


def test_new_files_are_private(tmp_path: Path) -> None:
    before = os.umask(0)
    try:
        store = open_store(f"sqlite:///{tmp_path}/new/state/store.db")
        insert_creating(store)
        files = sorted((tmp_path / "new" / "state").iterdir())
        assert [path.name for path in files] == ["store.db", "store.db-shm", "store.db-wal", "store.db.lock"]
        assert {mode(path) for path in files} == {0o600}
        assert mode(tmp_path / "new" / "state") == 0o700
        store.close()
    finally:
        os.umask(before)


def test_path_is_relative_to_working_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    open_store("sqlite:///a b%20#.db").close()
    assert (tmp_path / "a b%20#.db").exists()


def test_commit_is_visible_to_other_connections_in_wal_mode(tmp_path: Path) -> None:
    store = open_store(f"sqlite:///{tmp_path}/store.db")
    found = insert_creating(store)
    with sqlite3.connect(tmp_path / "store.db") as other:
        assert other.execute("PRAGMA journal_mode").fetchone() == ("wal",)
        assert other.execute("SELECT id FROM instance").fetchall() == [(found.id,)]
    other.close()
    store.close()


@pytest.mark.parametrize("path", ["store.db", "./store.db", "link.db"])
def test_rejects_file_that_is_already_open(tmp_path: Path, path: str) -> None:
    store = open_store(f"sqlite:///{tmp_path}/store.db")
    (tmp_path / "link.db").symlink_to("store.db")
    with pytest.raises(StoreOpenError, match="in use"):
        open_store(f"sqlite:///{tmp_path}/{path}")
    found = insert_creating(store)
    store.close()
    store = open_store(f"sqlite:///{tmp_path}/{path}")
    assert store.instance(name(found)) is not None
    store.close()


def directory(path: Path) -> None:
    path.mkdir()


def pipe(path: Path) -> None:
    os.mkfifo(path)


def text(path: Path) -> None:
    path.write_text(f"password: {SECRET}\n" * 100)


def damaged(path: Path) -> None:
    store = open_store(f"sqlite:///{path}")
    insert_creating(store)
    store.close()
    data = bytearray(path.read_bytes())
    data[100 : len(data) // 2] = b"\xff" * (len(data) // 2 - 100)
    path.write_bytes(data)


@pytest.mark.parametrize("make", [directory, pipe, text, damaged])
def test_non_database_file_is_rejected_and_unchanged(tmp_path: Path, make: object) -> None:
    assert callable(make)
    path = tmp_path / "store.db"
    make(path)
    before = path.read_bytes() if path.is_file() else b""
    for _ in range(2):
        with pytest.raises(StoreOpenError) as raised:
            open_store(f"sqlite:///{path}")
        assert SECRET not in str(raised.value)
    assert (path.read_bytes() if path.is_file() else b"") == before


def test_rejects_parent_that_is_not_a_directory(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(StoreOpenError, match="cannot open"):
        open_store(f"sqlite:///{tmp_path}/file/store.db")


def test_reports_unreachable_server() -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        port = taken.getsockname()[1]
        with pytest.raises(StoreOpenError, match="refused") as raised:
            open_store(f"postgresql://ann:{SECRET}@127.0.0.1:{port}/kagent")
    assert SECRET not in f"{raised.value} {raised.value.hint}"


@pytest.mark.server
def test_repr_hides_password(postgresql_server: PostgreSQL) -> None:
    url = postgresql_server.fresh_database()
    store = open_store(url)
    assert PASSWORD in url
    assert PASSWORD not in repr(store)
    store.close()


@pytest.mark.server
def test_reports_rejected_login(postgresql_server: PostgreSQL) -> None:
    reasons = {
        postgresql_server.url(password=SECRET): "password authentication failed",
        postgresql_server.url("nothing").replace("postgresql:", "postgres:"): '"nothing" does not exist',
        postgresql_server.url(password=SECRET) + "?sslmode=require": "does not support SSL",
        postgresql_server.url(password=SECRET) + f"?sslmode={SECRET}": "invalid sslmode",
        postgresql_server.url(password=f"a@{SECRET}"): "unescaped",
        postgresql_server.url("a@b"): "database name",
        postgresql_server.url(password=f"a@{SECRET}?b"): "missing key.value separator",
    }
    for url, reason in reasons.items():
        with pytest.raises(StoreOpenError, match=reason) as raised:
            open_store(url)
        assert SECRET not in f"{raised.value} {raised.value.hint}"
        assert raised.value.__cause__ is None
