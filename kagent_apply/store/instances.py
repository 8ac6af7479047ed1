"""Write the row of an instance, together with the lease on its operation.

Replicas change an instance by compare-and-swap: each UPDATE names the `version` that its caller last read,
and does nothing if another write has raised that version since. The functions take a connection, so that the
stores can combine them with writes to other tables in one transaction.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from datetime import datetime
from typing import Any, Final

from sqlalchemy import Boolean, Connection, bindparam, case, exists, func, or_, select, update

from kagent_apply.model.errors import unknown_state
from kagent_apply.model.instance import Instance, Lease, MemberProgress, Operation, PreparedRevision, State
from kagent_apply.store.interface import LeaseRequest, TaskOpenError
from kagent_apply.store.queries import LEASE_END, InsertIfAbsent
from kagent_apply.store.revisions import delete_revision_if_unused, ensure_revision
from kagent_apply.store.schema import (
    HAS_OPERATION,
    INSTANCE,
    IS_ACTIVE,
    MUTABLE_COLUMNS,
    TASK,
    Now,
    immutable_values,
    mutable_values,
    pinned_revision_key,
)

_LEASE_COLUMNS: Final[dict[str, Any]] = {
    "holder": bindparam("holder"),
    "held_until": LEASE_END,
}
"""The SQL values for a lease's columns. A released lease has a null `holder`, and `held_until` set to now."""

_SAME_VERSION: Final = (
    INSTANCE.c.id == bindparam("same_id"),
    INSTANCE.c.version == bindparam("same_version"),
)
RELEASE_OPERATIONS: Final = (
    update(INSTANCE)
    .where(HAS_OPERATION, INSTANCE.c.holder.is_not(None))
    .values({"holder": None, "held_until": Now()})
)
_INSERT_INSTANCE: Final = InsertIfAbsent(INSTANCE, INSTANCE.c.request_key, computed=_LEASE_COLUMNS)
_REPLACE: Final = (
    update(INSTANCE)
    .where(*_SAME_VERSION)
    .values(
        {
            **{name: bindparam(name) for name in MUTABLE_COLUMNS},
            **_LEASE_COLUMNS,
            "blocked": func.coalesce(bindparam("blocked", type_=Boolean), INSTANCE.c.blocked),
            "active_at": case((bindparam("is_awake", type_=Boolean), Now())),
            "version": INSTANCE.c.version + 1,
        }
    )
)
_TOMBSTONE: Final = _REPLACE.values({INSTANCE.c.revision_key: None})
"""The UPDATE that marks an instance as deleted. Unlike `_REPLACE`, it also clears `revision_key`.

Other updates leave `revision_key` out, so that the database need not rewrite the column's index.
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


def insert_instance(connection: Connection, instance: Instance, lease_request: LeaseRequest) -> bool:
    """Insert an instance. Return False if its `request_id` is already used."""
    values = {**immutable_values(instance), **mutable_values(instance), **_lease_values(lease_request)}
    more = {
        "version": instance.version,
        "revision_key": pinned_revision_key(instance),
        "used_at": instance.created_at,
    }
    return _INSERT_INSTANCE.execute(connection, {**values, **more}) is not None


def replace_instance(
    connection: Connection, before: Instance, after: Instance, lease_request: LeaseRequest | None
) -> Instance | None:
    """Update an instance by compare-and-swap. Return the new version, or None on conflict."""
    _require_known_state(before)
    values = {**_version_values(before), **mutable_values(after), **_lease_values(lease_request)}
    values["is_awake"] = _may_hold_workers(before, after)
    if after.blocked == before.blocked:
        values["blocked"] = None  # Keep a block that `SqlStore.block` has added since `before` was read.
    statement = _TOMBSTONE if after.status.state is State.DELETED else _REPLACE
    was_written = connection.execute(statement, values).rowcount > 0
    return _next_version(before, after, lease_request) if was_written else None


def renew_lease(connection: Connection, instance: Instance, lease_request: LeaseRequest) -> Instance | None:
    """Extend the lease on an instance's operation and return the updated instance.

    Return None if the instance was modified since it was read, or another replica holds a valid lease.
    Renewal increments the instance's `version`, which makes a concurrent takeover by another replica fail.
    """
    _require_known_state(instance)
    values = {**_version_values(instance), **_lease_values(lease_request)}
    was_written = connection.execute(_RENEW, values).rowcount > 0
    return _next_version(instance, instance, lease_request) if was_written else None


def lock_between_turns(connection: Connection, instance: Instance) -> bool:
    """Lock an instance so that no task can start. Return False if it was modified since it was read.

    Raises:
        TaskOpenError: A task is running or waiting for input.
    """
    version = select(INSTANCE.c.version).where(INSTANCE.c.id == instance.id).with_for_update()
    if connection.scalar(version) != instance.version:
        return False
    if connection.scalar(select(exists().where(TASK.c.instance == instance.id, TASK.c.ended_at.is_(None)))):
        raise TaskOpenError
    return True


def switch_revision(
    connection: Connection, before: Instance, after: Instance, revision: PreparedRevision, lease: LeaseRequest
) -> Instance | None:
    """Update an instance to a new revision. Return None on conflict. Raise TaskOpenError during a task."""
    if not lock_between_turns(connection, before):
        return None
    ensure_revision(connection, revision)
    values = {"revision": after.revision, "revision_key": pinned_revision_key(after)}
    connection.execute(update(INSTANCE).where(INSTANCE.c.id == before.id).values(values))
    delete_revision_if_unused(connection, before.agent, before.revision)
    return replace_instance(connection, before, after, lease)


def mark_used(connection: Connection, instance_id: str, at: datetime) -> None:
    """Record that its creator used an instance at the time `at`, unless a later use is known."""
    mark_all_used(connection, [(instance_id, at)])


def mark_all_used(connection: Connection, uses: Sequence[tuple[str, datetime]]) -> None:
    """Do the same as `mark_used` for several instances' IDs and times, in the order given."""
    if not uses:
        return
    at = bindparam("at", type_=INSTANCE.c.used_at.type)
    statement = update(INSTANCE).where(INSTANCE.c.id == bindparam("instance_id"), INSTANCE.c.used_at < at)
    connection.execute(
        statement.values(used_at=at), [{"instance_id": name, "at": time} for name, time in uses]
    )


