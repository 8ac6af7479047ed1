"""Keep track of the attempts at operations that this replica is making.

The lease in the database keeps other replicas away from an operation, but all threads of one replica share
that lease. The registry therefore allows one attempt for each instance. It also lets a repeated request wait
for the attempt that is already running, and lets a shutdown wait for them all.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum, auto
from threading import Event, Lock
from typing import Final

from kagent_apply.instances.events import PhaseResult
from kagent_apply.instances.lease import OperationLease
from kagent_apply.model.errors import RefusedError, RpcReason, server_stopping
from kagent_apply.model.instance import Instance, InstanceName


class Trigger(Enum):
    """Why an attempt at an operation was started."""

    NEW_OPERATION = auto()
    """A request has just begun the operation. Only this first attempt may cancel it after an error."""
    WAITING_REQUEST = auto()
    """A request is waiting for an operation that no replica is executing."""
    RECOVERY = auto()
    """The background scan found the operation unfinished. Only a few such attempts may run at once."""


@dataclass(frozen=True, slots=True)
class Ending:
    """How an attempt has ended.

    Attributes:
        result: What logs and metrics report.
        reply: What the waiting requests return or raise. If the attempt did not keep the lease, it has no
            reply, and they must read the instance from the store.
        bug: The class name of an unexpected exception.
    """

    result: PhaseResult
    reply: Instance | RefusedError | None = None
    bug: str = ""

    @property
    def problem(self) -> str:
        """Why the attempt failed, as its callers are told, or an empty string."""
        cause = self.reply.status.failure if isinstance(self.reply, Instance) else self.reply
        return cause.message if cause else ""


WITHOUT_LEASE: Final = Ending(PhaseResult.LOST)
"""The ending of an attempt that lost its lease, or never got one."""


@dataclass(eq=False)
class Attempt:
    """One attempt to execute an operation in this process.

    Attributes:
        lease_decided: Set once the attempt has acquired the operation's lease, or failed to acquire it.
        done: Set when the attempt has its `ending`.
        preempted: Set to ask the attempt to stop, because a request to delete the instance is waiting.
    """

    name: InstanceName
    trigger: Trigger
    lease_decided: Event = field(default_factory=Event)
    done: Event = field(default_factory=Event)
    preempted: Event = field(default_factory=Event)
    lease: OperationLease | None = None
    ending: Ending = WITHOUT_LEASE


class AttemptRegistry:
    """Tracks the operations that this process is executing, allowing one per instance. Thread-safe."""

    def __init__(self, max_per_namespace: int) -> None:
        self.idle = Event()
        self.idle.set()
        self._max_per_namespace = max_per_namespace
        self._lock = Lock()
        self._attempts: dict[InstanceName, Attempt] = {}
        self.draining = False

    def begin(self, name: InstanceName, trigger: Trigger) -> Attempt | None:
        """Register an attempt to execute an operation, before its lease is acquired.

        Return None if this process is already executing an operation on the instance.

        Raises:
            RefusedError: The server is draining, or the namespace has reached its operation limit.
        """
        with self._lock:
            if self.draining:
                raise server_stopping()
            if name in self._attempts:
                return None
            if sum(other.namespace == name.namespace for other in self._attempts) >= self._max_per_namespace:
                raise RefusedError(
                    RpcReason.TOO_MANY_OPERATIONS,
                    "too many operations in progress",
                    "retry the request later",
                )
            attempt = self._attempts[name] = Attempt(name, trigger)
            self.idle.clear()
            return attempt

    def end(self, attempt: Attempt, ending: Ending) -> None:
        """Unregister a finished attempt at an operation, and wake the threads that wait for it."""
        attempt.ending = ending
        with self._lock:
            del self._attempts[attempt.name]
            if not self._attempts:
                self.idle.set()
        attempt.lease_decided.set()
        attempt.done.set()

    def find(self, name: InstanceName) -> Attempt | None:
        """Return the operation that this process is executing on the instance, if any."""
        with self._lock:
            return self._attempts.get(name)

    def active(self) -> list[Attempt]:
        """Return the operations that this process is currently executing."""
        with self._lock:
            return list(self._attempts.values())

    def start_draining(self) -> None:
        """Reject new operations from now on."""
        with self._lock:
            self.draining = True
