"""SQL statements for instances, the listing index, prepared revisions and shares.

The `listing` table contains one sorted list of instance IDs for each combination of namespace, creator and
label. A page of results is a range scan over one list.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from datetime import datetime
from functools import cache
from typing import Any, Final

from sqlalchemy import (
    Column,
    ColumnElement,
    Connection,
    Select,
    Table,
    TextClause,
    bindparam,
    delete,
    exists,
    func,
    insert,
    or_,
    select,
    text,
    update,
)
from sqlalchemy.dialects import postgresql, sqlite

from kagent_apply.model.instance import (
    AgentName,
    Instance,
    InstanceName,
    Lease,
    PreparedRevision,
    Share,
    State,
)
from kagent_apply.model.requests import Page, ShareName
from kagent_apply.store.interface import LeaseRequest, TaskOpenError
from kagent_apply.store.schema import (
    CHECKPOINT,
    INSTANCE,
    LISTING,
    MUTABLE_COLUMNS,
    PREPARED_MEMBER,
    PREPARED_REVISION,
    PREPARED_SKILL,
    SECONDS,
    SHARE,
    TASK,
    Now,
    immutable_values,
    listing_keys,
    matching_keys,
    mutable_values,
    pinned_revision_key,
    prepared_member_values,
    read_instance,
    read_revision,
    read_shares,
    request_key,
    revision_key,
    revision_values,
    share_values,
)


class InsertIfAbsent:
    """An `INSERT ... ON CONFLICT DO NOTHING` statement that works on SQLite and PostgreSQL.

    `computed` gives SQL expressions for the columns that the database calculates, such as a lease's expiry
    time.
    """

    def __init__(self, table: Table, *unique: Column[Any], computed: Mapping[str, Any] | None = None) -> None:
        values = dict(computed or {})
        for_postgresql = postgresql.insert(table).on_conflict_do_nothing(index_elements=unique)
        for_sqlite = sqlite.insert(table).on_conflict_do_nothing(index_elements=unique)
        self._statements = {
            "postgresql": (for_postgresql.values(values) if values else for_postgresql).returning(*unique),
            "sqlite": (for_sqlite.values(values) if values else for_sqlite).returning(*unique),
        }

    def execute(self, connection: Connection, values: dict[str, Any]) -> bool:
        """Insert one row. Return False if it already exists."""
        return connection.execute(self._statements[connection.dialect.name], values).first() is not None


_LEASE_COLUMNS: Final[dict[str, Any]] = {
    "holder": bindparam("holder"),
    "held_until": Now() + bindparam("seconds", type_=SECONDS),
}
"""The column values that set a lease. If `holder` is null, `held_until` is the time of release."""

_SAME_VERSION: Final = (
    INSTANCE.c.id == bindparam("same_id"),
    INSTANCE.c.version == bindparam("same_version"),
)
_RELEASE_ALL: Final = (
    update(INSTANCE)
    .where(INSTANCE.c.operation.is_not(None), INSTANCE.c.holder.is_not(None))
    .values({"holder": None, "held_until": Now()})
)
_ORPHANED: Final = (
    select(INSTANCE.c.namespace, INSTANCE.c.id)
    .where(INSTANCE.c.operation.is_not(None), INSTANCE.c.held_until <= Now())
    .order_by(INSTANCE.c.held_until)
    .limit(bindparam("limit"))
)

_COUNTS: Final = (
    select(INSTANCE.c.state, func.count())
    .where(INSTANCE.c.revision_key.is_not(None))  # Excludes deleted instances by using the index.
    .group_by(INSTANCE.c.state)
)

SELECT_INSTANCE: Final = select(INSTANCE, (INSTANCE.c.held_until <= Now()).label("expired"))
"""Selects the columns that `read_instance` expects."""


_INSERT_INSTANCE: Final = InsertIfAbsent(INSTANCE, INSTANCE.c.request_key, computed=_LEASE_COLUMNS)
_REPLACE: Final = (
    update(INSTANCE)
    .where(*_SAME_VERSION)
    .values(
        {
            **{name: bindparam(name) for name in MUTABLE_COLUMNS},
            **_LEASE_COLUMNS,
            "active_at": Now(),
            "version": INSTANCE.c.version + 1,
        }
    )
)
_TOMBSTONE: Final = _REPLACE.values({INSTANCE.c.revision_key: None})
"""The update for a deleted instance: `_REPLACE`, plus clearing `revision_key`.

