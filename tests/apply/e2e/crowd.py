"""A random concurrent workload that retries through outages and verifies every response."""

from __future__ import annotations

import random
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial

from tests.apply.e2e.actors import Seen
from tests.apply.e2e.agents import BOUNDARIES
from tests.apply.e2e.client import ACTORS, AGAIN, Client, names, of, state, until
from tests.apply.server.serving import Reply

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
    stands: str
    revision: str


@dataclass
class Worker:
    """A client that owns some instances, and counts its finished operations and retries."""

    client: Client
    dice: random.Random
    stop: threading.Event
    own: dict[str, Expected] = field(default_factory=dict)
    created: int = 0
    done: int = 0
    unclear: int = 0

    def work(self) -> None:
        """Run random operations until stopped."""
        while not self.stop.is_set():
            living = [number for number, own in self.own.items() if own.stands != "DELETED"]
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
        made = reply.message.agent_instance
        assert state(made) == "READY"
        assert made.id not in self.own
        self.own[made.id] = Expected(name, "READY", made.prepared_revision)

    def _change(self, number: str) -> None:
        own = self.own[number]
        verb = self.dice.choice(NEXT_VERBS[own.stands])
        reply, again = self._retry(partial(self.client.about, verb, number))
        if reply.code == "OK":
            assert state(reply.message.agent_instance) == ENDS[verb]
        else:
            assert again, reply
            assert reply.code == ALREADY_DONE[verb], reply
        own.stands = ENDS[verb]

    def _retry(self, ask: Callable[[], Reply]) -> tuple[Reply, bool]:
        """Retry transient errors. Return the final reply and whether there was a retry."""
        again = False
        while (reply := ask()).code in AGAIN:
            again = True
            self.unclear += 1
            self.stop.wait(0.02)
        return reply, again

    def is_right(self, seen: dict[str, Seen]) -> None:
        """Assert that instances and actors match exactly what the server acknowledged."""
        left = {number: own for number, own in self.own.items() if own.stands != "DELETED"}
        now = self.client.settled()
        assert {number: state(found) for number, found in now.items()} == {
            number: own.stands for number, own in left.items()
        }
        for number, own in left.items():
            assert now[number].prepared_revision == own.revision
            assert {name for name in seen if name.startswith(f"ai-{number}")} == set(
                names(number, BOUNDARIES[own.name])
            )
            assert {actor.state for actor in of(number, seen)} == {ACTORS[own.stands]}
        for number in self.own.keys() - left.keys():
            assert self.client.about("Get", number).code == "NOT_FOUND"


@dataclass
class Crowd:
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
        until(
            lambda: (
                self.failed()
                or all(has(one) >= n + more for one, n in zip(self.members, before, strict=True))
            )
        )

    def failed(self) -> bool:
        """Return whether any worker has failed an assertion."""
        return any(one.done() and one.exception() for one in self.working)

    def is_right(self, seen: Callable[[], dict[str, Seen]]) -> None:
        """Verify every worker's instances, and that no other actors exist."""
        for member in self.members:
            member.client.settled()
        found = seen()
        for member in self.members:
            member.is_right(found)
        wanted = sum(
            BOUNDARIES[own.name]
            for one in self.members
            for own in one.own.values()
            if own.stands != "DELETED"
        )
        assert len(found) == wanted


@contextmanager
def crowd(clients: list[Client], seed: int) -> Iterator[Crowd]:
    """Run one worker per client for the duration of the block."""
    stop = threading.Event()
    members = [Worker(client, random.Random(f"{seed}-{place}"), stop) for place, client in enumerate(clients)]
    with ThreadPoolExecutor(len(members)) as pool:
        made = Crowd(members, [pool.submit(member.work) for member in members], stop)
        try:
            yield made
        finally:
            stop.set()
    made.stop()
