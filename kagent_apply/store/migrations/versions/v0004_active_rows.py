"""Index the rows that background jobs need, so that they do not read the history. Record a task's caller."""

from __future__ import annotations

import sqlalchemy as sa
from alembic import op

revision = "0004"
down_revision = "0003"

_AWAKE = "CASE WHEN (active_at IS NOT NULL AND state = 2) THEN 1 ELSE 0 END = 1"
_BUSY = "CASE WHEN (operation IS NOT NULL) THEN 1 ELSE 0 END = 1"
_ACTIVE = "CASE WHEN (ended_at IS NULL AND (state NOT IN (6, 8) OR stop IS NOT NULL)) THEN 1 ELSE 0 END = 1"


def upgrade() -> None:
    """Add the column and the indexes. Only open tasks are rewritten, so this is quick on a large table."""
    op.add_column("task", sa.Column("caller", sa.Text().with_variant(sa.Text(collation="C"), "postgresql")))
    op.execute(
        "UPDATE task SET caller = (SELECT creator FROM instance WHERE instance.id = task.instance)"
        " WHERE ended_at IS NULL"
    )
    _create_index("ix_task_active", "task", ["key"], _ACTIVE)
    _create_index("ix_instance_awake", "instance", ["id"], _AWAKE)
    _create_index("ix_instance_updated_at", "instance", ["updated_at", "id"], "revision_key IS NOT NULL")
    _create_index("ix_instance_busy", "instance", ["held_until"], _BUSY)
    op.create_index("ix_checkpoint_of_instance", "checkpoint", ["instance", "state", "id"])
    op.create_index("ix_checkpoint_listing", "checkpoint", ["listing_key", "state", "id"])
    for replaced in "ix_instance_held_until", "ix_checkpoint_instance", "ix_checkpoint_listing_key":
        op.drop_index(replaced)


def _create_index(name: str, table: str, columns: list[str], condition: str) -> None:
    where = sa.text(condition)
    op.create_index(name, table, columns, sqlite_where=where, postgresql_where=where)
