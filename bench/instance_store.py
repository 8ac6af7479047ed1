"""Benchmark concurrent writes to the instance store."""

from __future__ import annotations

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar
from uuid import uuid4

from sqlalchemy import event

from kagent_apply.instances.service import new_instance_id
from kagent_apply.model.instance import (
    AgentName,
    Instance,
    LifecycleStatus,
    Operation,
    PreparedMember,
    PreparedRevision,
    State,
    plan_members,
)
from kagent_apply.store.interface import LeaseRequest
from kagent_apply.store.sql import SqlStore
from kagent_apply.store.sqlite import create_sqlite_engine, open_sqlite

if TYPE_CHECKING:
    from collections.abc import Callable

    from kagent_apply.store.database import Work


T = TypeVar("T")

CALLERS = 16
GROUP_BUDGET = 0.7

_AGENT = AgentName("payments", "python", "triage")
REVISION = PreparedRevision(
    _AGENT,
    "sha256:" + "0" * 64,
    "ateapi/v1",
    {"team": "payments", "tier": "gold"},
    (PreparedMember("", "triage-python-0", "sha256:1", b"x" * 2000),),
)
_LEASE = LeaseRequest("bench", 60.0)


@dataclass(frozen=True)
class UnbatchedDatabase:
    """The baseline for group commit: one SQLite connection per thread and one commit per write."""

    path: Path
    local: threading.local

    def write(self, work: Work[T]) -> T:
        """Commit one change."""
        if not hasattr(self.local, "connection"):
            engine = create_sqlite_engine(self.path, "busy_timeout = 60000")
            event.listen(engine, "begin", lambda connection: connection.exec_driver_sql("BEGIN IMMEDIATE"))
            self.local.connection = engine.connect()
        with self.local.connection.begin():
            return work(self.local.connection)

    read = write_one = write

    def close(self) -> None:
        """Do nothing; the connections close when their threads exit."""


def new_instance() -> Instance:
    """Return a new instance in the CREATING state."""
    now = datetime.now(UTC)
    instance_id = new_instance_id(now)
    status, members = (
        LifecycleStatus(State.CREATING, Operation.CREATE, 1),
        plan_members(instance_id, REVISION),
    )
    return Instance(
        instance_id, _AGENT, "ann", instance_id, REVISION.revision, REVISION.labels, status, members, now, now
    )


def create(store: SqlStore) -> Instance:
    """Reserve an instance, issue its creation and finish it: three transactions."""
    new = new_instance()
    store.reserve(new, REVISION, _LEASE)
    issued = store.replace(new, replace(new, status=replace(new.status, issued=True)), _LEASE)
    assert issued is not None
    ready = store.replace(issued, replace(issued, status=LifecycleStatus(State.READY, claim=1)), None)
    assert ready is not None
    return ready


def batched_timer(directory: Path, count: int) -> Callable[[], float]:
    """Return a timer that creates `count` instances concurrently, with group commit."""
    return lambda: _seconds(SqlStore(open_sqlite(directory / f"{uuid4()}.db")), count)


def unbatched_timer(directory: Path, count: int) -> Callable[[], float]:
    """Return a timer that creates `count` instances concurrently, without group commit."""

    def measure() -> float:
        path = directory / f"{uuid4()}.db"
        open_sqlite(path).close()
        return _seconds(SqlStore(UnbatchedDatabase(path, threading.local())), count)

    return measure


def _seconds(store: SqlStore, count: int) -> float:
    with closing(store), ThreadPoolExecutor(CALLERS) as pool:
        start = time.perf_counter()
        list(pool.map(lambda _: create(store), range(count)))
        return time.perf_counter() - start
