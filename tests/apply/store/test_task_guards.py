"""A task's token works only while the task runs, and only the holder of its lease can change it."""

from __future__ import annotations

import pytest

from kagent_apply.store.interface import LeaseRequest
from kagent_apply.store.sql import SqlStore
from kagent_apply.store.tasks import Event, NewTask, Status, StoredTask, TaskStore
from tests.apply.store.builders import LEASE, insert_ready

WORKING, COMPLETED, INPUT_REQUIRED = Status(2, 1), Status(3, 1), Status(6, 1)


@pytest.fixture
def tasks(store: SqlStore) -> TaskStore:
    return TaskStore(store.database)


@pytest.fixture
def key(store: SqlStore, tasks: TaskStore) -> int:
    """Start a task with the token `first`, and return its key."""
    task = tasks.admit(NewTask("task", insert_ready(store).id, "", "message", b"", b"start", WORKING), LEASE)
    assert isinstance(task, StoredTask)
    assert tasks.dispatch(task.key, LEASE, b"first")
    return task.key


def test_token_works_only_while_its_task_runs(tasks: TaskStore, key: int) -> None:
    running = tasks.find_by_token(b"first")
    assert running is not None
    tasks.pause(LEASE.holder, Event(key, 2, b"question"), INPUT_REQUIRED)
    assert tasks.find_by_token(b"first") is None
    tasks.answer(running.instance.id, Event(key, 3, b"answer"), WORKING, LEASE)
    assert tasks.find_by_token(b"first") is None
    tasks.dispatch(key, LEASE, b"second")
    assert tasks.find_by_token(b"second") is not None
    tasks.finish(LEASE.holder, Event(key, 4, b"end"), COMPLETED, b"result")
    assert tasks.find_by_token(b"second") is None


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
