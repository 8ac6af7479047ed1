"""Driver logic shared by all Substrate API versions: actor calls and state transitions."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import partial
from typing import Any, Final, Protocol

from google.protobuf.descriptor import EnumDescriptor
from google.protobuf.message import Message

from kagent_apply.backends.channels import StatusError, Transport
from kagent_apply.backends.driver import Actor, ActorName, ActorState
from kagent_apply.backends.substrate.calls import (
    AMBIGUOUS_CODES,
    Call,
    DriverClock,
    RetryBudget,
    build_call,
    call_once,
    call_with_retry,
    is_safe_name,
    read_resource,
    to_driver_error,
    unconfirmed_error,
)
from kagent_apply.background import SystemClock
from kagent_apply.causes import report_cause
from kagent_apply.model.errors import (
    ActorGoneError,
    DriverDeniedError,
    DriverError,
    DriverUnavailableError,
    PoolFullError,
    SnapshotUnusableError,
)
from kagent_apply.model.instance import PreparedMember

_WAIT_ONLY_STATES: Final = frozenset({ActorState.PAUSING, ActorState.REVERTING})

_POOL_IS_FULL: Final = re.compile("no worker has room|no free workers", re.IGNORECASE)
"""The error texts with which Substrate 1.0 and `ate.dev/v1alpha1` report a full worker pool.

The gRPC status alone (RESOURCE_EXHAUSTED or FAILED_PRECONDITION) is not enough, because other errors use it
too. Substrate 1.0 sends the same text if an ActorTemplate's selector matches no pool.
"""

_TIMEOUT_HINT: Final = (
    "check Substrate's workers and logs; if they need more time, raise `--substrate-timeout`"
)
_POOL_HINT: Final = (
    "retry when a worker is free, or add replicas to the WorkerPool; if the pool is idle, check that its"
    " labels match the ActorTemplate's selector and that its workers are large enough"
)

PROBE_ATESPACE: Final = "kagent-apply"
"""The atespace (Substrate namespace) to request when testing the server's API version. It need not exist."""

_IMPLEMENTED_CODES: Final = frozenset(
    {"NOT_FOUND", "PERMISSION_DENIED", "INVALID_ARGUMENT", "FAILED_PRECONDITION"}
)
"""gRPC error statuses that a server returns only if it implements the method that was called."""


class Goal(StrEnum):
    """The desired state of an actor. Each value is the RPC that moves an actor to that state."""

    RUNNING = "ResumeActor"
    SUSPENDED = "SuspendActor"


FINAL_STATES: Final[Mapping[Goal, frozenset[ActorState]]] = {
    Goal.RUNNING: frozenset({ActorState.RUNNING, ActorState.CRASHED}),
    Goal.SUSPENDED: frozenset({ActorState.SUSPENDED, ActorState.CRASHED}),
}
"""The states in which a resume or suspend is over. The caller decides how to handle a crashed actor."""

TRANSITIONAL_STATES: Final[Mapping[ActorState, Goal]] = {
    ActorState.RESUMING: Goal.RUNNING,
    ActorState.SUSPENDING: Goal.SUSPENDED,
}
"""Maps each in-progress state, such as RESUMING, to the state that the actor is moving to."""


def next_call(goal: Goal, state: ActorState, *, rejected: bool) -> Goal | None:
    """Choose the RPC that moves an actor towards `goal`, or None to wait.

    Newer Substrate servers refuse to reverse a transition, such as resuming an actor that is being suspended.
    `rejected` is true after such a refusal. The client that began the suspend may have died, so this function
    then returns the RPC that completes it (SuspendActor).
    """
    if state in _WAIT_ONLY_STATES:
        return None
    return TRANSITIONAL_STATES[state] if rejected and state in TRANSITIONAL_STATES else goal


def is_moving_away(state: ActorState, goal: Goal) -> bool:
    """Return whether an actor is being suspended when the goal is to resume it, or the reverse."""
    return state in TRANSITIONAL_STATES and TRANSITIONAL_STATES[state] is not goal


class ActorMessages(Protocol):
    """Builds requests and parses responses for one API version."""

    api_name: str
    """The name of the API version in error messages."""

    def get_atespace(self, name: str) -> Message:
        """Build a GetAtespace request."""
        ...

    def create_atespace(self, name: str) -> Message:
        """Build a CreateAtespace request."""
        ...

    def get_actor(self, name: ActorName) -> Message:
        """Build a GetActor request."""
        ...

    def create_actor(self, name: ActorName, actor_template: str) -> Message:
        """Build a CreateActor request for a template in the actor's atespace."""
        ...

    def transition_actor(self, goal: Goal, name: ActorName) -> Message:
        """Build a ResumeActor or SuspendActor request."""
        ...

    def delete_actor(self, name: ActorName, uid: str) -> Message:
        """Build a DeleteActor request.

        `uid` prevents deleting another actor with the same name. API versions without UIDs ignore it.
        """
        ...

    def read_actor(self, reply: Any, name: ActorName) -> Actor:
        """Extract the actor from a response. Raise DriverDeniedError if it is not the requested actor."""
        ...