Other updates omit that column to avoid rewriting its index.
"""

_RENEW: Final = (
    update(INSTANCE)
    .where(
        *_SAME_VERSION,
        or_(
            INSTANCE.c.holder.is_(None),
            INSTANCE.c.holder == bindparam("holder"),
            INSTANCE.c.held_until <= Now(),
        ),
    )
    .values({**_LEASE_COLUMNS, "version": INSTANCE.c.version + 1})
)
_RELEASE: Final = _RELEASE_ALL.where(INSTANCE.c.holder == bindparam("owner"))

_BY_NAME: Final = SELECT_INSTANCE.where(
    INSTANCE.c.id == bindparam("id"), INSTANCE.c.namespace == bindparam("namespace")
)
_BY_REQUEST: Final = SELECT_INSTANCE.where(INSTANCE.c.request_key == bindparam("request_key"))


def insert_instance(connection: Connection, instance: Instance, lease_request: LeaseRequest) -> bool:
    """Insert an instance. Return False if its `request_id` is already used."""
    values = {**immutable_values(instance), **mutable_values(instance), **_lease_values(lease_request)}
    more = {"version": instance.version, "revision_key": pinned_revision_key(instance)}
    return _INSERT_INSTANCE.execute(connection, {**values, **more})


def replace_instance(
    connection: Connection, before: Instance, after: Instance, lease_request: LeaseRequest | None
) -> Instance | None:
    """Update an instance by compare-and-swap. Return the new version, or None on conflict."""
    values = {**_version_values(before), **mutable_values(after), **_lease_values(lease_request)}
    statement = _TOMBSTONE if after.status.state is State.DELETED else _REPLACE
    return (
        _next_version(before, after, lease_request)
        if connection.execute(statement, values).rowcount
        else None
    )


def renew_lease(connection: Connection, instance: Instance, lease_request: LeaseRequest) -> Instance | None:
    """Extend the lease on an instance's operation and return the updated instance.

    Return None if the instance was modified since it was read, or another replica holds a valid lease.
    Renewal increments the instance's `version`, which makes a concurrent takeover by another replica fail.
    """
    values = {**_version_values(instance), **_lease_values(lease_request)}
    return (
        _next_version(instance, instance, lease_request)
        if connection.execute(_RENEW, values).rowcount
        else None
    )


def release_leases(connection: Connection, holder: str) -> int:
    """Release all operation leases of the replica `holder`, and return how many it had."""
    return connection.execute(_RELEASE, {"owner": holder}).rowcount


def release_all_leases(connection: Connection) -> None:
    """Release every replica's leases on operations and tasks."""
    connection.execute(_RELEASE_ALL)
    connection.execute(update(TASK).where(TASK.c.ended_at.is_(None)).values(holder=None, held_until=0))


def find_instance(connection: Connection, name: InstanceName) -> Instance | None:
    """Look up an instance by namespace and ID."""
    found = connection.execute(_BY_NAME, {"id": name.id, "namespace": name.namespace}).mappings().first()
    return None if found is None else read_instance(found)


def find_by_request(connection: Connection, creator: str, namespace: str, request_id: str) -> Instance | None:
    """Look up the instance that was created with `request_id`."""
    key = request_key(creator, namespace, request_id)
    found = connection.execute(_BY_REQUEST, {"request_key": key}).mappings().first()
    return None if found is None else read_instance(found)


def list_orphaned(connection: Connection, limit: int) -> Sequence[InstanceName]:
    """List instances with an unfinished operation and no valid lease, oldest first."""
    rows = connection.execute(_ORPHANED, {"limit": limit})
    return [InstanceName(namespace, found) for namespace, found in rows]


def count_states(connection: Connection) -> Mapping[State, int]:
    """Count instances by state, excluding deleted ones."""
    return {State(state): count for state, count in connection.execute(_COUNTS)}


def count_revisions(connection: Connection) -> Mapping[tuple[AgentName, str], int]:
    """Count instances by agent and revision, excluding deleted ones."""
    columns = INSTANCE.c.namespace, INSTANCE.c.harness, INSTANCE.c.agent_template, INSTANCE.c.revision
    query = select(*columns, func.count()).where(INSTANCE.c.revision_key.is_not(None)).group_by(*columns)
    return {(AgentName(*row[:3]), row[3]): row[4] for row in connection.execute(query)}


