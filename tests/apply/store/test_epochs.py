"""Once an agent's higher epoch is stored, the store refuses all work for its earlier revisions."""

from __future__ import annotations

from dataclasses import replace

from kagent_apply.model.instance import Instance
from kagent_apply.model.task import (
    Conflict,
    Event,
    MessageName,
    NewTask,
    Status,
    Stop,
    StoredMessage,
    StoredTask,
)
from kagent_apply.store.epochs import EpochStore
from kagent_apply.store.idle import IdleStore
from kagent_apply.store.sql import SqlStore
from kagent_apply.store.tasks import TaskStore
from tests.apply.store.builders import AGENT, LEASE, SECOND, insert_ready, name, new_id, revision

WORKING, INPUT_REQUIRED = Status(2, 1), Status(6, 1)


def new_task(instance: Instance) -> NewTask:
    return NewTask(new_id(), instance.id, "", new_id(), b"", b"start", WORKING)


def admit(tasks: TaskStore, new: NewTask) -> StoredTask:
    task = tasks.admit(new, LEASE)
    assert isinstance(task, StoredTask)
    return task


def test_epoch_alone_refuses_every_step_of_a_task(store: SqlStore) -> None:
    tasks = TaskStore(store.database)
    idle, busy, asking = (insert_ready(store) for _ in range(3))
    queued, waiting = admit(tasks, message := new_task(busy)), admit(tasks, new_task(asking))
    tasks.pause(LEASE.holder, Event(waiting.key, 2, b"question"), INPUT_REQUIRED)
    assert not IdleStore(store.database).list_idle_withdrawn()

    EpochStore(store.database).record({AGENT: 1})
    assert tasks.admit(new_task(idle), LEASE) is Conflict.WITHDRAWN
    delegated = replace(new_task(busy), path="find/logs", parent=queued.id)
    assert tasks.admit(delegated, LEASE) is Conflict.WITHDRAWN
    assert not tasks.dispatch(queued.key, LEASE, b"token")
    assert (
        tasks.answer(
            asking.id, Event(waiting.key, 3, b"approve"), WORKING, LEASE, MessageName("", "", "answer"), b""
        )
        is Conflict.WITHDRAWN
    )
    assert tasks.stopping(LEASE.holder) == {queued.key: Stop.WITHDRAWN}
    assert {instance.id for instance in IdleStore(store.database).list_idle_withdrawn()} == {
        idle.id,
        asking.id,
    }
    # A retry still finds its task.
    assert tasks.admit(replace(message, id=new_id()), LEASE) == StoredMessage(queued.id, 1, b"")


def test_only_earlier_revisions_of_that_very_agent_are_withdrawn(store: SqlStore) -> None:
    tasks, epochs = TaskStore(store.database), EpochStore(store.database)
    revisions = [replace(revision(), epoch=1), replace(revision(SECOND), epoch=2)]
    for part in ("namespace", "harness", "agent_template"):
        revisions.append(revision(agent=replace(AGENT, **{part: "other"})))
    instances = [insert_ready(store, prepared) for prepared in revisions]
    for instance in instances:
        admit(tasks, new_task(instance))

    assert epochs.record({AGENT: 2}) == {AGENT: 1}
    assert epochs.record({AGENT: 2}) == {}
    epochs.record({AGENT: 1})  # A replica lags.
    assert epochs.read_epochs().highest == epochs.list_unfinished() == {AGENT: 2}
    epochs.cancel_tasks(AGENT, 2)
    assert not epochs.list_unfinished()

    for prepared, instance in zip(revisions, instances, strict=True):
        stored, task = store.instance(name(instance)), tasks.find_previous(instance.id, None)
        assert stored is not None
        assert task is not None
        is_withdrawn = prepared is revisions[0]
        assert stored.withdrawn is store.is_withdrawn(prepared) is is_withdrawn
        assert task.stop == (Stop.WITHDRAWN if is_withdrawn else None)
        assert store.revision(prepared.agent, prepared.revision) == prepared


def test_harnesss_epoch_covers_all_of_its_agents_whatever_their_own_epochs(store: SqlStore) -> None:
    tasks, epochs = TaskStore(store.database), EpochStore(store.database)
    withdrawn = [replace(revision(), epoch=5), revision(agent=replace(AGENT, agent_template="renamed"))]
    spared = [replace(revision(SECOND), harness_epoch=1)]
    spared += [revision(agent=replace(AGENT, **{part: "other"})) for part in ("namespace", "harness")]
    keys = [admit(tasks, new_task(insert_ready(store, prepared))).key for prepared in withdrawn + spared]

    harness = replace(AGENT, agent_template="")
    assert epochs.record({harness: 1}) == {harness: 2}
    epochs.cancel_tasks(harness, 1)
    assert tasks.stopping(LEASE.holder) == dict.fromkeys(keys[:2], Stop.WITHDRAWN)
    epochs.record({AGENT: 1})
    assert store.is_withdrawn(spared[0])  # Its Harness's epoch does not make up for its own.
