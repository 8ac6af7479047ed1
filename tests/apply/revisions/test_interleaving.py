"""Interleave two replicas' polls with edits, removals, stops and outages, and check each step by a model.

Everything runs in one thread. Before and after each call that a poll makes to its source or its database, a
seeded generator may let other things happen first, including a whole poll of the other replica. The timed
full pass is turned off, because it would repair a mistake before the test could see it.

The model is the history of what the source had for each agent, and the set of stops. It demands that:

- A write stores only what the source has had since that replica last read the row, only over the digest that
  it then read, and only once the revision has booted.
- No replica offers an agent that a stop covers, at any moment.
- After an undisturbed poll, the replica's statuses name what is committed, and no removed agent that it knew
  has a row.
- Once the disturbances end, a few polls bring the rows and all statuses to what the source has.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import cache, partial
from http import HTTPStatus
from pathlib import Path
from typing import Any, cast

import pytest

from kagent_apply.controller.applied import ClusterRevisions
from kagent_apply.controller.client import Listing, Resource
from kagent_apply.controller.objects import Object
from kagent_apply.model.errors import RefusedError
from kagent_apply.model.instance import AgentName, PreparedRevision
from kagent_apply.revisions import index as index_module
from kagent_apply.revisions.epochs import Epochs
from kagent_apply.revisions.index import RevisionIndex
from kagent_apply.revisions.reader import CommitReader
from kagent_apply.revisions.source import RevisionSource
from kagent_apply.store.epochs import EpochStore
from kagent_apply.store.interface import StoreUnavailableError
from tests.apply.controller.cluster import objects
from tests.apply.controller.memory import MemoryCluster
from tests.apply.e2e.agents import without
from tests.apply.revisions.harness import (
    NAMESPACE,
    PAIRS,
    Clock,
    Substrate,
    agent,
    directory,
    edition,
    look_up,
    revision,
    store_at,
)
from tests.apply.revisions.memory import MemoryRepository

pytestmark = pytest.mark.slow

REMOVED = 0
"""Stands for a removed agent in place of the number of its edition."""
EDITIONS = (1, 2)
STEPS = 120
NAMES = {agent(name): name for name in PAIRS}


@cache
def digest(name: str, number: int) -> str | None:
    return None if number == REMOVED else revision(name, edition(number))


@cache
def list_objects(name: str, number: int) -> list[Object]:
    return objects(edition(number), name)


class Git:
    """A repository that both replicas poll."""

    def __init__(self) -> None:
        self.repository = MemoryRepository()

    def publish(self, editions: dict[str, int], _name: str) -> None:
        files = dict(edition(1))
        for name, number in editions.items():
            if number == REMOVED:
                files = without(files, name)
            else:
                files = {path: data for path, data in files.items() if not path.startswith(directory(name))}
                files |= {
                    path: data for path, data in edition(number).items() if path.startswith(directory(name))
                }
        self.repository.commit(files)

    def set_faults(self, *, is_down: bool, is_lagging: bool) -> None:
        self.repository.offline = is_down

    def open(self) -> RevisionSource:
        return CommitReader(self.repository)


class Cluster(MemoryCluster):
    """A cluster whose watches can lag, while the API server itself answers with what it has."""

    lagging: MemoryCluster | None = None

    def publish(self, editions: dict[str, int], name: str) -> None:
        if editions[name] != REMOVED:
            self.apply(list_objects(name, editions[name]))
            return
        with suppress(KeyError):
            self.delete(list_objects(name, 1)[-1])

    def set_faults(self, *, is_down: bool, is_lagging: bool) -> None:
        self.failures = {NAMESPACE: HTTPStatus.TOO_MANY_REQUESTS} if is_down else {}
        copy = MemoryCluster(dict(self.stored), self.failures, parsed=self.parsed)
        self.lagging = copy if is_lagging else None

    def open(self) -> RevisionSource:
        return ClusterRevisions(cast("Any", self), [NAMESPACE, "other"])

    def list(self, resource: Resource, namespace: str, name: str = "") -> Listing:
        return MemoryCluster.list(self.lagging or self, resource, namespace, name)

    def list_metadata(self, resource: Resource, namespace: str, name: str = "") -> Listing:
        return MemoryCluster.list(self, resource, namespace, name)


class Intercepted:
    """Passes the method calls of an object through a function, which gets the name, method and arguments."""

    def __init__(self, target: object, intercept: Callable[..., object]) -> None:
        self._target = target
        self._intercept = intercept

    def __getattr__(self, name: str) -> object:
        value = getattr(self._target, name)
        return partial(self._intercept, name, value) if callable(value) else value


class Replica:
    """An index whose writes are checked, and whose calls let the world move on."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.is_polling = False
        self.booted: set[str] = set()
        self.last_read: dict[str, tuple[int, str | None]] = {}
        """For each agent, the length of its history when this replica last read its row, and that digest."""
        source: Any = Intercepted(world.source.open(), self._call_source)
        store: Any = Intercepted(world.store, self._call_store)
        epochs: Any = Intercepted(EpochStore(world.store.database), self._call_store)
        substrate = replace(world.substrate)
        substrate.prepare = self._prepare  # type: ignore[method-assign]
        with world.paused():
            self.index = RevisionIndex(source, substrate, store, Epochs(epochs), clock=world.clock)

    def _prepare(self, revision: PreparedRevision, timeout: float) -> bool:
        is_ready = self.world.substrate.prepare(revision, timeout)
        if is_ready:
            self.booted.add(revision.revision)
        return is_ready

    def _call_source(self, name: str, method: Callable[..., Any], *arguments: Any) -> object:
        if name not in ("poll", "is_latest", "confirm"):
            return method(*arguments)
        self.world.interrupt()
        result = list(method(*arguments)) if name == "confirm" else method(*arguments)
        self.world.interrupt()
        return result

    def _call_store(self, name: str, method: Callable[..., Any], *arguments: Any, **options: Any) -> object:
        world = self.world
        if world.is_paused:
            return method(*arguments, **options)
        world.interrupt()
        if world.is_database_down and world.random.random() < 0.5:
            raise StoreUnavailableError("down")
        before = world.read_rows()
        if name in ("swap_served", "remove_served"):
            result = method(*arguments)
            self._check_write(before, arguments[2] if name == "swap_served" else arguments[1])
        else:
            result = method(*arguments, **options)
        if name in ("list_served", "find_served"):
            agents_read = arguments[1] if name == "find_served" else NAMES
            for each in agents_read:
                self.last_read[NAMES[each]] = len(world.history[NAMES[each]]), before[NAMES[each]]
        world.interrupt()
        return result

    def _check_write(self, before: dict[str, str | None], written: PreparedRevision | AgentName) -> None:
        name = NAMES[written if isinstance(written, AgentName) else written.agent]
        stored = self.world.read_rows()[name]
        wanted = None if isinstance(written, AgentName) else written.revision
        length, seen = self.last_read[name]
        since_the_read = [digest(name, number) for number in self.world.history[name][length - 1 :]]
        self.world.require(wanted in since_the_read, f"`{name}` got what the source no longer had")
        self.world.require(wanted is None or wanted in self.booted, f"`{name}` got an unready revision")
        self.world.require(
            stored == before[name] or seen == before[name], f"an unread row of `{name}` was lost"
        )


