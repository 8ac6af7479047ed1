"""An earlier release can still use the database after today's migrations, unless they declare a break."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from pathlib import Path

import pytest
from alembic import command
from alembic.config import Config
from sqlalchemy import Connection, MetaData, inspect, text

from kagent_apply.store import migrations
from tests import postgresql
from tests.apply.store.connections import connected
from tests.releases.frozen import DIRECTORY, RELEASES

_TRIGGERS_AND_KEYS = {
    "sqlite": "SELECT tbl_name, sql FROM sqlite_master WHERE type = 'trigger' OR sql LIKE 'CREATE UNIQUE%'",
    "postgresql": """
        SELECT event_object_table, trigger_name::text FROM information_schema.triggers
        UNION SELECT tablename, indexdef FROM pg_indexes WHERE indexdef ^@ 'CREATE UNIQUE'
    """,
}


@pytest.fixture(params=["sqlite", pytest.param("postgresql", marks=pytest.mark.server)])
def url(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[str]:
    if request.param == "sqlite":
        yield f"sqlite:///{tmp_path}/store.db"
    else:
        with postgresql.running() as server:
            yield server.fresh_database()


def _list_rules(connection: Connection, tables: Collection[str]) -> set[str]:
    """List the rules that could reject a write to `tables`. A server cannot judge these when it starts."""
    inspector, rules = inspect(connection), set()
    for table, definition in connection.execute(text(_TRIGGERS_AND_KEYS[connection.dialect.name])):
        if table in tables:
            rules.add(definition)
    for table in inspector.get_table_names():
        if table in tables:
            rules.update(f"{table}: {check['sqltext']}" for check in inspector.get_check_constraints(table))
        for key in inspector.get_foreign_keys(table):
            # An earlier server does not know that it would have to delete the rows of a new table first.
            blocks_deletion = key["referred_table"] in tables and key["options"].get("ondelete") != "CASCADE"
            if table in tables or blocks_deletion:
                rules.add(
                    f"{table}: {key['constrained_columns']} -> {key['referred_table']} {key['options']}"
                )
    return rules


@pytest.mark.parametrize("release", RELEASES)
def test_migrations_only_add(release: str, url: str) -> None:
    dump = (DIRECTORY / release / "installation/database.sql").read_text()
    (version,) = re.findall(r"""INSERT INTO "alembic_version" VALUES\('(.+)'\)""", dump)
    with connected(url) as connection:
        config = Config(attributes={"connection": connection})
        config.set_main_option("script_location", str(Path(migrations.__file__).parent))
        # `names.txt` has the digests of these migrations, so they still build the released schema.
        command.upgrade(config, version)
        released = MetaData()
        released.reflect(connection)
        rules = _list_rules(connection, released.tables)

        command.upgrade(config, "head")
        latest = connection.scalar(text("SELECT version_num FROM alembic_version"))
        before, after = (list(map(int, name.split("."))) for name in (version, latest))
        assert len(after) == 3, "an earlier server refuses a version of any other form"
        assert after >= before
        if after[0] == before[0]:
            hint = f"{release} could not use this schema; see `Release` in CONTRIBUTING.md"
            assert migrations.compare_schema(connection, released) == [], hint
            assert _list_rules(connection, released.tables) == rules, hint
