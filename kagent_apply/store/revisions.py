"""Keep a copy of each revision for as long as it is served, or an instance or checkpoint uses it.

No counter records those uses. A transaction that adds one calls `ensure_revision`, and one that removes a use
calls `delete_revision_if_unused`. Both lock the revision's row, so a revision is never deleted just as a new
instance begins to use it.
"""

from __future__ import annotations

from typing import Final

from sqlalchemy import Connection, bindparam, delete, exists, insert, select

from kagent_apply.model.instance import AgentName, PreparedRevision
from kagent_apply.store import stops
from kagent_apply.store.queries import InsertIfAbsent
from kagent_apply.store.schema import (
    CHECKPOINT,
    INSTANCE,
    PREPARED_MEMBER,
    PREPARED_REVISION,
    PREPARED_SKILL,
    SERVED_REVISION,
    prepared_member_values,
    revision_key,
    revision_values,
)

_REVISION_BY_KEY: Final = PREPARED_REVISION.c.key == bindparam("target_key")
_INSERT_MEMBERS: Final = insert(PREPARED_MEMBER)
_INSERT_REVISION: Final = InsertIfAbsent(PREPARED_REVISION, PREPARED_REVISION.c.key)
_LOCK_REVISION_SHARED: Final = (
    select(PREPARED_REVISION.c.key).where(_REVISION_BY_KEY).with_for_update(read=True, key_share=True)
)
_LOCK_REVISION: Final = select(PREPARED_REVISION.c.key).where(_REVISION_BY_KEY).with_for_update()
_DELETE_UNUSED_REVISION: Final = delete(PREPARED_REVISION).where(
    _REVISION_BY_KEY,
    ~exists().where(SERVED_REVISION.c.revision_key == bindparam("target_key")),
    ~exists().where(INSTANCE.c.revision_key == bindparam("target_key")),
    ~exists().where(CHECKPOINT.c.revision_key == bindparam("target_key")),
)
_INSERT_SKILL: Final = InsertIfAbsent(PREPARED_SKILL, *PREPARED_SKILL.primary_key)
_SKILLS_OF_REVISION: Final = PREPARED_SKILL.c.revision_key == bindparam("target_key")
_LIST_SKILLS: Final = select(PREPARED_SKILL.c.digest).where(_SKILLS_OF_REVISION)


def ensure_revision(connection: Connection, revision: PreparedRevision) -> None:
    """Insert a revision and its skills if needed, and lock it against deletion until the transaction ends.

    If another transaction is deleting the revision, this waits and inserts it again. SQLite has a single
    writer and ignores the lock.
    """
    parameters = {"target_key": revision_key(revision.agent, revision.revision)}
    while connection.execute(_LOCK_REVISION_SHARED, parameters).first() is None:
        if _INSERT_REVISION.execute(connection, revision_values(revision)):
            connection.execute(_INSERT_MEMBERS, prepared_member_values(revision))
            stops.withdraw_if_stopped(connection, revision)
            break
    _ensure_skills(connection, revision)


def _ensure_skills(connection: Connection, revision: PreparedRevision) -> None:
    """Insert the skills that a stored revision does not have yet."""
    if not revision.skills:
        return
    key = revision_key(revision.agent, revision.revision)
    for digest in sorted(revision.skills.keys() - set(connection.scalars(_LIST_SKILLS, {"target_key": key}))):
        row = {"revision_key": key, "digest": digest, "archive": revision.skills[digest]}
        _INSERT_SKILL.execute(connection, row)


def delete_revision_if_unused(connection: Connection, agent: AgentName, revision: str) -> None:
    """Delete a stored revision if it is not served, and no instance or checkpoint uses it.

    The revision's row is locked first, which waits for any transaction that is creating an instance of it.
    The DELETE is a separate statement, so that it sees such a new instance and keeps the revision.
    """
    parameters = {"target_key": revision_key(agent, revision)}
    connection.execute(_LOCK_REVISION, parameters)
    connection.execute(_DELETE_UNUSED_REVISION, parameters)
