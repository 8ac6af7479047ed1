"""Test schema migrations."""

from __future__ import annotations

import hashlib
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from a2a.types.a2a_pb2 import ListTasksRequest
from alembic import command
from alembic.autogenerate import compare_metadata
from alembic.config import Config
from alembic.runtime.migration import MigrationContext
from sqlalchemy import Connection, inspect, select, text
from sqlalchemy.types import TypeEngine

from kagent_apply.model.requests import Page
from kagent_apply.store import migrations
from kagent_apply.store.interface import StoreOpenError
from kagent_apply.store.schema import METADATA, ORIGIN
from kagent_apply.store.sql import check_store, open_store
from kagent_runtime.protocol import reply_text
from tests.apply.conversations.harness import Harness, message, outcome, with_harness
from tests.apply.store.backups import back_up, restore
from tests.apply.store.builders import AGENT, insert_creating, name
from tests.apply.store.connections import connected
from tests.postgresql import PostgreSQL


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


def test_newer_schema_is_rejected_and_unchanged(url: str) -> None:
    store = open_store(url)
    found = insert_creating(store)
    store.close()
    with connected(url) as connection:
        connection.execute(text("UPDATE alembic_version SET version_num = '9999'"))
    with pytest.raises(StoreOpenError, match="incompatible version"):
        open_store(url)
    with connected(url) as connection:
        assert connection.scalar(text("SELECT version_num FROM alembic_version")) == "9999"
        assert connection.scalar(text("SELECT id FROM instance")) == found.id


def test_failed_migration_is_rolled_back(tmp_path: Path) -> None:
    url = f"sqlite:///{tmp_path}/store.db"
    with connected(url) as connection:
        connection.execute(text("CREATE TABLE share (mine TEXT)"))
    with pytest.raises(StoreOpenError):
        open_store(url)
    with connected(url) as connection:
        assert inspect(connection).get_table_names() == ["share"]


@pytest.mark.server
def test_concurrent_startups_migrate_once(postgresql_server: PostgreSQL) -> None:
    url = postgresql_server.fresh_database()
    with ThreadPoolExecutor(6) as pool:
        stores = list(pool.map(lambda _: open_store(url), range(6)))
    found = insert_creating(stores[0])
    assert all(store.instance(name(found)) for store in stores)
    for store in stores:
        store.close()


def test_migrations_are_never_edited() -> None:
    """A database that has run a migration never runs it again. Add a migration, and list it here."""
    files = Path(migrations.__file__).parent.glob("versions/v*.py")
    assert {file.name: hashlib.sha256(file.read_bytes()).hexdigest()[:16] for file in files} == {
        "v0001_initial.py": "6ae93ddb0f7df7bf",
        "v0002_origin.py": "8e731bfe10f3aeaa",
        "v0003_no_shares.py": "6676cb10d5fa5192",
        "v0004_active_rows.py": "b8e0a5fc95668e26",
        "v0005_token_index.py": "36cd2339f7f64f61",
        "v0006_use.py": "535f8e6326976b3d",
    }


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


def _write_first_schema(url: str, tmp_path: Path) -> str:
    """Store an instance with two turns as the first version did, and return the database's URL."""
    old = f"sqlite:///{tmp_path}/old.db"
    with closing(sqlite3.connect(tmp_path / "old.db")) as database:
        database.executescript(Path(__file__).with_name("version_0001.sql").read_text())
    if url.startswith("sqlite"):
        url = old
    else:
        with connected(old) as source, connected(url) as target:
            config = Config(attributes={"connection": target})
            config.set_main_option("script_location", str(Path(migrations.__file__).parent))
            command.upgrade(config, "0001")
            for table in METADATA.sorted_tables:
                old_columns = [
                    column
                    for column in table.columns
                    if column.name not in ("caller", "used_at", "shares_with")
                ]
                if table is not ORIGIN and (rows := source.execute(select(*old_columns)).mappings().all()):
                    target.execute(table.insert(), [dict(row) for row in rows])
    return url


def test_operator_goes_back_with_the_backup_from_before_the_upgrade(
    url: str, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    url = _write_first_schema(url, tmp_path)

    def read_everything() -> dict[str, set[str]]:
        with connected(url) as connection:
            tables = inspect(connection).get_table_names()
            return {
                name: set(map(repr, connection.execute(text(f'SELECT * FROM "{name}"')))) for name in tables
            }

    before = read_everything()
    back_up(url, tmp_path / "backup")
    with caplog.at_level("INFO", "kagent_apply"):
        open_store(url).close()
    assert "migrating the database" in caplog.text
    assert read_everything()["alembic_version"] != before["alembic_version"]

    if not url.startswith("sqlite"):  # SQLite's restore replaces the whole file.
        with connected(url) as connection:
            connection.execute(text("DROP SCHEMA public CASCADE; CREATE SCHEMA public"))
    restore(url, tmp_path / "backup")
    assert read_everything() == before
    with closing(open_store(url)) as store:  # The upgrade can be tried again.
        assert len(store.instances(AGENT.namespace, None, {}, Page(limit=10, after=""))) == 1


def test_conversation_of_the_first_schema_continues_after_an_upgrade(url: str, tmp_path: Path) -> None:
    url = _write_first_schema(url, tmp_path)
    with connected(url) as connection:
        columns = "'guest', namespace, id, creator, 2, created_at, request_key"
        assert connection.execute(text(f"INSERT INTO share SELECT {columns} FROM instance")).rowcount == 1
    with closing(open_store(url)) as store:
        (instance,) = store.instances(AGENT.namespace, None, {}, Page(limit=10, after=""))
    assert instance.used_at == instance.updated_at
    with connected(url) as connection:
        assert "share" not in inspect(connection).get_table_names()

    @with_harness
    async def approve(h: Harness) -> None:
        h.instance = instance
        waiting, first = (
            await h.gateway.list_tasks(instance, ListTasksRequest(include_artifacts=True))
        ).tasks
        await h.gateway.send(instance, message("approve", task_id=waiting.id))
        assert (reply_text(first), outcome(await h.wait(waiting.id))) == ("hello", "COMPLETED")

    approve(url, tmp_path)
