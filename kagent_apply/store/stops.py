"""Store an operator's stop of an agent, which withdraws its revisions without a commit.

A stop works through the epochs of `epochs.py`. Everything that enforces a withdrawal therefore enforces a
stop, even in a replica of an earlier release. It uses three states that no lock can produce, and only this
module knows their values:

- A *stop* is a row of `agent_epoch` without a Harness. If the agent's AgentTemplate has another name, a
  further row has both names, so that the parents stay stopped even if the agent is removed.
- A *stopped revision* is a stored revision whose epoch is negative.
- The *floor* is a row of `agent_epoch` with epoch 0. It withdraws only its agent's stopped revisions.

Undoing a stop only deletes its rows. A revision gets its own epoch back when a poll stores it as served, so
nothing returns that the source does not have. The agent's other revisions stay withdrawn.

A revision that is stored during a stop is withdrawn in the same transaction. A replica of an earlier release
does not do that, so a poll calls `enforce` again whenever the served revisions have changed.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import asdict
from typing import Any, Final, NamedTuple

from sqlalchemy import Connection, Select, bindparam, delete, func, select, update

from kagent_apply.model.instance import AgentAddress, AgentName, PreparedRevision, RevisionTemplates
from kagent_apply.model.stops import StoppedTemplate, Stops
from kagent_apply.store.queries import InsertIfAbsent
from kagent_apply.store.schema import (
    AGENT_EPOCH,
    PREPARED_MEMBER,
    PREPARED_REVISION,
    read_agent,
    read_templates,
    revision_key,
)

_NO_HARNESS: Final = ""
_SEPARATOR: Final = "/"
"""Joins the names of a stopped agent and of its AgentTemplate. No name can contain it."""
_STOPPED_EPOCH: Final = -1
_FLOOR_EPOCH: Final = 0

_LOCK: Final = 0x6B61_7374_6F70
"""ID of the advisory lock that orders changes of the stops and new revisions ("kastop" in ASCII)."""

_INSERT: Final = InsertIfAbsent(AGENT_EPOCH)
_STOPS: Final = select(AGENT_EPOCH).filter_by(harness=_NO_HARNESS)
_STORED: Final = (
    select(PREPARED_REVISION, PREPARED_MEMBER.c.runtime)
    .join(PREPARED_MEMBER)
    .where(PREPARED_MEMBER.c.place == 0)
)
_UPDATE_REVISION: Final = update(PREPARED_REVISION).where(PREPARED_REVISION.c.key == bindparam("target_key"))
_WITHDRAW: Final = _UPDATE_REVISION.where(PREPARED_REVISION.c.epoch != _STOPPED_EPOCH).values(
    epoch=_STOPPED_EPOCH
)
_RESTORE: Final = _UPDATE_REVISION.where(PREPARED_REVISION.c.epoch == _STOPPED_EPOCH).values(
    epoch=bindparam("own_epoch")
)


class _Revision(NamedTuple):
    """As much of a revision as decides whether a stop covers it."""

    agent: AgentName
    digest: str
    templates: RevisionTemplates


class Covered(NamedTuple):
    """A revision that a stop covers, whether or not it is stored."""

    agent: AgentName
    digest: str


def is_stop(owner: AgentName) -> bool:
    """Return whether a row of `agent_epoch` is a stop, and not the epoch of an agent or a Harness."""
    return owner.harness == _NO_HARNESS


def is_stopped(stored: PreparedRevision) -> bool:
    """Return whether a revision that was read from the database had been withdrawn by a stop."""
    return stored.epoch == _STOPPED_EPOCH


def select_stopped(namespace: str) -> Select[Any]:
    """Build a query for the keys of the revisions that stops have withdrawn in a namespace."""
    return select(PREPARED_REVISION.c.key).filter_by(namespace=namespace, epoch=_STOPPED_EPOCH)


def parse(owners: Iterable[AgentName]) -> Stops:
    """Return the stops among the rows of `agent_epoch`."""
    agents = set()
    templates = set()
    for owner in filter(is_stop, owners):
        name, _, template = owner.agent_template.partition(_SEPARATOR)
        agent = AgentAddress(owner.namespace, name)
        agents.add(agent)
        if template:
            templates.add(StoppedTemplate(agent, template))
    return Stops(frozenset(agents), frozenset(templates))


def read(connection: Connection) -> Stops:
    """Return the stops that are in force."""
    return parse(map(read_agent, connection.execute(_STOPS).mappings()))


def add(connection: Connection, agent: AgentAddress, latest: Sequence[PreparedRevision]) -> set[Covered]:
    """Stop an agent, and return the revisions that this covers. If there are none, store nothing.

    `latest` are the revisions in the source, which may not be stored yet.
    """
    _lock_exclusively(connection)
    return _stop(connection, {agent}, latest)


def enforce(connection: Connection, latest: Sequence[PreparedRevision]) -> None:
    """Apply every stop again, to what has been stored or committed since it was made."""
    _lock_exclusively(connection)
    _stop(connection, read(connection).agents, latest)


def remove(connection: Connection, agent: AgentAddress) -> bool:
    """Undo a stop. Return False if there was none."""
    _lock_exclusively(connection)
    name = AGENT_EPOCH.c.agent_template
    is_own = (name == agent.name) | name.startswith(agent.name + _SEPARATOR, autoescape=True)
    statement = delete(AGENT_EPOCH).filter_by(namespace=agent.namespace, harness=_NO_HARNESS).where(is_own)
    return connection.execute(statement).rowcount > 0


def withdraw_if_stopped(connection: Connection, revision: PreparedRevision) -> None:
    """Withdraw a revision that this transaction has inserted or restored, if a stop covers it."""
    # Without the lock, this transaction and a new stop could each commit without having seen the other.
    if connection.dialect.name == "postgresql":
        connection.execute(select(func.pg_advisory_xact_lock_shared(_LOCK)))
    if read(connection).find(revision.agent, revision.templates.sub_agents):
        _withdraw(connection, revision.agent, revision.revision)


def restore(connection: Connection, served: PreparedRevision) -> None:
    """Give a revision that a poll has just served its own epoch back, unless a stop still covers it."""
    values = {"target_key": revision_key(served.agent, served.revision), "own_epoch": served.epoch}
    if connection.execute(_RESTORE, values).rowcount:
        withdraw_if_stopped(connection, served)


def _lock_exclusively(connection: Connection) -> None:
    # SQLite has a single writer, and needs no lock.
    if connection.dialect.name == "postgresql":
        connection.execute(select(func.pg_advisory_xact_lock(_LOCK)))


def _stop(
    connection: Connection, agents: Collection[AgentAddress], latest: Sequence[PreparedRevision]
) -> set[Covered]:
    """Withdraw the revisions that run `agents`, and store their stops unless there is no such revision."""
    known = _list_revisions(connection, {agent.namespace for agent in agents}, latest)
    templates = set(read(connection).templates)
    for revision in known:
        agent = revision.agent.address
        root = revision.templates.root
        if agent in agents and root is not None and root != agent.name:
            templates.add(StoppedTemplate(agent, root))
    stops = Stops(frozenset(agents), frozenset(each for each in templates if each.agent in agents))

    covered = set()
    for revision in known:
        if stops.find(revision.agent, revision.templates.sub_agents):
            _withdraw(connection, revision.agent, revision.digest)
            covered.add(Covered(revision.agent, revision.digest))
    if covered:
        for agent in stops.agents:
            _insert_stop(connection, agent.namespace, agent.name)
        for agent, template in stops.templates:
            _insert_stop(connection, agent.namespace, agent.name + _SEPARATOR + template)
    return covered


def _insert_stop(connection: Connection, namespace: str, name: str) -> None:
    owner = AgentName(namespace, _NO_HARNESS, name)
    # No revision lacks a Harness, so this row has no tasks of its own to cancel.
    _INSERT.execute(connection, {**asdict(owner), "epoch": _FLOOR_EPOCH, "tasks_canceled": True})


def _withdraw(connection: Connection, agent: AgentName, digest: str) -> None:
    """Mark a revision as stopped if it is stored, and have some replica cancel its tasks."""
    if not connection.execute(_WITHDRAW, {"target_key": revision_key(agent, digest)}).rowcount:
        return
    floor = {**asdict(agent), "epoch": _FLOOR_EPOCH}
    if not _INSERT.execute(connection, {**floor, "tasks_canceled": False}):
        connection.execute(update(AGENT_EPOCH).filter_by(**floor).values(tasks_canceled=False))


def _list_revisions(
    connection: Connection, namespaces: Collection[str], latest: Sequence[PreparedRevision]
) -> list[_Revision]:
    """List the latest and the stored revisions of some namespaces."""
    known = []
    latest_templates = {}
    for revision in latest:
        if revision.agent.namespace in namespaces:
            known.append(_Revision(revision.agent, revision.revision, revision.templates))
            latest_templates[revision.agent] = revision.templates
    query = _STORED.where(PREPARED_REVISION.c.namespace.in_(namespaces))
    for row in connection.execute(query).mappings():
        agent = read_agent(row)
        # An earlier release did not store the templates, so the agent's latest ones stand in for them.
        templates = read_templates(row) or latest_templates.get(agent, RevisionTemplates())
        known.append(_Revision(agent, row["revision"], templates))
    return known
