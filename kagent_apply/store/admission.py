"""Decide, within one transaction, whether a conversation accepts a message.

Any replica can receive a message at any time, including a client's retry of one that is still being stored.
Each decision therefore begins by locking the instance's row, and two unique indexes enforce the main rules: a
conversation accepts each message ID once, and each of its agents has at most one open task.
"""

from __future__ import annotations

import math
from typing import Final

from sqlalchemy import Connection, RowMapping, bindparam, insert, select, update

from kagent_apply.model.instance import Instance, LifecycleStatus, admits_messages
from kagent_apply.model.owner import Owner
from kagent_apply.model.task import Conflict, Event, MessageName, NewTask, Status, StoredMessage, StoredTask
from kagent_apply.store.history import list_inherited
from kagent_apply.store.interface import LeaseRequest
from kagent_apply.store.queries import (
    IS_OPEN,
    IS_WAITING,
    LEASE_END,
    LOCK_INSTANCE,
    MARK_ACTIVE,
    OF_INSTANCE,
    InsertIfAbsent,
)
from kagent_apply.store.schema import (
    SECONDS,
    TASK,
    TASK_EVENT,
    TASK_FILES,
    WAITING_STATES,
    Now,
    message_key,
    read_instance,
)

_FIND_MESSAGE: Final = (
    select(*TASK.c["key", "id"], *TASK_EVENT.c["number", "message_digest"])
    .join_from(TASK_EVENT, TASK)
    .where(TASK_EVENT.c.message_key == bindparam("message_key"))
)
_FIND_OPEN: Final = select(TASK.c.state).where(IS_OPEN, OF_INSTANCE, TASK.c.path == bindparam("member"))
_LOCK_PARENT: Final = (
    select(TASK.c.key)
    .where(IS_OPEN, OF_INSTANCE, TASK.c.id == bindparam("parent"), TASK.c.stop.is_(None))
    .with_for_update(read=True)
)
_INSERT: Final = InsertIfAbsent(
    TASK,
    computed={
        "held_until": LEASE_END,
        "deadline": Now() + bindparam("timeout", type_=SECONDS),
        "lost": False,
    },
)
_INSERT_MESSAGE: Final = InsertIfAbsent(TASK_EVENT)


def admit_task(
    connection: Connection, new: NewTask, lease: LeaseRequest
) -> StoredTask | StoredMessage | Conflict | LifecycleStatus:
    """Store a new task for a message. See `TaskStore.admit` for the results."""
    # Claiming an operation updates this row, so a task is either rejected or seen by the operation's drain.
    instance = {"instance_id": new.instance}
    row = connection.execute(LOCK_INSTANCE, instance).mappings().one()
    name = MessageName(new.path, new.parent, new.message_id)
    if inherited := _find_inherited(connection, read_instance(row), name):
        return inherited
    key = message_key(new.instance, *name)
    obstacle = _find_obstacle(connection, new, row)
    # Most messages are new and find their agent free, so the insert comes before any search for other tasks.
    if obstacle is None and not new.refused and (task := _insert_task(connection, new, key, row, lease)):
        return task
    # A repeated message gets its task, whatever would keep a new one from starting.
    if existing := _find_message(connection, new.instance, name):
        return existing
    if obstacle is not None:
        return obstacle
    if other := connection.execute(_FIND_OPEN, {**instance, "member": new.path}).first():
        return Conflict.WAITING if other.state in WAITING_STATES else Conflict.BUSY
    # Unless the message was refused, the task that prevented the insert has ended only just now.
    return Conflict.REFUSED if new.refused else Conflict.BUSY


