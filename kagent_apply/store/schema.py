"""How values are kept alike in SQLite and PostgreSQL, and the clock of either.

The tables as they are now; `migrations` has how they came to be so.

Digests that stand for texts of any length, so that an index entry has one size on every database.

Values as rows, and rows as values.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
import re
from datetime import UTC, datetime
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final

from sqlalchemy import (
    JSON,
    BigInteger,
    Boolean,
    Column,
    DateTime,
    Double,
    ForeignKey,
    Index,
    Integer,
    LargeBinary,
    MetaData,
    SmallInteger,
    Table,
    Text,
    text,
)
from sqlalchemy.ext.compiler import compiles
from sqlalchemy.sql.functions import FunctionElement
from sqlalchemy.types import TypeDecorator

from kagent_apply.model.instance import (
    AgentName,
    Failure,
    FailureReason,
    Instance,
    Lease,
    LifecycleStatus,
    Member,
    MemberProgress,
    Operation,
    Permission,
    PreparedMember,
    PreparedRevision,
    Share,
    State,
)
from kagent_apply.store.interface import StoreError

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from sqlalchemy import Dialect, RowMapping
    from sqlalchemy.sql.compiler import SQLCompiler


_UNSTORABLE: Final = re.compile("[\0\ud800-\udfff]")


JSON_VALUE: Final = JSON(none_as_null=True)
"""JSON in ASCII, with escapes for what a database may have no place for."""

DIGEST: Final = LargeBinary()
COUNT: Final = BigInteger()
SECONDS: Final[Double[float]] = Double()
"""Seconds since 1970 of the database's clock."""

METADATA: Final = MetaData(
    naming_convention={
        "pk": "pk_%(table_name)s",
        "fk": "fk_%(table_name)s_%(column_0_name)s",
        "uq": "uq_%(table_name)s_%(column_0_name)s",
        "ix": "ix_%(table_name)s_%(column_0_name)s",
    }
)

_KEY_CACHE_SIZE: Final = 1024
"""Digests that are remembered: instances of one agent have the same ones again and again."""

Label = tuple[str, str]
"""A label's key and value."""

Values = dict[str, Any]
"""What is stored, by column."""


MUTABLE_COLUMNS: Final = ("state", "operation", "claim", "issued", "failure", "members", "updated_at")
"""The columns that a replacement changes, but for the version, the hold, and what a deletion changes."""


class PlainText(TypeDecorator[str]):
    """Text that both databases hold and compare alike, by code point.

    A null character or half a surrogate pair is StoreError: PostgreSQL and UTF-8 have no place for these.
    """

    impl = Text
    cache_ok = True

    def load_dialect_impl(self, dialect: Dialect) -> Any:
        """Text in the order of its bytes, whatever the database's locale."""
        return dialect.type_descriptor(Text(collation="C" if dialect.name == "postgresql" else None))

    def process_bind_param(self, value: str | None, dialect: Dialect) -> str | None:  # noqa: ARG002
        """Refuse what cannot be stored."""
        if value is not None and _UNSTORABLE.search(value):
            raise StoreError("the store cannot hold a text with a null character or half a surrogate pair")
        return value


class UtcTime(TypeDecorator[datetime]):
    """A point in time, to the microsecond; ValueError for one without a time zone."""

    impl = DateTime(timezone=True)
    cache_ok = True

    def process_bind_param(self, value: datetime | None, dialect: Dialect) -> datetime | None:  # noqa: ARG002
        """The same time in UTC."""
        if value is None:
            return None
        if value.tzinfo is None:
            raise ValueError("a time without a time zone cannot be stored")
        return value.astimezone(UTC)

    def process_result_value(self, value: datetime | None, dialect: Dialect) -> datetime | None:  # noqa: ARG002
        """The time in UTC; SQLite keeps no zone, and no other was stored."""
        if value is None:
            return None
        return value.replace(tzinfo=UTC) if value.tzinfo is None else value.astimezone(UTC)


class Now(FunctionElement[float]):
    """The database's clock at the time of the statement, in seconds since 1970."""

    type = SECONDS
    inherit_cache = True
    name = "now"


@compiles(Now, "sqlite")
def _compile_now_sqlite(element: Now, compiler: SQLCompiler, **options: Any) -> str:  # noqa: ARG001
    return "((julianday('now') - 2440587.5) * 86400.0)"


@compiles(Now, "postgresql")
def _compile_now_postgresql(element: Now, compiler: SQLCompiler, **options: Any) -> str:  # noqa: ARG001
    return "CAST(extract(epoch FROM clock_timestamp()) AS double precision)"


