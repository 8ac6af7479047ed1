"""Run the Alembic migrations in the `versions` package. Never edit a released one: add another.

The server does this whenever it opens its database, so an upgrade needs no separate step. It refuses a schema
that lacks a table or an index, as after an incomplete restore.

A schema's version has three numbers, and is independent of the release's. A migration that keeps the first
number promises that earlier servers can still use the database, so that an upgrade can be rolled back. One
that raises the first number declares a breaking change. See docs/guides/releases.md.
"""

from __future__ import annotations

import logging
import re
from pathlib import Path
from typing import Final

from alembic import command
from alembic.config import Config
from alembic.runtime.migration import MigrationContext
from alembic.script import ScriptDirectory
from sqlalchemy import Connection, inspect

from kagent_apply.store import backups
from kagent_apply.store.interface import StoreOpenError
from kagent_apply.store.schema import METADATA

_LOGGER: Final = logging.getLogger(__name__)
_VERSION: Final = re.compile(r"[0-9]+\.[0-9]+\.[0-9]+")


def migrate(connection: Connection) -> None:
    """Upgrade and verify the schema in the current transaction, and make a restored backup safe to serve.

    Raises:
        StoreOpenError: The schema is incompatible with this release, or is not what its version says.
    """
    config = Config(attributes={"connection": connection})
    # Alembic's options go through configparser, in which `%` starts an interpolation.
    config.set_main_option("script_location", str(Path(__file__).parent).replace("%", "%%"))
    config.set_main_option("path_separator", "os")
    steps = ScriptDirectory.from_config(config)
    found = set(MigrationContext.configure(connection).get_current_heads())
    unknown = found - {step.revision for step in steps.walk_revisions()}
    for version in sorted(unknown):
        _require_compatible(connection, version, str(steps.get_current_head()))
        _LOGGER.info("the database has the later schema %s, which this release can use", version)
    is_outdated = not unknown and found != set(steps.get_heads())
    is_restored = bool(found) and backups.was_restored(connection)
    if is_outdated and found:
        _LOGGER.info("migrating the database")
    if is_outdated:
        command.upgrade(config, "head")
    if found and (problems := _compare_schema(connection)):
        raise StoreOpenError(
            f"the database's schema does not match its version: {'; '.join(problems)}",
            "restore a complete backup, or point `--store` at an empty database",
        )
    if is_restored:
        _LOGGER.info("the database was restored; tasks that were unfinished in it will fail")
        backups.discard_stale_state(connection)
    if is_restored or is_outdated:
        backups.record_origin(connection)


def _require_compatible(connection: Connection, theirs: str, ours: str) -> None:
    """Raise StoreOpenError unless the unknown schema `theirs` only adds to `ours`."""
    if not _VERSION.fullmatch(theirs) or _split_version(theirs) < _split_version(ours):
        problems = ["this release has no migration for it"]
    elif _split_version(theirs)[0] != _split_version(ours)[0]:
        problems = ["it declares a breaking change"]
    else:
        problems = _compare_schema(connection)
    if problems:
        raise StoreOpenError(
            f"the database was written by an incompatible version of kagent-apply, and was not changed: its"
            f" schema is `{theirs}`, this release's is `{ours}`, and {'; '.join(problems)}",
            "run the version that wrote it, or point `--store` at an empty database or a restored backup",
        )


def _split_version(version: str) -> list[int]:
    return [int(number) for number in version.split(".")]


def _compare_schema(connection: Connection) -> list[str]:
    """Describe the differences that would break queries. An operator's own tables and indexes do not."""
    inspector, problems = inspect(connection), []
    for table in METADATA.tables.values():
        if not inspector.has_table(table.name):
            problems.append(f"the table `{table.name}` is missing")
            continue
        columns = inspector.get_columns(table.name)
        present = {part["name"] for part in (*columns, *inspector.get_indexes(table.name))}
        expected = {str(part.name) for part in (*table.columns, *table.indexes)}
        problems += [f"the table `{table.name}` lacks `{name}`" for name in sorted(expected - present)]
        for column in columns:
            if column["name"] not in expected and not column["nullable"] and column["default"] is None:
                problems.append(f"the table `{table.name}` requires the unknown column `{column['name']}`")
    return problems