def admit_answer(
    connection: Connection,
    instance_id: str,
    event: Event,
    status: Status,
    lease: LeaseRequest,
    name: MessageName,
    digest: bytes,
) -> bool | Conflict | LifecycleStatus:
    """Continue a waiting task with an answer. See `TaskStore.answer` for the results."""
    instance = {"instance_id": instance_id}
    row = connection.execute(LOCK_INSTANCE, instance).mappings().one()
    if not admits_messages(lifecycle := read_instance(row).status):
        return lifecycle
    if row["withdrawn"]:
        return Conflict.WITHDRAWN
    if _find_message(connection, instance_id, name):
        return False
    # If the event's number is taken, the task was answered meanwhile, and now waits for something else.
    taken = select(TASK_EVENT.c.task).filter_by(task=event.task, number=event.number).exists()
    statement = (
        update(TASK)
        .where(TASK.c.key == event.task, IS_WAITING, ~taken)
        .values(holder=lease.holder, held_until=Now() + lease.seconds, token_digest=None, deadline=None)
    )
    if not connection.execute(statement, status._asdict()).rowcount:
        return False
    message = {"message_key": message_key(instance_id, *name), "message_digest": digest}
    connection.execute(insert(TASK_EVENT), event._asdict() | message)
    if row["active_at"] is None:
        connection.execute(MARK_ACTIVE, instance)
    return True


def find_accepted(connection: Connection, instance: Instance, name: MessageName) -> StoredMessage | None:
    """Look up a message among an instance's own, and then among those that it inherited."""
    return _find_message(connection, instance.id, name) or _find_inherited(connection, instance, name)


def _find_message(
    connection: Connection, instance_id: str, name: MessageName, last_task: float = math.inf
) -> StoredMessage | None:
    """Look up a message that was sent to this very instance, in its tasks up to the key `last_task`."""
    row = connection.execute(_FIND_MESSAGE, {"message_key": message_key(instance_id, *name)}).first()
    if row is None or row.key > last_task:
        return None
    return StoredMessage(row.id, row.number, row.message_digest)


def _find_inherited(connection: Connection, instance: Instance, name: MessageName) -> StoredMessage | None:
    """Look up a message from before a fork. That history never changes, so it needs no unique key."""
    if instance.forked_from:
        for ancestor, last_task in list_inherited(connection, instance.id).items():
            if found := _find_message(connection, ancestor, name, last_task):
                return found
    return None


def _find_obstacle(
    connection: Connection, new: NewTask, row: RowMapping
) -> Conflict | LifecycleStatus | None:
    """Return why the instance in `row`, or the task's parent, allows no new task. Return None if both do."""
    if not admits_messages(status := read_instance(row).status):
        return status
    if new.revision not in ("", row["revision"]):
        return Conflict.UPDATED
    if row["withdrawn"]:
        return Conflict.WITHDRAWN
    parent = {"instance_id": new.instance, "parent": new.parent}
    if new.parent and not connection.execute(_LOCK_PARENT, parent).first():
        return Conflict.PARENT_ENDED
    return None


def _insert_task(
    connection: Connection, new: NewTask, key_of_message: bytes, row: RowMapping, lease: LeaseRequest
) -> StoredTask | None:
    """Store a task of the instance in `row`.

    Return None if a unique index refuses the task, because its message is known or its agent has an open one.
    """
    values = {
        "id": new.id,
        "instance": new.instance,
        "path": new.path,
        "parent": new.parent,
        "caller": Owner.from_creator(row["creator"]).subject,
        "revision": row["revision"],
        "timeout": new.timeout,
        "holder": lease.holder,
        "seconds": lease.seconds,
    }
    inserted = _INSERT.execute(connection, {**values, **new.status._asdict()})
    if inserted is None:
        return None
    message = {"message_key": key_of_message, "message_digest": new.message_digest}
    if not _INSERT_MESSAGE.execute(connection, Event(inserted.key, 1, new.first_event)._asdict() | message):
        connection.execute(TASK.delete().filter_by(key=inserted.key))
        return None
    if new.files:
        connection.execute(insert(TASK_FILES), {"task": inserted.key, "data": new.files})
    if row["active_at"] is None:
        connection.execute(MARK_ACTIVE, {"instance_id": new.instance})
    has_idle_lease = row["suspending_until"] is not None
    return StoredTask(inserted.key, new.id, new.path, row["revision"], may_be_suspending=has_idle_lease)
