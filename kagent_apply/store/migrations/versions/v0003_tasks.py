"""Store conversations, and track which instances have idle actors."""

from __future__ import annotations

from typing import Final

import sqlalchemy as sa
from alembic import op

revision: Final = "0003"
down_revision: Final = "0002"
branch_labels: Final = None
depends_on: Final = None

_TEXT: Final = sa.Text().with_variant(sa.Text(collation="C"), "postgresql")
_KEY: Final = sa.BigInteger().with_variant(sa.Integer(), "sqlite")


def upgrade() -> None:
    """Add the tables for conversations and the columns that track idle actors."""
    op.add_column("instance", sa.Column("active_at", sa.Double()))
    op.add_column("instance", sa.Column("suspending_until", sa.Double()))
    op.execute("UPDATE instance SET active_at = held_until WHERE revision_key IS NOT NULL")
    op.create_table(
        "task",
        sa.Column("key", _KEY, nullable=False),
        sa.Column("id", _TEXT, nullable=False),
        sa.Column("instance", _TEXT, nullable=False),
        sa.Column("path", _TEXT, nullable=False),
        sa.Column("parent", _TEXT, nullable=False),
        sa.Column("message_key", sa.LargeBinary(), nullable=False),
        sa.Column("message_digest", sa.LargeBinary(), nullable=False),
        sa.Column("state", sa.Integer(), nullable=False),
        sa.Column("status_micros", sa.BigInteger(), nullable=False),
        sa.Column("holder", _TEXT),
        sa.Column("held_until", sa.Double(), nullable=False),
        sa.Column("token_digest", sa.LargeBinary()),
        sa.Column("deadline", sa.Double()),
        sa.Column("stop", _TEXT),
        sa.Column("lost", sa.Boolean(), nullable=False),
        sa.Column("ended_at", sa.Double()),
        sa.Column("result", sa.LargeBinary()),
        sa.PrimaryKeyConstraint("key", name="pk_task"),
        sa.UniqueConstraint("id", name="uq_task_id"),
        sa.UniqueConstraint("message_key", name="uq_task_message_key"),
        sa.ForeignKeyConstraint(["instance"], ["instance.id"], name="fk_task_instance", ondelete="CASCADE"),
        sqlite_autoincrement=True,
    )
    op.create_index("ix_task_instance", "task", ["instance", "path", "key"])
    is_open = sa.text("ended_at IS NULL")
    for name, columns in (("ix_task_open", ["instance", "path"]), ("ix_task_token", ["token_digest"])):
        op.create_index(name, "task", columns, unique=True, sqlite_where=is_open, postgresql_where=is_open)
    op.create_table(
        "task_event",
        sa.Column("task", _KEY, nullable=False),
        sa.Column("number", sa.BigInteger(), nullable=False),
        sa.Column("data", sa.LargeBinary(), nullable=False),
        sa.PrimaryKeyConstraint("task", "number", name="pk_task_event"),
        sa.ForeignKeyConstraint(["task"], ["task.key"], name="fk_task_event_task", ondelete="CASCADE"),
    )