PREPARED_REVISION: Final = Table(
    "prepared_revision",
    METADATA,
    Column("key", DIGEST, primary_key=True),
    Column("namespace", PlainText, nullable=False),
    Column("harness", PlainText, nullable=False),
    Column("agent_template", PlainText, nullable=False),
    Column("revision", PlainText, nullable=False),
    Column("target", PlainText, nullable=False),
    Column("labels", JSON_VALUE, nullable=False),
)
"""What living instances were created from, by `revision_key`; it goes with the last of them."""

PREPARED_MEMBER: Final = Table(
    "prepared_member",
    METADATA,
    Column("revision_key", ForeignKey("prepared_revision.key", ondelete="CASCADE"), primary_key=True),
    Column("place", Integer, primary_key=True),
    Column("path", PlainText, nullable=False),
    Column("actor_template", PlainText, nullable=False),
    Column("spec_digest", PlainText, nullable=False),
    Column("manifest", LargeBinary, nullable=False),
    Column("egress", JSON_VALUE),
)
"""One runtime boundary of a revision; `place` is its place among them."""

INSTANCE: Final = Table(
    "instance",
    METADATA,
    Column("id", PlainText, primary_key=True),
    Column("namespace", PlainText, nullable=False),
    Column("creator", PlainText, nullable=False),
    Column("request_id", PlainText, nullable=False),
    Column("request_key", DIGEST, nullable=False, unique=True),
    Column("harness", PlainText, nullable=False),
    Column("agent_template", PlainText, nullable=False),
    Column("revision", PlainText, nullable=False),
    Column(
        "revision_key",
        ForeignKey("prepared_revision.key", deferrable=True, initially="DEFERRED"),
    ),
    Column("labels", JSON_VALUE, nullable=False),
    Column("state", SmallInteger, nullable=False),
    Column("operation", SmallInteger),
    Column("claim", COUNT, nullable=False),
    Column("issued", Boolean, nullable=False),
    Column("failure", JSON_VALUE),
    Column("members", JSON_VALUE, nullable=False),
    Column("holder", PlainText),
    Column("held_until", SECONDS),
    Column("version", COUNT, nullable=False),
    Column("created_at", UtcTime, nullable=False),
    Column("updated_at", UtcTime, nullable=False),
)
"""Instances, also those that are deleted: these have no `revision_key` any more.

`held_until` is when a hold ends or ended, or since when an operation has been without one.
"""

Index(
    "ix_instance_revision_key",
    INSTANCE.c.revision_key,
    sqlite_where=INSTANCE.c.revision_key.is_not(None),
    postgresql_where=INSTANCE.c.revision_key.is_not(None),
)
Index(
    "ix_instance_held_until",
    INSTANCE.c.held_until,
    sqlite_where=text("operation IS NOT NULL"),
    postgresql_where=text("operation IS NOT NULL"),
)

LISTING: Final = Table(
    "listing",
    METADATA,
    Column("key", DIGEST, primary_key=True),
    Column("instance", PlainText, primary_key=True),
    sqlite_with_rowid=False,
)
"""In which lists an instance is that is not deleted, by `listing_key`: a page is a range of the key."""

SHARE: Final = Table(
    "share",
    METADATA,
    Column("id", PlainText, primary_key=True),
    Column("namespace", PlainText, nullable=False),
    Column("instance", ForeignKey("instance.id", ondelete="CASCADE"), nullable=False),
    Column("creator", PlainText, nullable=False),
    Column("permission", SmallInteger, nullable=False),
    Column("created_at", UtcTime, nullable=False),
    Column("digest", DIGEST, nullable=False, unique=True),
)
"""Shares of instances that are not deleted."""

Index("ix_share_instance", SHARE.c.instance, SHARE.c.id)


def request_key(creator: str, namespace: str, request_id: str) -> bytes:
    """What a `request_id` is taken by: per creator and namespace."""
    return _digest("request", creator, namespace, request_id)


@lru_cache(_KEY_CACHE_SIZE)
def revision_key(agent: AgentName, revision: str) -> bytes:
    """What a prepared revision is kept by."""
    return _digest("revision", agent.namespace, agent.harness, agent.agent_template, revision)


@lru_cache(_KEY_CACHE_SIZE)
def listing_key(namespace: str, creator: str | None, label: Label | None) -> bytes:
    """What a list of instances is kept by: of one creator or of all, with one label or with any."""
    return _digest("listing", namespace, creator, label)


def listing_keys(instance: Instance) -> Iterator[bytes]:
    """Every list that an instance is in."""
    for creator in (None, instance.creator):
        for label in (None, *instance.labels.items()):
            yield listing_key(instance.agent.namespace, creator, label)


def matching_keys(namespace: str, creator: str | None, match_labels: Mapping[str, str]) -> list[bytes]:
    """The lists that an instance has to be in, all of them, to be what is asked for."""
    labels = match_labels.items() or [None]
    return [listing_key(namespace, creator, label) for label in labels]