def find_idle(connection: Connection, since: datetime, after: str) -> tuple[str, InstanceName] | None:
    """Return the creator and name of the first instance, with an ID above `after`, that is idle since then.

    It has had no operation and no change to a task since that time, and no task is running.
    """
    is_running = TASK.c.ended_at.is_(None) & TASK.c.holder.is_not(None)
    is_used = exists().where(
        TASK.c.instance == INSTANCE.c.id, is_running | (TASK.c.status_micros > int(since.timestamp() * 1e6))
    )
    query = select(INSTANCE.c.creator, INSTANCE.c.namespace, INSTANCE.c.id).where(
        INSTANCE.c.revision_key.is_not(None), INSTANCE.c.id > after, INSTANCE.c.updated_at < since, ~is_used
    )
    row = connection.execute(query.order_by(INSTANCE.c.id).limit(1)).first()
    return None if row is None else (row[0], InstanceName(row[1], row[2]))


def _next_version(before: Instance, after: Instance, lease_request: LeaseRequest | None) -> Instance:
    lease = None if lease_request is None else Lease(lease_request.holder, expired=lease_request.seconds <= 0)
    return dataclasses.replace(after, version=before.version + 1, lease=lease)


def _version_values(instance: Instance) -> dict[str, Any]:
    return {"same_id": instance.id, "same_version": instance.version}


def _lease_values(lease_request: LeaseRequest | None) -> dict[str, Any]:
    if lease_request is None:
        return {"holder": None, "seconds": 0.0}
    return {"holder": lease_request.holder, "seconds": lease_request.seconds}


_SHORT_LIST_SIZE: Final = 1000
"""A list filter is considered cheap to scan if at most this many matching instances remain."""

_DELETE_LISTING: Final = delete(LISTING).where(
    LISTING.c.instance == bindparam("owner"), LISTING.c.key.in_(bindparam("keys", expanding=True))
)

_PROBE_LIST_LENGTH: Final = (
    select(LISTING.c.instance)
    .where(LISTING.c.key == bindparam("in_key"), LISTING.c.instance > bindparam("after"))
    .order_by(LISTING.c.instance)
    .offset(_SHORT_LIST_SIZE)
    .limit(1)
)


def index_instance(connection: Connection, instance: Instance) -> None:
    """Add an instance to the `listing` table, which finds instances by namespace, creator and label."""
    keys = {f"key{index}": key for index, key in enumerate(listing_keys(instance))}
    connection.execute(_insert_statement(len(keys)), {**keys, "instance": instance.id})


def unindex_instance(connection: Connection, instance: Instance) -> None:
    """Remove an instance from the `listing` table, so that list requests no longer return it."""
    connection.execute(_DELETE_LISTING, {"owner": instance.id, "keys": list(listing_keys(instance))})


@cache
def _insert_statement(lists: int) -> TextClause:
    """Build one INSERT that adds `lists` rows to the `listing` table. Separate INSERTs are slower."""
    rows = ", ".join(f"(:key{index}, :instance)" for index in range(lists))
    return text(f"INSERT INTO {LISTING.name} (key, instance) VALUES {rows}")  # noqa: S608


def list_instances(
    connection: Connection, namespace: str, creator: str | None, match_labels: Mapping[str, str], page: Page
) -> Sequence[Instance]:
    """Return up to `page.limit + 1` matching instances, ordered by ID."""
    keys = sort_short_lists_first(connection, matching_keys(namespace, creator, match_labels), page.after)
    rows = connection.execute(page_statement(len(keys)), page_values(keys, page)).mappings()
    return [read_instance(row) for row in rows]


def sort_short_lists_first(connection: Connection, keys: Sequence[bytes], after: str) -> Sequence[bytes]:
    """Order a list request's filters so that those matching few instances come first.

    Each of `keys` stands for one filter, such as a label. The query scans the matches of the first filter,
    so it is faster if there are few.
    """
    if len(keys) == 1:
        return keys
    return sorted(keys, key=lambda key: _is_long(connection, key, after))


@cache
def page_statement(lists: int) -> Select[Any]:
    """Build a query for one page of the instances that match every filter. `lists` is the filter count.

    It scans the IDs that match the first filter and checks each against the others. The IDs are selected in
    a subquery, because with a plain join PostgreSQL scans the instance table.
    """
    entry = LISTING.alias("entry")
    others = [_is_in(f"key{index}", entry.c.instance) for index in range(1, lists)]
    ids = (
        select(entry.c.instance)
        .where(entry.c.key == bindparam("key0"), entry.c.instance > bindparam("after"), *others)
        .order_by(entry.c.instance)
        .limit(bindparam("limit"))
        .subquery("ids")
    )
    return SELECT_INSTANCE.join_from(ids, INSTANCE, INSTANCE.c.id == ids.c.instance).order_by(INSTANCE.c.id)


def page_values(keys: Sequence[bytes], page: Page) -> dict[str, Any]:
    """Return the bind parameters for `page_statement`."""
    values = {f"key{index}": key for index, key in enumerate(keys)}
    return {**values, "after": page.after, "limit": page.limit + 1}


