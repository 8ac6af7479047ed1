"""The store protects revisions and checkpoints from stale writers and from other tenants."""

from __future__ import annotations

from dataclasses import replace

from kagent_apply.model.checkpoint import plan_checkpoint
from kagent_apply.model.instance import Operation, State
from kagent_apply.store.checkpoints import CheckpointStore
from kagent_apply.store.idle import IdleStore
from kagent_apply.store.sql import SqlStore
from tests.apply.store.builders import (
    AGENT,
    FIRST,
    LEASE,
    NOON,
    SECOND,
    delete,
    insert_creating,
    insert_ready,
    name,
    new_id,
    revision,
    with_state,
)


def test_stale_writer_neither_updates_an_instance_nor_begins_a_checkpoint(store: SqlStore) -> None:
    stale, checkpoints = insert_ready(store), CheckpointStore(store.database, 1)
    current = store.replace(stale, stale, None)
    assert store.switch_revision(stale, replace(stale, revision=SECOND), revision(SECOND), LEASE) is None
    assert checkpoints.begin(plan_checkpoint(new_id(), stale, NOON), "request", stale, stale, LEASE) is None
    assert (store.instance(name(stale)), checkpoints.unfinished(stale.id)) == (current, None)


def test_only_the_current_operation_ends_or_changes_a_checkpoint(store: SqlStore) -> None:
    ready, checkpoints = insert_ready(store), CheckpointStore(store.database, 1)
    planned = plan_checkpoint(new_id(), ready, NOON)
    stale = checkpoints.begin(
        planned, "request", ready, with_state(ready, State.READY, Operation.CHECKPOINT), LEASE
    )
    assert stale is not None
    current = store.renew(stale, LEASE)
    assert current is not None
    assert store.replace(stale, ready, None) is None
    assert checkpoints.unfinished(ready.id)

    assert store.replace(current, with_state(ready, State.READY, Operation.DELETE), LEASE)
    checkpoints.record_snapshots(planned, {}, LEASE.holder)
    assert [found.snapshots for found in checkpoints.list_garbage()] == [planned.snapshots]


def test_instance_is_not_marked_awake_during_an_operation(store: SqlStore) -> None:
    assert not IdleStore(store.database).mark_awake(insert_creating(store).id)


def test_served_revision_outlives_its_last_instance(store: SqlStore) -> None:
    store.swap_served("git", "", revision(), "")
    delete(store, insert_ready(store))
    assert store.revision(AGENT, FIRST)


def test_digest_does_not_unlock_the_skill_of_another_namespace(store: SqlStore) -> None:
    store.swap_served("git", "", replace(revision(), skills={SECOND: b"private"}), "")
    assert store.skill(AGENT, FIRST, SECOND) == b"private"
    assert store.skill(replace(AGENT, namespace="other"), FIRST, SECOND) is None
