"""Run the Alembic migrations in the `versions` package."""

from __future__ import annotations

from pathlib import Path

from alembic import command
from alembic.config import Config
from alembic.runtime.migration import MigrationContext
from alembic.script import ScriptDirectory
from sqlalchemy import Connection

from kagent_apply.store.interface import StoreOpenError


def migrate(connection: Connection) -> None:
    """Upgrade the schema in the current transaction. Raise StoreOpenError if the schema is unknown."""
    config = Config(attributes={"connection": connection})
    config.set_main_option("script_location", str(Path(__file__).parent).replace("%", "%%"))
    config.set_main_option("path_separator", "os")
    steps = ScriptDirectory.from_config(config)
    found = set(MigrationContext.configure(connection).get_current_heads())
    if found - {step.revision for step in steps.walk_revisions()}:
        raise StoreOpenError(
            "the store was written by an incompatible version of kagent-apply",
            "upgrade kagent-apply, or point `--store` at another database",
        )
    if found != set(steps.get_heads()):
        command.upgrade(config, "head")
