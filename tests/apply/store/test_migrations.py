"""Test schema migrations."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from alembic.autogenerate import compare_metadata
from alembic.runtime.migration import MigrationContext
from sqlalchemy import Connection, inspect, text
from sqlalchemy.types import TypeEngine

from kagent_apply.store.interface import StoreOpenError
from kagent_apply.store.schema import METADATA
from kagent_apply.store.sql import check_store, open_store
from tests.apply.store.builders import insert_creating, name
from tests.apply.store.connections import connected
from tests.postgresql import PostgreSQL

_ADD, _DROP = "ALTER TABLE instance ADD COLUMN", "ALTER TABLE instance DROP COLUMN"
_RETYPE_EPOCH = "ALTER TABLE prepared_revision DROP epoch; ALTER TABLE prepared_revision ADD epoch {}"


def test_migrations_match_table_definitions(url: str) -> None:
    open_store(url).close()
    with connected(url) as connection:
        context = MigrationContext.configure(connection, opts={"compare_type": False})
        assert compare_metadata(context, METADATA) == []
        found = inspect(connection)
        for table in METADATA.tables.values():
            assert {column.name: kind(column.type, connection) for column in table.columns} == {
                column["name"]: kind(column["type"], connection) for column in found.get_columns(table.name)
            }
            indexes = {index["name"] for index in found.get_indexes(table.name)}
            assert {index.name for index in table.indexes} <= indexes
            keys = {key["name"]: key["options"] for key in found.get_foreign_keys(table.name)}
            assert {key.name: (key.ondelete, key.initially) for key in table.foreign_key_constraints} == {
                name: (found.get("ondelete"), found.get("initially")) for name, found in keys.items()
            }


def kind(column: TypeEngine[Any], connection: Connection) -> str:
    """Return the SQL type name, treating VARCHAR as TEXT."""
    return column.compile(connection.dialect).replace("VARCHAR", "TEXT")


@pytest.mark.parametrize(
    "versions",
    [["3f2a9c1d7b44"], ["0001"], ["9.9.9"], ["0.1.0"], ["3f2a9c1d7b44", "ae1027a6acf"], [None], []],
    ids=str,
)
def test_database_of_another_application_is_rejected_and_unchanged(
    url: str, tmp_path: Path, versions: list[str | None]
) -> None:
    file = tmp_path / "other.db"
    if url.startswith("sqlite"):
        url = f"sqlite:///{file}"
    with connected(url) as connection:
        connection.execute(text("CREATE TABLE alembic_version (version_num TEXT)"))
        connection.execute(text("CREATE TABLE task (mine TEXT)"))
        for version in versions:
            connection.execute(text("INSERT INTO alembic_version VALUES (:version)"), {"version": version})
    before = file.read_bytes() if url.startswith("sqlite") else None
    with pytest.raises(StoreOpenError, match="another application"):
        open_store(url)
    with pytest.raises(StoreOpenError, match="another application"):
        check_store(url, tmp_path)
    assert before is None or file.read_bytes() == before
    with connected(url) as connection:
        assert sorted(inspect(connection).get_table_names()) == ["alembic_version", "task"]
        assert list(connection.scalars(text("SELECT version_num FROM alembic_version"))) == versions


@pytest.mark.parametrize(
    "change",
    ["INSERT INTO alembic_version VALUES ('9.9.9')", "UPDATE alembic_version SET version_num = '0001'"],
)
def test_version_of_another_application_in_our_database_is_rejected(url: str, change: str) -> None:
    open_store(url).close()
    with connected(url) as connection:
        connection.execute(text(change))
    with pytest.raises(StoreOpenError, match="another application"):
        open_store(url)


def test_error_allows_for_an_incomplete_restore(tmp_path: Path) -> None:
    url = f"sqlite:///{tmp_path / 'restored.db'}"
    with connected(url) as connection:
        connection.execute(text("CREATE TABLE alembic_version (version_num TEXT)"))
    with pytest.raises(StoreOpenError, match="a restore is incomplete"):
        open_store(url)


def test_failed_migration_is_rolled_back(tmp_path: Path) -> None:
    url = f"sqlite:///{tmp_path}/store.db"
    with connected(url) as connection:
        connection.execute(text("CREATE TABLE task (mine TEXT)"))
    with pytest.raises(StoreOpenError):
        open_store(url)
    with connected(url) as connection:
        assert inspect(connection).get_table_names() == ["task"]


@pytest.mark.server
def test_concurrent_startups_migrate_once(postgresql_server: PostgreSQL) -> None:
    url = postgresql_server.fresh_database()
    with ThreadPoolExecutor(6) as pool:
        stores = list(pool.map(lambda _: open_store(url), range(6)))
    found = insert_creating(stores[0])
    assert all(store.instance(name(found)) for store in stores)
    for store in stores:
        store.close()


@pytest.mark.parametrize(
    ("damage", "problem"),
    [
        ("ALTER TABLE instance DROP COLUMN blocked", "`instance` lacks `blocked`"),
        ("DROP INDEX ix_task_open", "`task` lacks `ix_task_open`"),
        ("DROP TABLE listing", "`listing` is missing"),
        ("ALTER TABLE instance RENAME COLUMN creator TO owner", "unknown column `owner`"),
    ],
)
def test_wrong_schema_is_named(url: str, tmp_path: Path, damage: str, problem: str) -> None:
    open_store(url).close()
    with connected(url) as connection:
        connection.execute(text(damage))
    with pytest.raises(StoreOpenError, match=problem):
        open_store(url)
    with pytest.raises(StoreOpenError, match=problem):
        check_store(url, tmp_path)


@pytest.mark.parametrize(
    ("version", "change", "problem"),
    [
        ("0.99.0", f"{_ADD} title TEXT; CREATE UNIQUE INDEX one_title ON instance (creator, title)", ""),
        ("0.99.0", f"{_ADD} title TEXT NOT NULL DEFAULT ''; CREATE INDEX by_title ON instance (title)", ""),
        ("0.99.0", f"{_ADD} title TEXT NOT NULL", "unknown column `title`"),
        ("0.99.0", f"{_DROP} blocked", "lacks `blocked`"),
        ("0.99.0", f"{_DROP} holder; {_ADD} holder INTEGER", "`holder` as `INTEGER` instead of `TEXT`"),
        ("0.99.0", f"{_DROP} holder; {_ADD} holder VARCHAR(8)", "`holder` as `VARCHAR"),
        ("0.99.0", f"{_DROP} holder; {_ADD} holder TEXT NOT NULL DEFAULT ''", "`holder` as `TEXT NOT NULL`"),
        ("0.99.0", f"{_DROP} creator; {_ADD} creator TEXT", ""),
        ("0.99.0", _RETYPE_EPOCH.format("BIGINT"), ""),
        ("0.99.0", _RETYPE_EPOCH.format("SMALLINT"), "`epoch` as `SMALLINT`"),
        ("0.99.0", "CREATE UNIQUE INDEX implied ON task (instance, key)", ""),
        ("0.99.0", "CREATE UNIQUE INDEX one_task ON task (instance, path)", "new unique key `one_task`"),
        (
            "0.99.0",
            "DROP INDEX ix_task_open; CREATE INDEX ix_task_open ON task (path)",
            "lacks the unique key",
        ),
        ("1.0.0", f"{_ADD} title TEXT", "breaking change"),
        ("0.0.9", f"{_ADD} title TEXT", "no migration"),
    ],
)
def test_later_schema_is_used_if_it_only_adds(url: str, version: str, change: str, problem: str) -> None:
    open_store(url).close()
    with connected(url) as connection:
        ours = connection.scalar(text("SELECT version_num FROM alembic_version"))
        origin = connection.scalar(text("SELECT fingerprint FROM origin"))
        for statement in change.split(";"):
            connection.execute(text(statement))
        connection.execute(text("UPDATE alembic_version SET version_num = :version"), {"version": version})
    if problem:
        with pytest.raises(StoreOpenError, match=f"`{version}`.*`{ours}`.*{problem}"):
            open_store(url)
    else:
        store = open_store(url)
        assert store.instance(name(insert_creating(store)))
        store.close()
    with connected(url) as connection:
        assert connection.scalar(text("SELECT version_num FROM alembic_version")) == version
        # A server that accepts this database begins by writing its new fingerprint.
        assert (connection.scalar(text("SELECT fingerprint FROM origin")) == origin) == bool(problem)