class World:
    """The source, the database, two replicas, and the model of what they should do."""

    def __init__(self, source: Git | Cluster, seed: int, location: Path) -> None:
        self.source = source
        self.random = random.Random(seed)
        self.store = store_at(location)
        self.substrate = Substrate()
        self.clock = Clock()
        self.history = {name: [1] for name in PAIRS}
        self.stops: set[str] = set()
        self.is_database_down = False
        self.is_source_faulty = False
        self.is_paused = False
        self.depth = 0
        self.log: list[str] = []
        self.violations: list[str] = []
        for name in PAIRS:
            source.publish(self.editions, name)
        self.replicas = [Replica(self), Replica(self)]

    @property
    def editions(self) -> dict[str, int]:
        return {name: numbers[-1] for name, numbers in self.history.items()}

    def require(self, holds: bool, violation: str) -> None:
        """Record a violation. A poll would swallow an exception."""
        if not holds:
            self.violations.append(violation)

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Run a block without interruptions or outages of the database."""
        was_paused = self.is_paused
        self.is_paused = True
        yield
        self.is_paused = was_paused

    def read_rows(self) -> dict[str, str | None]:
        rows = self.store.list_served("git" if isinstance(self.source, Git) else "cluster")
        return {name: rows[each].revision if each in rows else None for each, name in NAMES.items()}

    def is_stopped(self, name: str) -> bool:
        """Return whether a stop covers an agent. The coordinator has the two others as sub-agents."""
        return name in self.stops or (name == "coordinator" and bool(self.stops))

    def interrupt(self) -> None:
        if self.is_paused or self.depth > 2 or self.random.random() > 0.15:
            return
        for _ in range(self.random.randint(1, 4)):
            self.step()

    def step(self) -> None:
        actions = [self._edit, self._poll, self._stop_or_undo, self._change_faults, self._restart]
        (action,) = self.random.choices(actions, weights=[30, 50, 6, 10, 1])
        self.depth += 1
        action(self.random.choice(self.replicas))
        self.depth -= 1
        with self.paused():
            for name in filter(self.is_stopped, PAIRS):
                # Asking a replica could make it poll, and so hide a fault.
                row = self.store.list_served(self.replicas[0].index.source.key).get(agent(name))
                self.require(row is None or row.withdrawn, f"`{name}` is served during a stop")

    def _record(self, event: str) -> None:
        self.log.append("  " * self.depth + event)

    def _edit(self, _replica: Replica) -> None:
        name = self.random.choice(PAIRS)
        self.history[name].append(self.random.choice([*EDITIONS, REMOVED]))
        self._record(f"{name} gets edition {self.history[name][-1]}")
        self.source.publish(self.editions, name)

    def _poll(self, replica: Replica) -> None:
        if replica.is_polling:
            return
        self._record(f"replica {self.replicas.index(replica)} polls")
        events = len(self.log)
        known = [status.agent for status in replica.index.pairs() if status.committed]
        replica.is_polling = True
        if self.random.random() < 0.5:
            replica.index.refresh()
        else:
            replica.index._poll()
        replica.is_polling = False
        if len(self.log) == events and not self.is_database_down and not self.is_source_faulty:
            self._check_undisturbed_poll(replica, known)

    def _check_undisturbed_poll(self, replica: Replica, known: list[AgentName]) -> None:
        committed = {NAMES[status.agent]: status.committed for status in replica.index.pairs()}
        rows = self.read_rows()
        for name, number in self.editions.items():
            self.require((committed.get(name) or None) == digest(name, number), f"`{name}` has an old status")
            if number == REMOVED and agent(name) in known:
                self.require(rows[name] is None, f"`{name}` is still served after its removal")

    def _stop_or_undo(self, replica: Replica) -> None:
        # A real command would wait for the locks that a poll holds, which one thread cannot do.
        if replica.is_polling:
            return
        name = self.random.choice(PAIRS)
        self._record(f"the stop of {name} is {'undone' if name in self.stops else 'made'}")
        with self.paused():
            if name in self.stops:
                replica.index.undo_stop(agent(name).address)
                self.stops.remove(name)
                return
            with suppress(RefusedError):  # Neither the source nor the database has the agent.
                replica.index.stop_agent(agent(name).address)
                self.stops.add(name)

    def _change_faults(self, _replica: Replica) -> None:
        fault = self.random.choice(["database", "source", "watch", "boots", "", "", ""])
        self._record(f"the fault is now: {fault or 'none'}")
        self.set_fault(fault)

    def set_fault(self, fault: str) -> None:
        self.is_database_down = fault == "database"
        self.is_source_faulty = fault in ("source", "watch")
        self.source.set_faults(is_down=fault == "source", is_lagging=fault == "watch")
        self.substrate.default = fault != "boots"

    def _restart(self, replica: Replica) -> None:
        if not replica.is_polling:
            self._record(f"replica {self.replicas.index(replica)} restarts")
            self.replicas[self.replicas.index(replica)] = Replica(self)

    def settle_and_check(self) -> None:
        """End every fault, let both replicas poll a few times, and compare everything with the model."""
        self.set_fault("")
        self._record("everything settles")
        with self.paused():
            for _ in range(3):
                self.clock.now += 60  # A failed boot is retried after a delay.
                for replica in self.replicas:
                    replica.index.refresh()
            for name, number in self.editions.items():
                expected = None if self.is_stopped(name) else digest(name, number)
                for replica in self.replicas:
                    self._check_settled(replica, name, expected)

    def _check_settled(self, replica: Replica, name: str, expected: str | None) -> None:
        status = replica.index.statuses.get(agent(name))
        if self.editions[name] == REMOVED:
            self.require(status is None, f"`{name}` keeps its status after its removal")
        else:
            shown = status and (status.serving or None, bool(status.problem))
            self.require(shown == (expected, expected is None), f"`{name}` has the status {shown}")
        found = look_up(replica.index, name)
        served = None if isinstance(found, RefusedError) else found.revision
        self.require(served == expected, f"`{name}` is served as {served}")


@pytest.mark.parametrize(
    "seed", [*range(4), *(pytest.param(seed, marks=pytest.mark.long) for seed in range(4, 60))]
)
@pytest.mark.parametrize("source", [Git, Cluster])
def test_every_step_agrees_with_the_model(
    source: type[Git | Cluster], seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kagent_apply.revisions.agenda.FULL_PASS_SECONDS", math.inf)
    world = World(source(), seed, tmp_path)
    monkeypatch.setattr(index_module._BUGS, "report", lambda error: world.violations.append(repr(error)))
    for number in range(1, STEPS + 1):
        world.step()
        if number % 20 == 0:
            world.settle_and_check()
        assert not world.violations, "\n".join(world.log[-60:])
