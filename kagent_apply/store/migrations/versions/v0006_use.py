"""Record when its creator last used an instance, and which checkpoints share snapshots."""

from __future__ import annotations

import sqlalchemy as sa
from alembic import op

revision = "0006"
down_revision = "0005"


def upgrade() -> None:
    """Add the columns. Who last changed an existing instance is unknown, so that change counts as use."""
    op.drop_index("ix_instance_updated_at")
    op.add_column("instance", sa.Column("used_at", sa.DateTime(timezone=True)))
    op.execute("UPDATE instance SET used_at = updated_at WHERE revision_key IS NOT NULL")
    if op.get_bind().dialect.name == "postgresql":
        # During a rolling upgrade, older replicas still create instances, which must expire too.
        op.alter_column("instance", "used_at", server_default=sa.func.now())
    live = sa.text("revision_key IS NOT NULL")
    op.create_index(
        "ix_instance_used_at", "instance", ["used_at", "id"], sqlite_where=live, postgresql_where=live
    )

    op.add_column(
        "checkpoint", sa.Column("shares_with", sa.Text().with_variant(sa.Text(collation="C"), "postgresql"))
    )
    op.create_index("ix_checkpoint_shares_with", "checkpoint", ["shares_with"])