def release_all_leases(connection: Connection) -> None:
    """Release every replica's leases on operations and tasks."""
    connection.execute(RELEASE_OPERATIONS)
    connection.execute(update(TASK).where(IS_ACTIVE).values(holder=None, held_until=0))


def _require_known_state(instance: Instance) -> None:
    """Refuse to operate on an instance in a later release's state, as we cannot know which step is safe."""
    if not instance.has_known_state:
        raise unknown_state()


def _may_hold_workers(before: Instance, after: Instance) -> bool:
    if after.status.state is not State.READY:
        return False
    # These operations record the state in which they leave the actors. A turn starts them without a record.
    if before.status.operation in (Operation.CREATE, Operation.RESUME, Operation.UPDATE):
        return any(member.progress is MemberProgress.RUNNING for member in after.members)
    return True


def _next_version(before: Instance, after: Instance, lease_request: LeaseRequest | None) -> Instance:
    lease = None if lease_request is None else Lease(lease_request.holder, expired=lease_request.seconds <= 0)
    return dataclasses.replace(after, version=before.version + 1, lease=lease)


def _version_values(instance: Instance) -> dict[str, Any]:
    return {"same_id": instance.id, "same_version": instance.version}


def _lease_values(lease_request: LeaseRequest | None) -> dict[str, Any]:
    if lease_request is None:
        return {"holder": None, "seconds": 0.0}
    return {"holder": lease_request.holder, "seconds": lease_request.seconds}
