"""Wake and pause one instance with the real store and driver, and no background job that calls Substrate."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest
from a2a.types import a2a_pb2

from kagent_apply.backends.driver import ActorName, ActorRoute
from kagent_apply.backends.substrate.v1 import V1Driver
from kagent_apply.model.task import Status
from kagent_apply.sandboxes.lookup import InstanceActors
from kagent_apply.sandboxes.pausing import InstancePauser
from kagent_apply.sandboxes.waking import ActorWaker
from kagent_apply.sandboxes.workers import WorkerAllocator
from kagent_apply.store.idle import IdleStore
from kagent_apply.store.sql import SqlStore, open_store
from tests.apply.backends.substrate.fake_control import FakeClock, FakeTransport
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.harness import TIMEOUT, member, revision
from tests.apply.store.builders import insert_ready, insert_turn


class Conversation:
    """A READY instance with one suspended actor, whose key in the fake is `key`."""

    def __init__(self, store: SqlStore) -> None:
        self.control = V1Control()
        self.idle = IdleStore(store.database)
        clock = FakeClock()
        self.driver = V1Driver(FakeTransport(self.control, clock), clock, ActorRoute("router"))
        self.driver.create_templates(revision(), TIMEOUT)

        planned = insert_ready(store, revision())
        self.key = planned.agent.namespace, planned.members[0].actor
        actor = self.driver.create(ActorName(*self.key), member(), TIMEOUT)
        self.driver.restrict(actor, member(), TIMEOUT)
        self.instance = replace(planned, members=(replace(planned.members[0], uid=actor.uid),))
        assert store.replace(planned, self.instance, None)
        self._actors = InstanceActors(store, self.driver, timeout=TIMEOUT)
        self.control.take_calls()

    def wake(self) -> ActorName:
        return ActorWaker(self._actors, WorkerAllocator()).wake(self.instance, "", None).name

    def pause(self) -> bool:
        (listed,) = self.idle.list_idle()
        return InstancePauser(self.idle, self._actors, lease_seconds=120).pause(listed)

    def record_turn(self) -> None:
        """Store a completed turn, without any call to Substrate."""
        completed = Status(a2a_pb2.TASK_STATE_COMPLETED, 2)
        insert_turn(self._actors.store, self.instance, completed, b"")

    def replace_actor(self) -> None:
        """Delete the actor, and create another with its name, as someone else could."""
        name = ActorName(*self.key)
        own = self.driver.actor(name, TIMEOUT)
        assert own is not None
        self.driver.delete(own, TIMEOUT)
        self.driver.create(name, member(), TIMEOUT)


@pytest.fixture
def conversation(tmp_path: Path) -> Iterator[Conversation]:
    with closing(open_store(f"sqlite:///{tmp_path / 'store.db'}")) as store:
        yield Conversation(store)
