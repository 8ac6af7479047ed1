"""No statement of a turn, an operation or a background job may read more because the history is long.

The databases count what each statement reads while a real server runs, so timing is irrelevant.
"""

from __future__ import annotations

import json
import sqlite3
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from typing import Any

import psycopg
import pytest
from a2a.types.a2a_pb2 import TASK_STATE_COMPLETED
from sqlalchemy import Connection, Engine, event
from sqlalchemy.pool import Pool as ConnectionPool

from kagent_apply import Client
from kagent_apply.instances.expiry import IdleDeleter
from kagent_apply.store.checkpoints import CheckpointStore
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.server.a2a_calls import Caller
from tests.apply.server.pool import Pool, send
from tests.apply.store.large_history import copy_conversation, repeat_turn
from tests.polling import wait_until
from tests.postgresql import PostgreSQL

pytestmark = [pytest.mark.process, pytest.mark.usefixtures("forked_supervisors")]

COPIES = 3_000
"""How many conversations of each kind the history has, and how many turns its longest one has."""


def write_history(pool: Pool, url: str) -> str:
    """Store paused, questioning, suspended and deleted conversations, and return the ID of a long one."""
    caller = pool.replica(store=url, idle_timeout=0)
    pool.control.workers = 1  # Each conversation pauses the one before.
    long, paused, asking = (
        send(caller, "hi"),
        send(caller, "hi"),
        send(caller, "delete", state="INPUT_REQUIRED"),
    )
    with Client(caller.server.address) as client:
        suspended = send(caller, "hi")
        client.create_checkpoint(NAMESPACE, suspended)
        client.suspend(NAMESPACE, suspended)
        deleted = client.delete(NAMESPACE, send(caller, "hi")).id
    database = caller.server._components.dependencies.store.database
    database.write(partial(repeat_turn, instance_id=long, count=COPIES))
    for instance_id in paused, asking, suspended, deleted:
        database.write(partial(copy_conversation, instance_id=instance_id, count=COPIES))
    pool.stop_replicas()
    return long


def use_server(pool: Pool, caller: Caller, long: str) -> None:
    """Run every kind of turn, operation and background job."""
    dependencies = caller.server._components.dependencies
    with Client(caller.server.address) as client:
        running = send(caller, "hold", state="WORKING")
        wait_until(lambda: bool(pool.assistant.held))
        queued = send(caller, "hello", state="WORKING")
        wait_until(
            lambda: dependencies.operations.executor.workers.usage().waiting_turns, lambda seen: seen == 1
        )
        client.list_instances(NAMESPACE, limit=10, with_activity=True)
        client.list_instances(NAMESPACE, active=True)
        (task,) = client.list_tasks(NAMESPACE, running).tasks
        client.cancel_task(NAMESPACE, running, task.id)
        wait_until(
            lambda: bool(client.list_tasks(NAMESPACE, queued).tasks[0].status.state == TASK_STATE_COMPLETED)
        )
        wait_until(lambda: not pool.awake())
        send(caller, "delete", queued, state="INPUT_REQUIRED")
        send(caller, "approve", queued)
        client.send(NAMESPACE, long, "hello")

        created = client.create(NAMESPACE, harness=HARNESS, template="assistant").id
        client.send(NAMESPACE, created, "hello")
        checkpoint = client.create_checkpoint(NAMESPACE, created).id
        fork = client.fork(NAMESPACE, checkpoint).id
        client.send(NAMESPACE, fork, "hello")
        client.list_tasks(NAMESPACE, fork)
        client.list_checkpoints(NAMESPACE, limit=10)
        client.suspend(NAMESPACE, created)
        client.resume(NAMESPACE, created)
        client.delete_checkpoint(NAMESPACE, checkpoint)
        for instance_id in fork, created:
            client.delete(NAMESPACE, instance_id)
    IdleDeleter(dependencies.operations, 86_400).delete_idle(datetime.now(UTC))
    CheckpointStore(dependencies.store.database, 1).list_garbage()
    dependencies.store.actor_templates()
    pool.stop_replicas()