def describe_actor(name: ActorName) -> str:
    """Format an actor's name for an error message."""
    return f"the Actor `{name.atespace}/{name.name}`"


def _describe_atespace(name: str) -> str:
    return f"the atespace `{name}`"


def validate_actor(actor: Actor, requested: ActorName, api_name: str, *, has_uid: bool) -> Actor:
    """Return the actor from a Substrate response, if it is well formed and is the one requested.

    Otherwise raise DriverDeniedError, because the server probably uses a different API version.
    """
    names = (actor.template_namespace, actor.actor_template, *((actor.uid,) if has_uid else ()))
    if actor.name != requested or not all(map(is_safe_name, names)):
        raise invalid_response_error(describe_actor(requested), api_name)
    return actor


def parse_state(number: int, enum: EnumDescriptor, requested: ActorName, api_name: str) -> ActorState:
    """Convert a value of Substrate's `enum` to an actor state. Raise DriverError if unset or unknown."""
    if not number:
        raise invalid_response_error(describe_actor(requested), api_name)
    if number not in enum.values_by_number:
        message = f"{describe_actor(requested)} is in unknown state {number}"
        raise DriverUnavailableError(message, "retry; if the error persists, upgrade kagent-apply")
    return ActorState[enum.values_by_number[number].name.rpartition("_")[2]]


def invalid_response_error(subject: str, api_name: str) -> DriverDeniedError:
    """Build the error for a response that does not match the expected API version."""
    return DriverDeniedError(
        f"Substrate's response about {subject} is not valid for {api_name}",
        "run a Substrate release that matches the render target",
    )


