"""A random concurrent workload that retries through outages and verifies every response."""

from __future__ import annotations

import random
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial

from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.e2e.actors import ActorStatus, in_state, start_actors
from tests.apply.e2e.agents import BOUNDARIES
from tests.apply.e2e.client import ACTOR_STATES, RETRYABLE, Client, actor_names, actors_of, state
from tests.apply.server.serving import Reply
from tests.polling import wait_until

ENDS = {"Suspend": "SUSPENDED", "Resume": "READY", "Delete": "DELETED"}
NEXT_VERBS = {"READY": ("Suspend", "Suspend", "Delete"), "SUSPENDED": ("Resume", "Resume", "Delete")}
ALREADY_DONE = {"Suspend": "ABORTED", "Resume": "ABORTED", "Delete": "NOT_FOUND"}
"""The status of a retry whose first attempt succeeded but lost its response."""

MAX_INSTANCES = 4
"""The maximum number of live instances per worker."""


@dataclass
class Expected:
    """The last acknowledged state of an instance."""

    name: str
    lifecycle: str
    revision: str


@dataclass
class Worker:
    """A client that owns some instances, and counts its finished operations and retries."""

    client: Client
    dice: random.Random
    stop: threading.Event
    control: V1Control | None
    own: dict[str, Expected] = field(default_factory=dict)
    created: int = 0
    done: int = 0
    retries: int = 0

    def work(self) -> None:
        """Run random operations until stopped."""
        while not self.stop.is_set():
            living = [instance_id for instance_id, own in self.own.items() if own.lifecycle != "DELETED"]
            if (len(living) < MAX_INSTANCES and self.dice.random() < 0.5) or not living:
                self._create()
            else:
                self._change(self.dice.choice(living))
            self.done += 1

    def _create(self) -> None:
        self.created += 1
        name, request = self.dice.choice(list(BOUNDARIES)), f"r{self.created}"
        reply, _ = self._retry(partial(self.client.create, name, request))
        assert reply.code == "OK", reply
        created = reply.message.agent_instance
        assert state(created) == "READY"
        assert created.id not in self.own
        self.own[created.id] = Expected(name, "READY", created.prepared_revision)
        self._start(created.id)

    def _change(self, instance_id: str) -> None:
        own = self.own[instance_id]
        verb = self.dice.choice(NEXT_VERBS[own.lifecycle])
        reply, again = self._retry(partial(self.client.act, verb, instance_id))
        if reply.code == "OK":
            assert state(reply.message.agent_instance) == ENDS[verb]
        else:
            assert again, reply
            assert reply.code == ALREADY_DONE[verb], reply
        own.lifecycle = ENDS[verb]
        self._start(instance_id)

    def _start(self, instance_id: str) -> None:
        if self.control and self.own[instance_id].lifecycle == "READY":
            start_actors(self.control, instance_id)

    def _retry(self, send: Callable[[], Reply]) -> tuple[Reply, bool]:
        """Retry transient errors. Return the final reply and whether there was a retry."""
        again = False
        while (reply := send()).code in RETRYABLE:
            again = True
            self.retries += 1
            self.stop.wait(0.02)
        return reply, again

    def verify(self, seen: dict[str, ActorStatus]) -> None:
        """Assert that instances and actors match exactly what the server acknowledged."""
        left = {instance_id: own for instance_id, own in self.own.items() if own.lifecycle != "DELETED"}
        now = self.client.settled()
        assert {instance_id: state(found) for instance_id, found in now.items()} == {
            instance_id: own.lifecycle for instance_id, own in left.items()
        }
        for instance_id, own in left.items():
            assert now[instance_id].prepared_revision == own.revision
            assert {name for name in seen if name.startswith(f"ai-{instance_id}")} == set(
                actor_names(instance_id, BOUNDARIES[own.name])
            )
            wanted = ACTOR_STATES[own.lifecycle] if self.control else "SUSPENDED"
            assert in_state(actors_of(instance_id, seen), wanted)
        for instance_id in self.own.keys() - left.keys():
            assert self.client.act("Get", instance_id).code == "NOT_FOUND"


@dataclass
class Workload:
    """A group of running workers."""

    members: list[Worker]
    working: list[Future[None]]
    stopping: threading.Event

    def stop(self) -> None:
        """Let the workers finish their operations, and re-raise any failure."""
        self.stopping.set()
        for one in self.working:
            one.result()

    def until_each(self, has: Callable[[Worker], int], more: int) -> None:
        """Wait until a counter has increased by `more` for every worker."""
        before = [has(member) for member in self.members]
        wait_until(
            lambda: (
                self.failed()
                or all(has(one) >= n + more for one, n in zip(self.members, before, strict=True))
            )
        )

    def failed(self) -> bool:
        """Return whether any worker has failed an assertion."""
        return any(one.done() and one.exception() for one in self.working)

    def verify(self, seen: Callable[[], dict[str, ActorStatus]]) -> None:
        """Verify every worker's instances, and that no other actors exist."""
        for member in self.members:
            member.client.settled()
        found = seen()
        for member in self.members:
            member.verify(found)
        wanted = sum(
            BOUNDARIES[own.name]
            for one in self.members
            for own in one.own.values()
            if own.lifecycle != "DELETED"
        )
        assert len(found) == wanted


@contextmanager
def run_workload(clients: list[Client], seed: int, control: V1Control | None = None) -> Iterator[Workload]:
    """Run one worker per client for the duration of the block. With `control`, ready actors run."""
    stop = threading.Event()
    members = [
        Worker(client, random.Random(f"{seed}-{place}"), stop, control)
        for place, client in enumerate(clients)
    ]
    with ThreadPoolExecutor(len(members)) as pool:
        created = Workload(members, [pool.submit(member.work) for member in members], stop)
        try:
            yield created
        finally:
            stop.set()
    created.stop()
