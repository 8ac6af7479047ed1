"""Store what an actor needs at run time: its adapter, credential references and skills."""

from __future__ import annotations

from typing import Final

import sqlalchemy as sa
from alembic import op

revision: Final = "0002"
down_revision: Final = "0001"
branch_labels: Final = None
depends_on: Final = None


def upgrade() -> None:
    """Add the `prepared_member.runtime` column and the `prepared_skill` table."""
    op.add_column("prepared_member", sa.Column("runtime", sa.JSON(none_as_null=True)))
    op.create_table(
        "prepared_skill",
        sa.Column("revision_key", sa.LargeBinary(), nullable=False),
        sa.Column("digest", sa.Text().with_variant(sa.Text(collation="C"), "postgresql"), nullable=False),
        sa.Column("archive", sa.LargeBinary(), nullable=False),
        sa.PrimaryKeyConstraint("revision_key", "digest", name="pk_prepared_skill"),
        sa.ForeignKeyConstraint(
            ["revision_key"],
            ["prepared_revision.key"],
            name="fk_prepared_skill_revision_key",
            ondelete="CASCADE",
        ),
    )