@contextmanager
def listening(target: Any, name: str, callback: Any) -> Iterator[None]:
    event.listen(target, name, callback)
    try:
        yield
    finally:
        event.remove(target, name, callback)


def test_sqlite_steps_through_few_rows(pool: Pool) -> None:
    url, most_steps = f"sqlite:///{pool.directory}/store.sqlite", Counter[str]()
    long = write_history(pool, url)

    def count_steps(connection: Connection, _cursor: object, statement: str, *_: object) -> None:
        steps = 0

        def add_steps() -> None:
            nonlocal steps
            steps += 100
            most_steps[statement] = max(most_steps[statement], steps)

        driver = connection.connection.driver_connection
        assert isinstance(driver, sqlite3.Connection)
        driver.set_progress_handler(add_steps, 100)

    caller = pool.replica(store=url, idle_timeout=0.2, max_rpcs_per_caller=100)
    with listening(Engine, "before_cursor_execute", count_steps):
        use_server(pool, caller, long)
    assert most_steps
    costly = [f"{steps} steps: {statement}" for statement, steps in most_steps.items() if steps >= COPIES]
    assert not costly, "\n\n".join(costly)


def count_rows(plan: dict[str, Any]) -> float:
    """Count the rows that a plan has scanned, including those that it filtered out."""
    own = 0.0
    if "Scan" in plan["Node Type"]:
        own = (plan["Actual Rows"] + plan.get("Rows Removed by Filter", 0)) * plan["Actual Loops"]
    return own + sum(count_rows(part) for part in plan.get("Plans", ()))


def describe_scans(plan: dict[str, Any]) -> Iterator[str]:
    if "Relation Name" in plan:
        source = plan.get("Index Name", plan["Relation Name"])
        yield f"{plan['Node Type']} of {source}: {count_rows(plan)} rows"
    for part in plan.get("Plans", ()):
        yield from describe_scans(part)


@pytest.mark.server
@pytest.mark.parametrize("has_statistics", [pytest.param(True, marks=pytest.mark.long), False])
def test_postgresql_scans_few_rows(pool: Pool, postgresql_server: PostgreSQL, has_statistics: bool) -> None:
    url, plans = postgresql_server.fresh_database(), []
    long = write_history(pool, url)
    settings = {
        "session_preload_libraries": "auto_explain",
        **dict.fromkeys(("auto_explain.log_analyze", "auto_explain.log_nested_statements"), "on"),
        "auto_explain.log_min_duration": "0",
        "auto_explain.log_format": "json",
        "auto_explain.log_level": "notice",
    }
    with psycopg.connect(url, autocommit=True) as connection:
        if has_statistics:
            # The order of random IDs decides which index looks cheap. This order favors that of the tokens.
            connection.execute("CLUSTER task USING uq_task_id")
            connection.execute("ANALYZE")
        for name, value in settings.items():
            connection.execute(f"ALTER DATABASE {connection.info.dbname} SET {name} = '{value}'".encode())

    def collect_plans(connection: psycopg.Connection[Any], _record: object) -> None:
        def record(notice: psycopg.errors.Diagnostic) -> None:
            plans.append(json.loads(str(notice.message_primary).partition("plan:")[2]))

        connection.add_notice_handler(record)

    with listening(ConnectionPool, "connect", collect_plans):
        caller = pool.replica(store=url, idle_timeout=0.2, max_rpcs_per_caller=100)
        plans.clear()  # The server has read the catalog to check the schema.
        use_server(pool, caller, long)
    assert any("FROM task" in plan["Query Text"] for plan in plans)
    costly = {}
    for plan in plans:
        if "JIT" in plan or count_rows(plan["Plan"]) >= COPIES / 10:
            costly[plan["Query Text"]] = "\n  ".join(describe_scans(plan["Plan"]))
    assert not costly, "\n\n".join(f"{statement}\n  {scans}" for statement, scans in costly.items())
