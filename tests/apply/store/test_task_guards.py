"""A task's token works only while the task runs, and only the holder of its lease can change it."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from kagent_apply.model.instance import Instance, Operation, State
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
from kagent_apply.store.idle import IdleStore
from kagent_apply.store.interface import LeaseRequest, TaskOpenError
from kagent_apply.store.sql import SqlStore
from kagent_apply.store.tasks import TaskStore
from tests.apply.store.builders import LEASE, insert_ready, with_state

WORKING, COMPLETED, INPUT_REQUIRED = Status(2, 1), Status(3, 1), Status(6, 1)
ANSWER = MessageName("", "", "answer")


@pytest.fixture
def tasks(store: SqlStore) -> TaskStore:
    return TaskStore(store.database)


@pytest.fixture
def instance(store: SqlStore) -> Instance:
    return insert_ready(store)


def new_task(name: str, instance: Instance, parent: str = "") -> NewTask:
    return NewTask(name, instance.id, "find/logs" if parent else "", name, b"", b"start", WORKING, parent)


@pytest.fixture
def key(instance: Instance, tasks: TaskStore) -> int:
    """Start a task with the token `first`, and return its key."""
    task = tasks.admit(new_task("task", instance), LEASE)
    assert isinstance(task, StoredTask)
    assert tasks.dispatch(task.key, LEASE, b"first")
    return task.key


def test_token_works_only_while_its_task_runs(tasks: TaskStore, key: int) -> None:
    running = tasks.find_by_token(b"first")
    assert running is not None
    tasks.pause(LEASE.holder, Event(key, 2, b"question"), INPUT_REQUIRED)
    assert tasks.find_by_token(b"first") is None
    tasks.answer(running.instance.id, Event(key, 3, b"answer"), WORKING, LEASE, ANSWER, b"")
    assert tasks.find_by_token(b"first") is None
    tasks.dispatch(key, LEASE, b"second")
    assert tasks.find_by_token(b"second") is not None
    tasks.finish(LEASE.holder, Event(key, 4, b"end"), COMPLETED, b"result")
    assert tasks.find_by_token(b"second") is None


@pytest.mark.usefixtures("key")
def test_token_ends_when_its_task_is_asked_to_stop(tasks: TaskStore, instance: Instance) -> None:
    worked_before = []
    assert not tasks.drain(instance.id, lambda: worked_before.append(bool(tasks.find_by_token(b"first"))))
    assert worked_before == [True]
    assert tasks.find_by_token(b"first") is None


def test_replica_without_the_lease_changes_nothing(tasks: TaskStore, key: int) -> None:
    stale, event = LeaseRequest("stale", 60), Event(key, 2, b"late")
    assert tasks.find_held(key, stale.holder) is None
    assert not tasks.dispatch(key, stale, b"second")
    assert not tasks.append(stale.holder, [event], {key: INPUT_REQUIRED})
    assert not tasks.pause(stale.holder, event, INPUT_REQUIRED)
    assert not tasks.finish(stale.holder, event, COMPLETED, b"result")
    assert not tasks.hand_over(key, stale.holder)
    tasks.release(stale.holder)
    assert tasks.events(key) == [b"start"]
    assert tasks.find_held(key, LEASE.holder) is not None
    assert tasks.find_by_token(b"first") is not None


def test_lease_of_one_task_does_not_cover_the_rest_of_its_batch(
    store: SqlStore, tasks: TaskStore, key: int
) -> None:
    own = tasks.admit(new_task("own", insert_ready(store)), LeaseRequest("other", 60))
    assert isinstance(own, StoredTask)
    assert tasks.append("other", [Event(key, 2, b"late"), Event(own.key, 2, b"text")], {}) == {own.key}
    assert tasks.events(key) == [b"start"]
    assert key not in tasks.acquire(LeaseRequest("other", 60), [key])


def test_ended_task_accepts_nothing_more(tasks: TaskStore, instance: Instance, key: int) -> None:
    assert not tasks.was_finished_by(key, LEASE.holder)
    tasks.finish(LEASE.holder, Event(key, 2, b"end"), COMPLETED, b"result")
    assert (tasks.was_finished_by(key, LEASE.holder), tasks.was_finished_by(key, "other")) == (True, False)
    assert not tasks.append(LEASE.holder, [Event(key, 3, b"late")], {})
    assert not tasks.answer(instance.id, Event(key, 3, b"late"), WORKING, LEASE, ANSWER, b"")
    assert tasks.admit(new_task("child", instance, "task"), LEASE) is Conflict.PARENT_ENDED


def test_first_messages_and_answers_share_their_ids(
    store: SqlStore, tasks: TaskStore, instance: Instance, key: int
) -> None:
    tasks.pause(LEASE.holder, Event(key, 2, b"question"), INPUT_REQUIRED)
    event = Event(key, 3, b"answer")
    assert not tasks.answer(instance.id, event, WORKING, LEASE, MessageName("", "", "task"), b"")
    assert tasks.answer(instance.id, event, WORKING, LEASE, ANSWER, b"yes")
    tasks.finish(LEASE.holder, Event(key, 4, b"end"), COMPLETED, b"result")

    assert tasks.admit(new_task(ANSWER.id, instance), LEASE) == StoredMessage("task", 3, b"yes")
    assert tasks.page(instance.id, 10)[1] == 1
    assert isinstance(tasks.admit(new_task(ANSWER.id, insert_ready(store)), LEASE), StoredTask)


def test_sub_agent_needs_a_running_parent_in_its_own_instance(
    store: SqlStore, tasks: TaskStore, instance: Instance, key: int
) -> None:
    assert tasks.admit(new_task("child", insert_ready(store), "task"), LEASE) is Conflict.PARENT_ENDED
    tasks.cancel(key)
    assert tasks.admit(new_task("child", instance, "task"), LEASE) is Conflict.PARENT_ENDED


def test_task_cannot_end_before_its_sub_agent(tasks: TaskStore, instance: Instance, key: int) -> None:
    tasks.admit(new_task("child", instance, "task"), LEASE)
    with pytest.raises(TaskOpenError):
        tasks.finish(LEASE.holder, Event(key, 2, b"end"), COMPLETED, b"result")


def test_answer_needs_the_latest_question_of_a_task_that_is_not_canceled(
    tasks: TaskStore, instance: Instance, key: int
) -> None:
    tasks.pause(LEASE.holder, Event(key, 2, b"question"), INPUT_REQUIRED)
    assert not tasks.answer(instance.id, Event(key, 2, b"earlier answer"), WORKING, LEASE, ANSWER, b"")
    tasks.cancel(key)
    assert not tasks.answer(instance.id, Event(key, 3, b"answer"), WORKING, LEASE, ANSWER, b"")


def test_operation_keeps_out_answers(store: SqlStore, tasks: TaskStore, instance: Instance, key: int) -> None:
    tasks.pause(LEASE.holder, Event(key, 2, b"question"), INPUT_REQUIRED)
    suspending = with_state(instance, State.READY, Operation.SUSPEND)
    store.replace(instance, suspending, LEASE)
    assert (
        tasks.answer(instance.id, Event(key, 3, b"answer"), WORKING, LEASE, ANSWER, b"") == suspending.status
    )


def test_first_reason_to_stop_is_kept(tasks: TaskStore, key: int) -> None:
    tasks.cancel(key, Stop.RESTORED)
    tasks.cancel(key)
    assert tasks.stopping(LEASE.holder) == {key: Stop.RESTORED}


@pytest.mark.usefixtures("key")
def test_instance_with_a_running_task_never_expires(store: SqlStore) -> None:
    assert store.find_idle(datetime(2100, 1, 1, tzinfo=UTC)) is None


def test_lease_on_an_idle_instance_has_one_holder(tasks: TaskStore, instance: Instance) -> None:
    pauses = IdleStore(tasks.database)
    (idle,) = pauses.list_idle()
    stale = LeaseRequest("stale", 60)
    assert pauses.claim_idle(idle, LeaseRequest(stale.holder, -1))
    assert not pauses.renew_idle(instance.id, stale)
    assert pauses.claim_idle(idle, LEASE)
    assert not pauses.claim_idle(idle, stale)
    assert not pauses.renew_idle(instance.id, stale)
    pauses.release_idle(idle, stale.holder, suspended=True)
    assert tasks.is_suspending(instance.id)


def test_message_for_an_earlier_revision_starts_no_task(tasks: TaskStore, instance: Instance) -> None:
    assert tasks.admit(replace(new_task("task", instance), revision="earlier"), LEASE) is Conflict.UPDATED
