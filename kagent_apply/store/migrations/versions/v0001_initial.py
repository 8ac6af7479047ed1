"""The initial schema."""

from __future__ import annotations

from typing import Final

import sqlalchemy as sa
from alembic import op

revision: Final = "0001"
down_revision: Final = None

_TEXT: Final = sa.Text().with_variant(sa.Text(collation="C"), "postgresql")
_DIGEST: Final = sa.LargeBinary()
_KEY: Final = sa.BigInteger().with_variant(sa.Integer(), "sqlite")
_JSON: Final = sa.JSON(none_as_null=True)
_TIME: Final = sa.DateTime(timezone=True)


def upgrade() -> None:
    """Create all tables."""
    _prepared_revisions()
    _instances()
    _listing()
    _shares()
    _tasks()
    _checkpoints()


def _prepared_revisions() -> None:
    op.create_table(
        "prepared_revision",
        sa.Column("key", _DIGEST, nullable=False),
        sa.Column("namespace", _TEXT, nullable=False),
        sa.Column("harness", _TEXT, nullable=False),
        sa.Column("agent_template", _TEXT, nullable=False),
        sa.Column("revision", _TEXT, nullable=False),
        sa.Column("target", _TEXT, nullable=False),
        sa.Column("labels", _JSON, nullable=False),
        sa.PrimaryKeyConstraint("key", name="pk_prepared_revision"),
    )
    op.create_table(
        "prepared_member",
        sa.Column("revision_key", _DIGEST, nullable=False),
        sa.Column("place", sa.Integer(), nullable=False),
        sa.Column("path", _TEXT, nullable=False),
        sa.Column("actor_template", _TEXT, nullable=False),
        sa.Column("spec_digest", _TEXT, nullable=False),
        sa.Column("manifest", sa.LargeBinary(), nullable=False),
        sa.Column("egress", _JSON),
        sa.Column("runtime", _JSON),
        sa.PrimaryKeyConstraint("revision_key", "place", name="pk_prepared_member"),
        sa.ForeignKeyConstraint(
            ["revision_key"],
            ["prepared_revision.key"],
            name="fk_prepared_member_revision_key",
            ondelete="CASCADE",
        ),
    )
    op.create_table(
        "prepared_skill",
        sa.Column("revision_key", sa.LargeBinary(), nullable=False),
        sa.Column("digest", _TEXT, nullable=False),
        sa.Column("archive", sa.LargeBinary(), nullable=False),
        sa.PrimaryKeyConstraint("revision_key", "digest", name="pk_prepared_skill"),
        sa.ForeignKeyConstraint(
            ["revision_key"],
            ["prepared_revision.key"],
            name="fk_prepared_skill_revision_key",
            ondelete="CASCADE",
        ),
    )


def _instances() -> None:
    op.create_table(
        "instance",
        sa.Column("id", _TEXT, nullable=False),
        sa.Column("namespace", _TEXT, nullable=False),
        sa.Column("creator", _TEXT, nullable=False),
        sa.Column("request_id", _TEXT, nullable=False),
        sa.Column("request_key", _DIGEST, nullable=False),
        sa.Column("harness", _TEXT, nullable=False),
        sa.Column("agent_template", _TEXT, nullable=False),
        sa.Column("revision", _TEXT, nullable=False),
        sa.Column("revision_key", _DIGEST),
        sa.Column("labels", _JSON, nullable=False),
        sa.Column("state", sa.SmallInteger(), nullable=False),
        sa.Column("operation", sa.SmallInteger()),
        sa.Column("claim", sa.BigInteger(), nullable=False),
        sa.Column("issued", sa.Boolean(), nullable=False),
        sa.Column("failure", _JSON),
        sa.Column("members", _JSON, nullable=False),
        sa.Column("holder", _TEXT),
        sa.Column("held_until", sa.Double()),
        sa.Column("version", sa.BigInteger(), nullable=False),
        sa.Column("created_at", _TIME, nullable=False),
        sa.Column("updated_at", _TIME, nullable=False),
        sa.Column("active_at", sa.Double()),
        sa.Column("suspending_until", sa.Double()),
        sa.Column("forked_from", _TEXT),
        sa.Column("blocked", sa.Boolean(), nullable=False),
        sa.PrimaryKeyConstraint("id", name="pk_instance"),
        sa.UniqueConstraint("request_key", name="uq_instance_request_key"),
        sa.ForeignKeyConstraint(
            ["revision_key"],
            ["prepared_revision.key"],
            name="fk_instance_revision_key",
            deferrable=True,
            initially="DEFERRED",
        ),
    )
    _partial_index("revision_key", "revision_key IS NOT NULL")
    _partial_index("held_until", "operation IS NOT NULL")
    _partial_index("forked_from", "forked_from IS NOT NULL")


def _partial_index(column: str, condition: str) -> None:
    where = sa.text(condition)
    op.create_index(f"ix_instance_{column}", "instance", [column], sqlite_where=where, postgresql_where=where)


def _listing() -> None:
    op.create_table(
        "listing",
        sa.Column("key", _DIGEST, nullable=False),
        sa.Column("instance", _TEXT, nullable=False),
        sa.PrimaryKeyConstraint("key", "instance", name="pk_listing"),
        sqlite_with_rowid=False,
    )


def _shares() -> None:
    op.create_table(
        "share",
        sa.Column("id", _TEXT, nullable=False),
        sa.Column("namespace", _TEXT, nullable=False),
        sa.Column("instance", _TEXT, nullable=False),
        sa.Column("creator", _TEXT, nullable=False),
        sa.Column("permission", sa.SmallInteger(), nullable=False),
        sa.Column("created_at", _TIME, nullable=False),
        sa.Column("digest", _DIGEST, nullable=False),
        sa.PrimaryKeyConstraint("id", name="pk_share"),
        sa.UniqueConstraint("digest", name="uq_share_digest"),
        sa.ForeignKeyConstraint(["instance"], ["instance.id"], name="fk_share_instance", ondelete="CASCADE"),
    )
    op.create_index("ix_share_instance", "share", ["instance", "id"])


def _tasks() -> None:
    op.create_table(
        "task",
        sa.Column("key", _KEY, nullable=False),
        sa.Column("id", _TEXT, nullable=False),
        sa.Column("instance", _TEXT, nullable=False),
        sa.Column("path", _TEXT, nullable=False),
        sa.Column("parent", _TEXT, nullable=False),
        sa.Column("revision", _TEXT, nullable=False),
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


def _checkpoints() -> None:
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
