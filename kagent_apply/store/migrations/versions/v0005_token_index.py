"""Limit the index of tokens to lookups by token, so that PostgreSQL cannot scan it for all open tasks."""

from __future__ import annotations

import sqlalchemy as sa
from alembic import op

revision = "0005"
down_revision = "0004"


def upgrade() -> None:
    """Replace the index. It holds only open tasks."""
    where = sa.text("ended_at IS NULL AND token_digest IS NOT NULL")
    op.drop_index("ix_task_token")
    op.create_index(
        "ix_task_token", "task", ["token_digest"], unique=True, sqlite_where=where, postgresql_where=where
    )