def _digest(*parts: str | Label | None) -> bytes:
    return hashlib.sha256(json.dumps(parts).encode()).digest()


def immutable_values(instance: Instance) -> Values:
    """What an instance keeps for life."""
    agent = instance.agent
    return {
        "id": instance.id,
        "namespace": agent.namespace,
        "harness": agent.harness,
        "agent_template": agent.agent_template,
        "creator": instance.creator,
        "request_id": instance.request_id,
        "request_key": request_key(instance.creator, agent.namespace, instance.request_id),
        "revision": instance.revision,
        "labels": dict(instance.labels),
        "created_at": instance.created_at,
    }


def mutable_values(instance: Instance) -> Values:
    """What is stored in the columns of `CHANGING`."""
    status = instance.status
    return {
        "state": status.state.value,
        "operation": status.operation.value if status.operation else None,
        "claim": status.claim,
        "issued": status.issued,
        "failure": _failure_value(status.failure),
        "members": [_member_value(member) for member in instance.members],
        "updated_at": instance.updated_at,
    }


def pinned_revision_key(instance: Instance) -> bytes | None:
    """The key of the revision that an instance needs; a deleted one needs none."""
    if instance.status.state is State.DELETED:
        return None
    return revision_key(instance.agent, instance.revision)


def read_instance(row: RowMapping) -> Instance:
    """The instance of a row of `instance` and whether its lease has `lapsed`."""
    return Instance(
        id=row["id"],
        agent=_read_agent(row),
        creator=row["creator"],
        request_id=row["request_id"],
        revision=row["revision"],
        labels=row["labels"],
        status=_read_status(row),
        members=tuple(_read_member(value) for value in row["members"]),
        created_at=row["created_at"],
        updated_at=row["updated_at"],
        lease=None if row["holder"] is None else Lease(row["holder"], bool(row["lapsed"])),
        version=row["version"],
    )


def revision_values(revision: PreparedRevision) -> Values:
    """The row of a prepared revision."""
    agent = revision.agent
    return {
        "key": revision_key(agent, revision.revision),
        "namespace": agent.namespace,
        "harness": agent.harness,
        "agent_template": agent.agent_template,
        "revision": revision.revision,
        "target": revision.target,
        "labels": dict(revision.labels),
    }


def prepared_member_values(revision: PreparedRevision) -> list[Values]:
    """The rows of a prepared revision's members."""
    key = revision_key(revision.agent, revision.revision)
    return [
        {
            "revision_key": key,
            "place": index,
            "path": member.path,
            "actor_template": member.actor_template,
            "spec_digest": member.spec_digest,
            "manifest": member.manifest,
            "egress": None if member.egress is None else [dict(rule) for rule in member.egress],
        }
        for index, member in enumerate(revision.members)
    ]


def read_revision(rows: Sequence[RowMapping]) -> PreparedRevision:
    """The revision of the rows of `prepared_revision` joined with each of its members, in their order."""
    first = rows[0]
    members = tuple(_read_prepared_member(row) for row in rows)
    return PreparedRevision(_read_agent(first), first["revision"], first["target"], first["labels"], members)


def share_values(share: Share) -> Values:
    """The row of a share."""
    return dataclasses.asdict(share) | {"permission": share.permission.value}


def read_shares(rows: Iterable[RowMapping]) -> list[Share]:
    """The shares of rows of `share`."""
    return [Share(**{**row, "permission": Permission(row["permission"])}) for row in rows]


def _read_agent(row: RowMapping) -> AgentName:
    return AgentName(row["namespace"], row["harness"], row["agent_template"])


def _read_status(row: RowMapping) -> LifecycleStatus:
    operation, failure = row["operation"], row["failure"]
    return LifecycleStatus(
        State(row["state"]),
        None if operation is None else Operation(operation),
        row["claim"],
        row["issued"],
        None if failure is None else Failure(FailureReason(failure["reason"]), failure["message"]),
    )


def _failure_value(failure: Failure | None) -> Values | None:
    return None if failure is None else {"reason": failure.reason.value, "message": failure.message}


def _member_value(member: Member) -> Values:
    return {
        "path": member.path,
        "actor": member.actor,
        "actor_template": member.actor_template,
        "uid": member.uid,
        "progress": member.progress.value,
    }


def _read_member(value: Mapping[str, Any]) -> Member:
    return Member(**{**value, "progress": MemberProgress(value["progress"])})


def _read_prepared_member(row: RowMapping) -> PreparedMember:
    egress = row["egress"]
    return PreparedMember(
        row["path"],
        row["actor_template"],
        row["spec_digest"],
        row["manifest"],
        None if egress is None else tuple(egress),
    )