class ControlDriver:
    """Base class for drivers that manage actors through Substrate's Control API.

    `messages` builds the requests for one API version. Before its first request, the driver checks that the
    server implements that version.
    """

    def __init__(
        self, transport: Transport, messages: ActorMessages, clock: DriverClock | None = None
    ) -> None:
        self._transport = transport
        self._messages = messages
        self._clock = clock or SystemClock()
        self._version_checked = False  # No lock is needed: a race only repeats the check.

    def actor(self, name: ActorName, timeout: float) -> Actor | None:
        """Read an actor, or return None if it does not exist."""
        return self._get_actor(name, self._begin(timeout))

    def create(self, name: ActorName, member: PreparedMember, timeout: float) -> Actor:
        """Create a suspended actor, or return the existing actor with that name."""
        deadline = self._begin(timeout)
        return self._create(name, self._messages.create_actor(name, member.actor_template), deadline)

    def _create(
        self, name: ActorName, request: Message, deadline: RetryBudget, *, from_snapshot: bool = False
    ) -> Actor:
        call = build_call(describe_actor(name), request)
        while isinstance(reply := call_once(self._transport, call, deadline), StatusError):
            if from_snapshot and reply.code == "DATA_LOSS":
                cause = report_cause("a snapshot is damaged", reply.text, actor=name.name)
                raise SnapshotUnusableError(f"the saved snapshot is damaged ({cause or reply.code})")
            if reply.code not in AMBIGUOUS_CODES and reply.code != "ALREADY_EXISTS":
                raise to_driver_error(call.method, call.subject, reply)
            if found := self._get_actor(name, deadline):
                return found
            if not deadline.pause():
                raise unconfirmed_error(call.method, call.subject, reply)
        return self._messages.read_actor(reply, name)

    def resume(self, actor: Actor, timeout: float) -> Actor:
        """Resume an actor and wait until it is RUNNING or CRASHED."""
        return self._transition(Goal.RUNNING, actor, timeout)

    def suspend(self, actor: Actor, timeout: float) -> Actor:
        """Suspend an actor and wait until it is SUSPENDED or CRASHED."""
        return self._transition(Goal.SUSPENDED, actor, timeout)

    def delete(self, actor: Actor, timeout: float) -> None:
        """Delete an actor, unless it is already gone or was replaced by another with the same name.

        Raises:
            DriverUnavailableError: The actor must be suspended first.
        """
        deadline = self._begin(timeout)
        while (found := self._get_actor(actor.name, deadline)) and _is_same(actor, found):
            actor = found  # Pin the UID so that a retry cannot delete a replacement.
            call = build_call(describe_actor(actor.name), self._messages.delete_actor(actor.name, actor.uid))
            reply = call_once(self._transport, call, deadline)
            if not isinstance(reply, StatusError) or reply.code == "NOT_FOUND":
                return
            if reply.code == "FAILED_PRECONDITION":
                raise _not_deletable_error(found)
            if reply.code not in AMBIGUOUS_CODES or not deadline.pause():
                raise to_driver_error(call.method, call.subject, reply)

    def ping(self, timeout: float) -> None:
        """Check that Substrate responds and serves the expected API version."""
        self._check_version(RetryBudget(self._clock, timeout))

    def close(self) -> None:
        """Close the transport."""
        self._transport.close()

    def _begin(self, timeout: float) -> RetryBudget:
        deadline = RetryBudget(self._clock, timeout)
        if not self._version_checked:
            self._check_version(deadline)
        return deadline

    def _check_version(self, deadline: RetryBudget) -> None:
        """Query the server and raise DriverDeniedError if it has the wrong API version."""
        self._version_checked = False
        if not self._has_expected_version(deadline):
            raise DriverDeniedError(
                f"the server does not implement the API of {self._messages.api_name}",
                "connect to a Substrate server that matches the render target, or change the target",
            )
        self._version_checked = True

    def _has_expected_version(self, deadline: RetryBudget) -> bool:
        request = self._messages.get_atespace(PROBE_ATESPACE)
        return self._is_implemented(build_call(_describe_atespace(PROBE_ATESPACE), request), deadline)

    def _is_implemented(self, call: Call[Any], deadline: RetryBudget) -> bool:
        reply = call_with_retry(self._transport, call, deadline)
        if not isinstance(reply, StatusError) or reply.code in _IMPLEMENTED_CODES:
            return True
        if reply.code != "UNIMPLEMENTED":
            raise to_driver_error(call.method, call.subject, reply)
        return False

    def _get_actor(self, name: ActorName, deadline: RetryBudget) -> Actor | None:
        reply = self._get_message(name, deadline)
        return None if reply is None else self._messages.read_actor(reply, name)

    def _get_message(self, name: ActorName, deadline: RetryBudget) -> Any:
        """Return the whole GetActor response, or None if the actor does not exist."""
        call = build_call(describe_actor(name), self._messages.get_actor(name))
        return read_resource(self._transport, call, deadline)

    def _require_actor(self, actor: Actor, deadline: RetryBudget) -> Actor:
        """Read the actor again. Raise ActorGoneError if it is missing, replaced or being deleted."""
        return self._messages.read_actor(self._require_message(actor, deadline), actor.name)

    def _require_message(self, actor: Actor, deadline: RetryBudget) -> Any:
        """Read the actor with the same checks as `_require_actor`, but return the whole GetActor response."""
        reply = self._get_message(actor.name, deadline)
        found = None if reply is None else self._messages.read_actor(reply, actor.name)
        if found is None or not _is_same(actor, found) or found.state is ActorState.DELETING:
            message = "is being deleted" if found and _is_same(actor, found) else "no longer exists"
            raise ActorGoneError(f"{describe_actor(actor.name)} {message}", "retry the request")
        return reply

    def _transition(self, goal: Goal, actor: Actor, timeout: float) -> Actor:
        """Resume or suspend an actor, and wait until it reaches the state `goal` or crashes.

        Substrate is asked even if `actor` already shows that state, because `actor` may be out of date.
        """
        deadline = self._begin(timeout)
        found = self._require_actor(actor, deadline) if actor.state in FINAL_STATES[goal] else actor
        read_back = partial(self._require_actor, found, deadline)
        return Transition(self._transport, self._messages, read_back, goal, deadline).run(found)

    def _ensure_atespace(self, name: str, deadline: RetryBudget) -> None:
        """Create an atespace (Substrate namespace) if missing. An existing one needs no create permission."""
        call = build_call(_describe_atespace(name), self._messages.create_atespace(name))
        reply = call_with_retry(self._transport, call, deadline)
        if not isinstance(reply, StatusError) or reply.code == "ALREADY_EXISTS":
            return
        if reply.code != "PERMISSION_DENIED" or not self._has_atespace(name, deadline):
            raise to_driver_error(call.method, call.subject, reply)

    def _has_atespace(self, name: str, deadline: RetryBudget) -> bool:
        call = build_call(_describe_atespace(name), self._messages.get_atespace(name))
        return read_resource(self._transport, call, deadline) is not None


