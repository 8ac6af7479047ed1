"""Builders for instances and revisions."""

from __future__ import annotations

import uuid
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime

from kagent_apply.model.instance import (
    AgentName,
    Instance,
    InstanceName,
    LifecycleStatus,
    MemberProgress,
    Operation,
    PreparedMember,
    PreparedRevision,
    State,
    plan_members,
)
from kagent_apply.model.requests import Page
from kagent_apply.model.task import Event, NewTask, Status, StoredTask
from kagent_apply.store.interface import LeaseRequest
from kagent_apply.store.sql import SqlStore
from kagent_apply.store.tasks import TaskStore

AGENT = AgentName("payments", "python-runtime", "triage")
LABELS = {"team": "payments", "tier": "gold"}
EGRESS = ({"https": {"hostnames": ["models.example.com"], "ports": {"numbers": [443]}}},)
FIRST = "sha256:" + "1" * 64
SECOND = "sha256:" + "2" * 64
NOON = datetime(2026, 9, 1, 12, tzinfo=UTC)
LEASE = LeaseRequest("here", 60.0)
FIRST_PAGE = Page(50, "")
ABSENT = "c2b0c1f2-7f4e-4d8e-8d0a-5a1f8f3c9b7e"
"""An unused ID. It is fixed so that test IDs match across pytest workers."""


def revision(
    digest: str = FIRST, *, agent: AgentName = AGENT, labels: Mapping[str, str] | None = None
) -> PreparedRevision:
    """Build a two-member revision whose template names include part of the digest."""
    end = digest[7:11]
    members = (
        PreparedMember("", f"triage-{end}", f"{digest}-a", b"\0manifest\xff", EGRESS),
        PreparedMember("find/logs", f"triage-find-logs-{end}", f"{digest}-b", b"manifest\n"),
    )
    return PreparedRevision(agent, digest, "ateapi/v1", LABELS if labels is None else labels, members)


def new_id() -> str:
    return str(uuid.uuid4())


def instance(
    prepared: PreparedRevision | None = None,
    *,
    creator: str = "ann",
    request_id: str = "",
    at: datetime = NOON,
    instance_id: str = "",
) -> Instance:
    """Build an instance with CREATE in progress."""
    prepared = prepared or revision()
    found = instance_id or new_id()
    return Instance(
        id=found,
        agent=prepared.agent,
        creator=creator,
        request_id=request_id or found,
        revision=prepared.revision,
        labels=prepared.labels,
        status=LifecycleStatus(State.CREATING, Operation.CREATE, operation_number=1),
        members=plan_members(found, prepared),
        created_at=at,
        updated_at=at,
    )


def name(source: Instance) -> InstanceName:
    return InstanceName(source.agent.namespace, source.id)


def insert_creating(
    store: SqlStore, prepared: PreparedRevision | None = None, creator: str = "ann"
) -> Instance:
    """Store a CREATING instance and return it."""
    prepared = prepared or revision()
    new = instance(prepared, creator=creator)
    assert store.reserve(new, prepared, LEASE)
    found = store.instance(name(new))
    assert found is not None
    return found


def with_state(source: Instance, state: State, operation: Operation | None = None) -> Instance:
    return replace(
        source, status=LifecycleStatus(state, operation, operation_number=source.status.operation_number)
    )


def insert_ready(store: SqlStore, prepared: PreparedRevision | None = None, creator: str = "ann") -> Instance:
    """Store a READY instance whose actors are running, and return it."""
    before = insert_creating(store, prepared, creator)
    members = tuple(replace(member, progress=MemberProgress.RUNNING) for member in before.members)
    after = store.replace(before, replace(with_state(before, State.READY), members=members), None)
    assert after is not None
    return after


def read_page(
    store: SqlStore, namespace: str, creator: str | None, labels: Mapping[str, str], page: Page
) -> list[Instance]:
    return [listed.instance for listed in store.instances(namespace, creator, labels, page)]


def delete(store: SqlStore, found: Instance) -> Instance | None:
    return store.replace(found, with_state(found, State.DELETED), None)


def insert_turn(store: SqlStore, owner: Instance, end: Status, text: bytes) -> None:
    """Store a finished task of the root agent, with `text` as its events and its result."""
    tasks, task_id = TaskStore(store.database), new_id()
    task = tasks.admit(NewTask(task_id, owner.id, "", task_id, b"", text, Status(2, 1), ""), LEASE)
    assert isinstance(task, StoredTask)
    assert tasks.finish(LEASE.holder, Event(task.key, 2, text), end, text)
