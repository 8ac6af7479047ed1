"""Measure whether the time to fork depends on the length of the history."""

from __future__ import annotations

import tempfile
import time
import uuid
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from pathlib import Path

from a2a.types import a2a_pb2

from bench.growth.results import Result, Size, alternate, ratio_result
from bench.repository import FIRST_AGENT
from bench.server import run_server
from kagent_apply import Client
from kagent_apply.model.task import Event, NewTask, Status, StoredTask
from kagent_apply.store.interface import LeaseRequest
from kagent_apply.store.sql import open_store
from kagent_apply.store.tasks import TaskStore
from kagent_runtime.protocol import text_event
from tests import postgresql
from tests.apply.shipped import ShippedSettings

LIMIT = 1.5

_NAMESPACE, _HARNESS, _TEMPLATE = FIRST_AGENT
_EVENTS_PER_TASK = 10


def forks(_: Path, size: Size) -> Iterator[Result]:
    """Compare forks of a long and a short history, with the store on disk."""
    with tempfile.TemporaryDirectory() as directory:
        yield _compare("SQLite", Path(directory), f"sqlite:///{directory}/store.sqlite", size)
    with tempfile.TemporaryDirectory() as directory, postgresql.running(fsync=True) as server:
        yield _compare("PostgreSQL", Path(directory), server.fresh_database(), size)


def _compare(database: str, directory: Path, url: str, size: Size) -> Result:
    shipped = ShippedSettings(directory)
    with run_server(directory, shipped, url) as server, shipped.client(server.address) as client:
        create = partial(client.create, _NAMESPACE, harness=_HARNESS, template=_TEMPLATE)
        task_counts = {create().id: size.templates, create().id: 1}
    # Writing the history directly to the store keeps the data directories equal.
    with closing(open_store(url)) as store:
        for instance, count in task_counts.items():
            for _ in range(count):
                _add_task(TaskStore(store.database), instance)
    with run_server(directory, shipped, url) as server, shipped.client(server.address) as client:
        long, short = (client.create_checkpoint(_NAMESPACE, instance) for instance in task_counts)
        ratio = alternate(
            partial(_time_fork, client, long.id), partial(_time_fork, client, short.id), 3 * size.rounds
        )
    label = f"fork with {long.history_sequence:,} events, {database}"
    return ratio_result(label, ratio, LIMIT, f"a fork with {short.history_sequence}")


def _add_task(tasks: TaskStore, instance: str) -> None:
    task_id, lease = str(uuid.uuid4()), LeaseRequest("bench", 60)
    data = text_event(task_id, instance, "A few words of the reply. ", append=True).SerializeToString()
    status = Status(a2a_pb2.TASK_STATE_COMPLETED, 0)
    stored = tasks.admit(NewTask(task_id, instance, "", task_id, b"", data, status), lease)
    assert isinstance(stored, StoredTask)
    *events, last = (Event(stored.key, number, data) for number in range(2, _EVENTS_PER_TASK + 1))
    tasks.append(lease.holder, events, {})
    tasks.finish(lease.holder, last, status, a2a_pb2.Task(id=task_id).SerializeToString())


def _time_fork(client: Client, checkpoint: str) -> float:
    start = time.perf_counter()
    client.fork(_NAMESPACE, checkpoint)
    return time.perf_counter() - start
