"""Test what the store tells about many conversations at once: their owners, last uses and questions."""

from __future__ import annotations

from datetime import timedelta

import pytest

from kagent_apply.model.instance import AgentAddress, Instance, State
from kagent_apply.model.owner import Owner
from kagent_apply.model.task import Event, NewTask, Status, Stop, StoredTask
from kagent_apply.store.sql import SqlStore
from kagent_apply.store.tasks import TaskStore
from tests.apply.store.builders import AGENT, FIRST_PAGE, LEASE, insert_ready, insert_turn, with_state


def start_turn(store: SqlStore, instance: Instance, micros: int = 1) -> StoredTask:
    new = NewTask(instance.id, instance.id, "", "message", b"", b"message", Status(2, micros))
    task = TaskStore(store.database).admit(new, LEASE)
    assert isinstance(task, StoredTask)
    return task


def test_busy_instances_have_their_end_users(store: SqlStore) -> None:
    owners = Owner("portal", "märta"), Owner("portal"), Owner("other", "märta")
    instances = [insert_ready(store, creator=owner.creator) for owner in owners]
    for instance in instances:
        start_turn(store, instance)
    busy = TaskStore(store.database).list_busy("portal")
    assert busy == {instances[0].id: owners[0], instances[1].id: owners[1]}


def test_waiting_tasks_are_those_that_accept_an_answer(store: SqlStore) -> None:
    tasks = TaskStore(store.database)
    short, large, suspended = (insert_ready(store) for _ in range(3))
    for instance, question in (short, b"?"), (large, b"?" * 20_000), (suspended, b"?"):
        assert tasks.pause(LEASE.holder, Event(start_turn(store, instance).key, 2, question), Status(6, 2))
    assert store.replace(suspended, with_state(suspended, State.SUSPENDED), None)

    assert store.agents() == [AgentAddress(AGENT.namespace, AGENT.agent_template)]
    waiting = tasks.list_waiting(store.agents(), "", 10)
    assert {each.instance.id: each.short_question for each in waiting} == {short.id: b"?", large.id: None}


@pytest.mark.parametrize(("stop", "hours"), [(Stop.CANCELED, 3), (Stop.OPERATOR, 2), (Stop.WITHDRAWN, 2)])
def test_last_use_is_the_time_from_which_retention_counts(store: SqlStore, stop: Stop, hours: int) -> None:
    tasks = TaskStore(store.database)
    instance = insert_ready(store)
    assert store.last_use(instance) == instance.created_at

    def micros_after(hours: int) -> int:
        return round((instance.created_at + timedelta(hours=hours)).timestamp() * 1e6)

    insert_turn(store, instance, Status(3, micros_after(1)), b"done")
    task = start_turn(store, instance, micros_after(2))
    tasks.cancel(task.key, stop)
    assert tasks.finish(LEASE.holder, Event(task.key, 2, b"end"), Status(5, micros_after(3)), b"end")

    used_at = instance.created_at + timedelta(hours=hours)
    assert store.last_use(instance) == used_at
    for find in store.instances, store.awake_instances:
        assert [listed.used_at for listed in find(AGENT.namespace, None, {}, FIRST_PAGE)] == [used_at]
    assert store.find_idle(used_at - timedelta(seconds=1)) is None
    assert store.find_idle(used_at + timedelta(seconds=1)) is not None
