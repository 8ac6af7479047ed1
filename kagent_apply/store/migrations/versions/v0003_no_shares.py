"""Delete the shares, which let other callers into a conversation."""

from __future__ import annotations

from alembic import op

revision = "0003"
down_revision = "0002"


def upgrade() -> None:
    """Drop the table."""
    op.drop_table("share", if_exists=True)
