"""Fixtures that run each test against both SQLite and PostgreSQL."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import psycopg
import pytest

from kagent_apply.store.sql import SqlStore, open_store
from tests.postgresql import PostgreSQL

BOTH = ["sqlite", pytest.param("postgresql", marks=pytest.mark.server)]


@pytest.fixture(scope="session")
def empty_file(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Create a migrated SQLite file to copy, because migrating takes longer than most tests."""
    path = tmp_path_factory.mktemp("empty") / "store.db"
    open_store(f"sqlite:///{path}").close()
    return path


@pytest.fixture(scope="session")
def shared_database(postgresql_server: PostgreSQL) -> str:
    """Create one database for all tests, because resetting its schema is faster than replacing it."""
    return postgresql_server.fresh_database()


@pytest.fixture(params=BOTH)
def url(request: pytest.FixtureRequest, tmp_path: Path, empty_file: Path) -> str:
    """Return the URL of an empty database."""
    if request.param == "sqlite":
        shutil.copy(empty_file, tmp_path / "store.db")
        return f"sqlite:///{tmp_path / 'store.db'}"
    database_url: str = request.getfixturevalue("shared_database")
    with psycopg.connect(database_url) as connection:
        connection.execute("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    return database_url


@pytest.fixture
def store(url: str) -> Iterator[SqlStore]:
    opened = open_store(url)
    yield opened
    opened.close()


@pytest.fixture
def open_peer(url: str, store: SqlStore) -> Iterator[Callable[[], SqlStore]]:
    """Return a factory for more stores on the same database. With SQLite it reuses the first store."""
    opened: list[SqlStore] = []

    def open_another() -> SqlStore:
        if url.startswith("sqlite"):
            return store
        opened.append(open_store(url))
        return opened[-1]

    yield open_another
    for one in opened:
        one.close()
