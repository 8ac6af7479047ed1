"""Store checkpoints, and let checkpoints and forks refer to the history of other instances."""

from __future__ import annotations

from typing import Final

import sqlalchemy as sa
from alembic import op

revision: Final = "0004"
down_revision: Final = "0003"
branch_labels: Final = None
depends_on: Final = None

_TEXT: Final = sa.Text().with_variant(sa.Text(collation="C"), "postgresql")


def upgrade() -> None:
    """Add the tables for checkpoints and the column that links a fork to its checkpoint."""
    op.add_column("instance", sa.Column("forked_from", _TEXT))
    is_fork = sa.text("forked_from IS NOT NULL")
    op.create_index(
        "ix_instance_forked_from", "instance", ["forked_from"], sqlite_where=is_fork, postgresql_where=is_fork
    )
    op.create_table(
        "checkpoint",
        sa.Column("id", _TEXT, nullable=False),
        sa.Column("instance", _TEXT, nullable=False),
        sa.Column("listing_key", sa.LargeBinary(), nullable=False),
        sa.Column("request_key", sa.LargeBinary()),
        sa.Column("revision_key", sa.LargeBinary()),
        sa.Column("state", _TEXT, nullable=False),
        sa.Column("snapshots", sa.JSON(), nullable=False),
        sa.Column("head_task_id", _TEXT, nullable=False),
        sa.Column("history_sequence", sa.BigInteger(), nullable=False),
        sa.Column("created_at", sa.DateTime(timezone=True), nullable=False),
        sa.Column("failed_at", sa.Double()),
        sa.PrimaryKeyConstraint("id", name="pk_checkpoint"),
        sa.UniqueConstraint("request_key", name="uq_checkpoint_request_key"),
        sa.ForeignKeyConstraint(["instance"], ["instance.id"], name="fk_checkpoint_instance"),
        sa.ForeignKeyConstraint(
            ["revision_key"], ["prepared_revision.key"], name="fk_checkpoint_revision_key"
        ),
    )
    for column in ("instance", "listing_key", "revision_key", "state"):
        op.create_index(f"ix_checkpoint_{column}", "checkpoint", [column])
    op.create_table(
        "history_reference",
        sa.Column("owner", _TEXT, nullable=False),
        sa.Column("instance", _TEXT, nullable=False),
        sa.Column("last_task", sa.BigInteger(), nullable=False),
        sa.PrimaryKeyConstraint("owner", "instance", name="pk_history_reference"),
    )
    op.create_index("ix_history_reference_instance", "history_reference", ["instance"])