def _is_same(actor: Actor, found: Actor) -> bool:
    return not actor.uid or found.uid == actor.uid


def _not_deletable_error(found: Actor) -> DriverUnavailableError:
    message = f"cannot delete {describe_actor(found.name)} while it is `{found.state}`"
    return DriverUnavailableError(message, "suspend the Actor, then retry")


@dataclass(slots=True)
class Transition:
    """Resumes or suspends one actor, polling its state with `find` until the change is complete.

    `_accepted_in` is the state, such as RESUMING, that the last successful RPC returned. The RPC is not
    repeated while the actor stays in that state. `_rejected_in` is the actor's state when Substrate refused
    an RPC because the opposite change was in progress. `_cause` is the text of the last failed RPC.
    """

    transport: Transport
    messages: ActorMessages
    find: Callable[[], Actor]
    goal: Goal
    deadline: RetryBudget
    _accepted_in: ActorState | None = field(default=None, init=False)
    _rejected_in: ActorState | None = field(default=None, init=False)
    _cause: str = field(default="", init=False)

    def run(self, actor: Actor) -> Actor:
        """Resume or suspend the actor, and return it once it has reached the desired state or crashed.

        Raise DriverError on failure or timeout.
        """
        while actor.state not in FINAL_STATES[self.goal]:
            actor = self._advance(actor)
        if actor.state is ActorState.CRASHED and not actor.crash:
            return replace(actor, crash=self._cause)
        return actor

    def _advance(self, actor: Actor) -> Actor:
        method = next_call(self.goal, actor.state, rejected=self._rejected_in is actor.state)
        if method is None or self._accepted_in is actor.state:
            return self._poll(self._not_reached_error(actor))
        call = build_call(describe_actor(actor.name), self.messages.transition_actor(method, actor.name))
        reply = call_once(self.transport, call, self.deadline)
        if isinstance(reply, StatusError):
            return self._handle_error(reply, method, actor)
        after = self.messages.read_actor(reply, actor.name)
        if after.uid == actor.uid and after.state in FINAL_STATES[self.goal]:
            return after
        self._accepted_in = after.state if after.state in TRANSITIONAL_STATES else None
        return self._poll(self._not_reached_error(after))

    def _handle_error(self, error: StatusError, method: Goal, actor: Actor) -> Actor:
        """Handle a failed ResumeActor or SuspendActor call.

        If another attempt may succeed, read the actor again and return it. Otherwise raise DriverError.
        """
        driver_error = to_driver_error(method.value, describe_actor(actor.name), error)
        if full := _POOL_IS_FULL.search(error.text):
            # Everyone who waits for this pool gets this error, so it names no actor or worker.
            raise PoolFullError("Substrate cannot start the agent", _POOL_HINT, full[0])
        if error.code != "DEADLINE_EXCEEDED":
            self._cause = driver_error.detail
        if error.code == "DEADLINE_EXCEEDED" and self.deadline.is_read_back_due():
            # Another call would start the restore or snapshot from the beginning, with no time to finish.
            if (current := self.find()).state in FINAL_STATES[self.goal]:
                return current
            raise DriverUnavailableError(
                driver_error.summary, _TIMEOUT_HINT, self._cause or driver_error.detail
            )
        if error.code in AMBIGUOUS_CODES:
            return self._poll(driver_error)
        # `ate.dev/v1alpha1` answers INVALID_ARGUMENT to suspending an actor whose start was interrupted.
        is_wrong_state = error.code == "INVALID_ARGUMENT" and actor.state is ActorState.RESUMING
        if error.code not in {"FAILED_PRECONDITION", "NOT_FOUND"} and not is_wrong_state:
            raise driver_error
        current = self.find()
        if current.state is actor.state:
            is_final = self._rejected_in is actor.state or not is_moving_away(actor.state, self.goal)
            if is_final or error.code == "NOT_FOUND":
                raise driver_error
            self._rejected_in = actor.state
            return current
        return self._poll(self._not_reached_error(current))

    def _poll(self, driver_error: DriverError) -> Actor:
        """Back off and read the actor again. Raise `driver_error` if no time remains."""
        if not self.deadline.pause():
            raise driver_error
        return self.find()

    def _not_reached_error(self, actor: Actor) -> DriverUnavailableError:
        message = (
            f"{describe_actor(actor.name)} is still `{actor.state}`, expected `{self.goal.name.lower()}`"
        )
        return DriverUnavailableError(
            message, "retry; if the error persists, check Substrate's workers and logs"
        )