def _is_long(connection: Connection, key: bytes, after: str) -> bool:
    return connection.execute(_PROBE_LIST_LENGTH, {"in_key": key, "after": after}).first() is not None


def _is_in(key: str, instance: ColumnElement[str]) -> ColumnElement[bool]:
    """Build an SQL condition that is true if `instance` matches one filter of a list request.

    `key` names the bind parameter that identifies the filter. The condition avoids EXISTS, which would make
    PostgreSQL read every instance that matches the filter.
    """
    other = LISTING.alias(f"of_{key}")
    row = select(other.c.key).where(other.c.key == bindparam(key), other.c.instance == instance)
    return row.limit(1).scalar_subquery().is_not(None)


_REVISION_BY_KEY: Final = PREPARED_REVISION.c.key == bindparam("target_key")

_INSERT_MEMBERS: Final = insert(PREPARED_MEMBER)

_ACTOR_TEMPLATES: Final = select(PREPARED_REVISION.c.namespace, PREPARED_MEMBER.c.actor_template).join(
    PREPARED_MEMBER
)
_BUSY: Final = SELECT_INSTANCE.where(INSTANCE.c.operation.is_not(None))

_INSERT_REVISION: Final = InsertIfAbsent(PREPARED_REVISION, PREPARED_REVISION.c.key)
_LOCK_REVISION_SHARED: Final = (
    select(PREPARED_REVISION.c.key).where(_REVISION_BY_KEY).with_for_update(read=True, key_share=True)
)
_LOCK_REVISION: Final = select(PREPARED_REVISION.c.key).where(_REVISION_BY_KEY).with_for_update()
_DELETE_UNUSED_REVISION: Final = delete(PREPARED_REVISION).where(
    _REVISION_BY_KEY,
    ~exists().where(INSTANCE.c.revision_key == bindparam("target_key")),
    ~exists().where(CHECKPOINT.c.revision_key == bindparam("target_key")),
)
_INSERT_SKILL: Final = InsertIfAbsent(PREPARED_SKILL, *PREPARED_SKILL.primary_key)
_SKILLS_OF_REVISION: Final = PREPARED_SKILL.c.revision_key == bindparam("target_key")
_LIST_SKILLS: Final = select(PREPARED_SKILL.c.digest).where(_SKILLS_OF_REVISION)
_FIND_REVISION: Final = (
    select(PREPARED_REVISION, PREPARED_MEMBER)
    .join(PREPARED_MEMBER)
    .where(_REVISION_BY_KEY)
    .order_by(PREPARED_MEMBER.c.place)
)


def ensure_revision(connection: Connection, revision: PreparedRevision) -> None:
    """Insert a revision if needed and lock it against deletion until the transaction ends.

    If another transaction is deleting the revision, this waits and inserts it again. SQLite has a single
    writer and ignores the lock.
    """
    parameters = {"target_key": revision_key(revision.agent, revision.revision)}
    while connection.execute(_LOCK_REVISION_SHARED, parameters).first() is None:
        if _INSERT_REVISION.execute(connection, revision_values(revision)):
            connection.execute(_INSERT_MEMBERS, prepared_member_values(revision))
            return


def ensure_skills(connection: Connection, revision: PreparedRevision) -> None:
    """Insert the skills that a stored revision does not have yet."""
    if not revision.skills:
        return
    key = revision_key(revision.agent, revision.revision)
    for digest in sorted(revision.skills.keys() - set(connection.scalars(_LIST_SKILLS, {"target_key": key}))):
        row = {"revision_key": key, "digest": digest, "archive": revision.skills[digest]}
        _INSERT_SKILL.execute(connection, row)


def switch_revision(
    connection: Connection, before: Instance, after: Instance, revision: PreparedRevision, lease: LeaseRequest
) -> Instance | None:
    """Replace an instance and its revision. Return None on conflict. Raise TaskOpenError during a turn."""
    # Accepting a message locks the same row, so no task can start between the check and the switch.
    same = INSTANCE.c.id == before.id
    if connection.scalar(select(INSTANCE.c.version).where(same).with_for_update()) != before.version:
        return None
    if connection.scalar(select(exists().where(TASK.c.instance == before.id, TASK.c.ended_at.is_(None)))):
        raise TaskOpenError
    ensure_revision(connection, revision)
    ensure_skills(connection, revision)
    values = {"revision": after.revision, "revision_key": pinned_revision_key(after)}
    connection.execute(update(INSTANCE).where(same).values(values))
    delete_revision_if_unused(connection, before.agent, before.revision)
    return replace_instance(connection, before, after, lease)


