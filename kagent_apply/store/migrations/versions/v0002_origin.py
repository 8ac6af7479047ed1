"""Add the table that tells a database from a restored backup of it."""

from __future__ import annotations

import sqlalchemy as sa
from alembic import op

revision = "0002"
down_revision = "0001"


def upgrade() -> None:
    """Create the table."""
    op.create_table(
        "origin",
        sa.Column("fingerprint", sa.Text().with_variant(sa.Text(collation="C"), "postgresql")),
        sa.PrimaryKeyConstraint("fingerprint", name="pk_origin"),
        if_not_exists=True,
    )
