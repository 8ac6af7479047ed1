"""An in-memory environment for running operations on one instance and simulating killed replicas."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace
from typing import Any

from kagent_apply.backends.driver import ActorName, ActorState
from kagent_apply.instances.lease import OperationLimits
from kagent_apply.instances.service import Operations
from kagent_apply.model.errors import RefusedError, RpcReason
from kagent_apply.model.instance import (
    AgentName,
    Instance,
    InstanceName,
    Operation,
    PreparedMember,
    PreparedRevision,
    State,
    instance_name,
)
from kagent_apply.model.requests import CreateRequest
from kagent_apply.revisions.status import PairStatus
from tests.apply.instances.clocks import ManualClock
from tests.apply.instances.memory_driver import MemoryDriver
from tests.apply.instances.observed_store import no_hook, observed_store

AGENT = AgentName("payments", "python", "triage")
PATHS = ("", "billing", "billing/ledger", "search")
"""Member paths for trees of up to four members."""

CREATOR = "alice"
TIMEOUT = 300.0


BEFORE: dict[Operation, list[Operation]] = {
    Operation.CREATE: [],
    Operation.SUSPEND: [Operation.CREATE],
    Operation.RESUME: [Operation.CREATE, Operation.SUSPEND],
    Operation.DELETE: [Operation.CREATE],
}
OPERATIONS = list(BEFORE)
"""The operations that change an instance's state. CHECKPOINT is tested in `tests/apply/checkpoints`."""

ENDS = {
    Operation.CREATE: State.READY,
    Operation.SUSPEND: State.SUSPENDED,
    Operation.RESUME: State.READY,
    Operation.DELETE: State.DELETED,
}
ACTORS = {
    State.READY: ActorState.RUNNING,
    State.SUSPENDED: ActorState.SUSPENDED,
    State.DELETED: None,
}

_STEPS = {"reserve", "replace", "renew", "prepare", "create", "restrict", "suspend", "delete"}
"""Calls with side effects. A kill at any other call is equivalent to a kill between two of these."""
CREATION = CreateRequest(AGENT, "first")


def revision(members: int) -> PreparedRevision:
    return PreparedRevision(
        AGENT,
        f"sha256:{members:064}",
        "ateapi/v1",
        {"team": "payments"},
        tuple(PreparedMember(path, f"triage-{index}", "", b"") for index, path in enumerate(PATHS[:members])),
    )


@dataclass
class MemoryRevisions:
    served: PreparedRevision | RefusedError

    def serving(self, agent: AgentName) -> PreparedRevision:
        if agent != AGENT:
            raise RefusedError(RpcReason.NO_REVISION_SERVES, "the agent is not listed", "list the agents")
        if isinstance(self.served, RefusedError):
            raise self.served
        return self.served

    def pairs(self, namespace: str | None = None) -> list[PairStatus]:
        return []

    def problem(self) -> str:
        return ""


@dataclass
class Scenario:
    """A store, driver and revision index shared by simulated replicas."""

    members: int = 1
    seconds: ManualClock = field(default_factory=ManualClock)
    limits: OperationLimits = field(default_factory=OperationLimits)

    def __post_init__(self) -> None:
        self.store = observed_store(self.seconds)
        self.driver = MemoryDriver(self.store, self.seconds)
        self.revisions = MemoryRevisions(revision(self.members))
        self._had_a_turn = False

    def process(self, **changed: Any) -> Operations:
        """Create a replica that runs operations synchronously."""
        parts: dict[str, Any] = {"clock": self.seconds.clock(), "submit": run_inline, "limits": self.limits}
        return Operations(self.store, self.revisions, self.driver, **(parts | changed))

    def instance(self) -> Instance:
        """Return the only stored instance."""
        stored: list[Instance] = list(self.store.all())
        (instance,) = stored
        return instance

    def instance_name(self) -> InstanceName:
        return instance_name(self.instance())

    def request(self, process: Operations, operation: Operation, timeout: float = TIMEOUT) -> Instance:
        """Request an operation on the instance."""
        if operation is Operation.CREATE:
            return process.create(CREATOR, CREATION, timeout)
        methods: dict[Operation, Callable[[str, InstanceName, float], Instance]] = {
            Operation.SUSPEND: process.suspend,
            Operation.RESUME: process.resume,
            Operation.DELETE: process.delete,
        }
        return methods[operation](CREATOR, self.instance_name(), timeout)

    def advance_to(self, operation: Operation) -> None:
        """Bring the instance to the operation's start state and clear the recorded calls."""
        process = self.process()
        for before in BEFORE[operation]:
            self.request(process, before)
            self._had_a_turn = before is Operation.CREATE
            if self._had_a_turn:  # Faults and kills must hit running actors.
                for name, actor in self.driver.actors.items():
                    self.driver.actors[name] = replace(actor, state=ActorState.RUNNING)
        self.driver.calls.clear()
        self.store.written.clear()

    def settle(self) -> None:
        """Run recovery on new replicas until no operation remains."""
        for _ in range(20):
            self.seconds.now += 120
            if not self.store.list_orphaned(10):
                return
            self.process().recover()
        raise AssertionError("an operation is never done")

    def states(self) -> list[ActorState | None]:
        """Return each member's actor state, or None if the actor is missing or replaced."""
        return [
            actor.state if actor and actor.uid not in self.driver.foreign else None
            for member in self.instance().members
            for actor in [self.driver.actors.get(ActorName(AGENT.namespace, member.actor))]
        ]

    def expected_state(self, state: State) -> ActorState | None:
        """Return the state of an instance's actors. Only a turn starts them."""
        is_started = self._had_a_turn and all(call != "suspend" for call, _ in self.driver.calls)
        if state is State.READY and not is_started:
            return ActorState.SUSPENDED
        return ACTORS[state]

    def assert_consistent(self, damaged: Collection[str] = ()) -> None:
        """Assert that the instance is idle, its actors match its state, and none was created twice.

        The actors named in `damaged` may instead be lost, because the next message replaces them.
        """
        status = self.instance().status
        assert status.operation is None
        assert self.instance().lease is None
        if status.state in ACTORS:
            for member, state in zip(self.instance().members, self.states(), strict=True):
                is_lost = member.actor in damaged and state in (None, ActorState.CRASHED, ActorState.DELETING)
                assert is_lost or state is self.expected_state(status.state)
        assert all(created == 1 for created in self.driver.created.values()), "an Actor was made twice"


def run_inline(_namespace: str, work: Callable[[], None]) -> None:
    work()


class Killed(BaseException):
    """The simulated process was killed."""


@dataclass
class Kill:
    """Raises `Killed` at step `at`. The moments before and after a call count as separate steps."""

    at: int
    steps: int = 0
    dead: bool = False

    def hook(self, moment: str, call: str) -> None:
        assert not self.dead, f"a killed process calls `{call}`"
        if call not in _STEPS and not (moment == "before" and call == "actor"):
            return
        self.steps += 1
        if self.steps > self.at:
            self.dead = True
            raise Killed


def arm(scenario: Scenario, kill: Kill) -> None:
    scenario.store.hook = scenario.driver.hook = kill.hook


def disarm(scenario: Scenario) -> None:
    scenario.store.hook = scenario.driver.hook = no_hook