def find_skill(connection: Connection, agent: AgentName, revision: str, digest: str) -> bytes | None:
    """Load the archive of one skill."""
    query = select(PREPARED_SKILL.c.archive).where(_SKILLS_OF_REVISION, PREPARED_SKILL.c.digest == digest)
    archive: bytes | None = connection.scalar(query, {"target_key": revision_key(agent, revision)})
    return archive


def delete_revision_if_unused(connection: Connection, agent: AgentName, revision: str) -> None:
    """Delete a stored revision if no instance or checkpoint uses it.

    The revision's row is locked first, which waits for any transaction that is creating an instance of it.
    The DELETE is a separate statement, so that it sees such a new instance and keeps the revision.
    """
    parameters = {"target_key": revision_key(agent, revision)}
    connection.execute(_LOCK_REVISION, parameters)
    connection.execute(_DELETE_UNUSED_REVISION, parameters)


def find_revision(connection: Connection, agent: AgentName, revision: str) -> PreparedRevision | None:
    """Load a revision and its members in one statement, for a consistent result."""
    rows = connection.execute(_FIND_REVISION, {"target_key": revision_key(agent, revision)}).mappings().all()
    return read_revision(rows) if rows else None


def list_actor_templates(connection: Connection) -> Mapping[str, Sequence[str]]:
    """Return the ActorTemplate names of all stored revisions and unfinished updates, by namespace."""
    names = {(namespace, name) for namespace, name in connection.execute(_ACTOR_TEMPLATES)}
    for instance in map(read_instance, connection.execute(_BUSY).mappings()):
        previous = (member.previous_template for member in instance.members)
        names.update((instance.agent.namespace, name) for name in previous if name)
    found: dict[str, list[str]] = {}
    for namespace, name in sorted(names):
        found.setdefault(namespace, []).append(name)
    return found


_LOCK_LIVE_INSTANCE: Final = (
    select(INSTANCE.c.id)
    .where(INSTANCE.c.id == bindparam("instance"), INSTANCE.c.namespace == bindparam("namespace"))
    .where(INSTANCE.c.state != State.DELETED.value)
    .with_for_update(read=True)
)

_INSERT_SHARE: Final = insert(SHARE)

_SHARE_PAGE: Final = (
    select(SHARE)
    .where(SHARE.c.instance == bindparam("instance"), SHARE.c.namespace == bindparam("namespace"))
    .where(SHARE.c.id > bindparam("after"))
    .order_by(SHARE.c.id)
    .limit(bindparam("limit"))
)

_SHARE_BY_DIGEST: Final = select(SHARE).where(SHARE.c.digest == bindparam("digest"))

_DELETE_SHARE: Final = delete(SHARE).where(
    SHARE.c.id == bindparam("target_key"),
    SHARE.c.namespace == bindparam("of_namespace"),
    SHARE.c.creator == bindparam("of_creator"),
)

_DELETE_INSTANCE_SHARES: Final = delete(SHARE).where(SHARE.c.instance == bindparam("of_instance"))


def insert_share(connection: Connection, share: Share) -> bool:
    """Insert a share. Return False if its instance is unknown or deleted.

    The instance row is locked so that a concurrent deletion cannot leave the share behind.
    """
    instance = {"instance": share.instance, "namespace": share.namespace}
    if connection.execute(_LOCK_LIVE_INSTANCE, instance).first() is None:
        return False
    connection.execute(_INSERT_SHARE, share_values(share))
    return True


def list_shares(connection: Connection, instance: InstanceName, page: Page) -> Sequence[Share]:
    """Return up to `page.limit + 1` shares of an instance, ordered by ID."""
    parameters = {"instance": instance.id, "namespace": instance.namespace}
    rows = connection.execute(_SHARE_PAGE, {**parameters, "after": page.after, "limit": page.limit + 1})
    return read_shares(rows.mappings())


def find_share(connection: Connection, digest: bytes) -> Share | None:
    """Look up a share by the digest of its token."""
    found = read_shares(connection.execute(_SHARE_BY_DIGEST, {"digest": digest}).mappings())
    return found[0] if found else None


def delete_share(connection: Connection, name: ShareName, creator: str) -> bool:
    """Delete a share owned by `creator`. Return False if there is no such share."""
    parameters = {"target_key": name.id, "of_namespace": name.namespace, "of_creator": creator}
    return connection.execute(_DELETE_SHARE, parameters).rowcount > 0


def delete_shares(connection: Connection, instance: str) -> None:
    """Delete all shares of an instance."""
    connection.execute(_DELETE_INSTANCE_SHARES, {"of_instance": instance})
