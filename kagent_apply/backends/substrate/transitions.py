"""Resume or suspend an actor, also if an earlier call has left it halfway.

Substrate finishes a resume or suspend within the call. If the call is interrupted, the actor stays RESUMING
or SUSPENDING until somebody repeats it. This table shows the next call in each state:

| Actor state | To resume | To suspend |
|---|---|---|
| `RUNNING` | Nothing to do | `SuspendActor` |
| `SUSPENDED` | `ResumeActor` | Nothing to do |
| `RESUMING` | `ResumeActor` | `SuspendActor`; if rejected, finish resuming first |
| `SUSPENDING` | `ResumeActor`; if rejected, finish suspending first | `SuspendActor` |
| `REVERTING` | Wait | Wait |
| `CRASHED` during the operation, `DELETING` | The actor is lost | The actor is lost |
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Final

from google.protobuf.message import Message

from kagent_apply.backends.channels import AbandonedCallError, StatusError, Transport
from kagent_apply.backends.driver import ActorName, ActorState, ObservedActor
from kagent_apply.backends.substrate.actors import describe_actor, read_actor
from kagent_apply.backends.substrate.calls import (
    AMBIGUOUS_CODES,
    RetryBudget,
    build_call,
    call_once,
    object_ref,
    to_driver_error,
)
from kagent_apply.model.errors import (
    DriverError,
    DriverRejectedError,
    DriverUnavailableError,
    PoolFullError,
    TemplateNotReadyError,
)
from kagent_render.revision.messages import ateapi_v1_pb2

_POOL_IS_FULL: Final = "no worker has room"
"""Substrate also says this if a template's selector matches no pool, and 1.0 if the workers are too small.

If a release changed the text, an instance that got workers for only some of its actors would keep them while
it waits for more.
"""
_WORKERS_ARE_TOO_SMALL: Final = "the actor is larger than every eligible worker"
_TEMPLATE_IS_MISSING: Final = "actor template not found"
"""Substrate neither resumes nor suspends such an actor, even if it has a snapshot of its own."""

_TIMEOUT_HINT: Final = (
    "check Substrate's workers and logs; if they need more time, raise `--substrate-timeout`"
)
_POOL_HINT: Final = (
    "retry when a worker is free, or add replicas to the WorkerPool; if the pool is idle, check that its"
    " labels match the ActorTemplate's selector and that its workers are large enough"
)
_SIZE_HINT: Final = (
    "raise the CPU and memory limits of the WorkerPool's workers, or lower those of the Harness"
)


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

    Substrate refuses to reverse a transition, such as resuming an actor that is being suspended.
    `rejected` is true after such a refusal. The client that began the suspend may have died, so this function
    then returns the RPC that completes it (SuspendActor).
    """
    if state is ActorState.REVERTING:
        return None
    if rejected and state in TRANSITIONAL_STATES:
        return TRANSITIONAL_STATES[state]
    return goal


def is_moving_away(state: ActorState, goal: Goal) -> bool:
    """Return whether an actor is being suspended when the goal is to resume it, or the reverse."""
    return state in TRANSITIONAL_STATES and TRANSITIONAL_STATES[state] is not goal


@dataclass
class Transition:
    """Resumes or suspends one actor, and polls its state until the change is complete.

    Attributes:
        find: Reads the actor's current state from Substrate.
        _rejected_in: The actor's state when Substrate refused an RPC because the opposite change was in
            progress. See `next_call`.
        _cause: The error text of the last failed RPC. It explains a crash for which Substrate gives no cause.
    """

    transport: Transport
    find: Callable[[], ObservedActor]
    goal: Goal
    deadline: RetryBudget
    _rejected_in: ActorState | None = field(default=None, init=False)
    _cause: str = field(default="", init=False)

    def run(self, actor: ObservedActor) -> ObservedActor:
        """Resume or suspend the actor, and return it once it has reached the desired state or crashed.

        Raise DriverError on failure or timeout.
        """
        while actor.state not in FINAL_STATES[self.goal]:
            actor = self._advance(actor)
        if actor.state is ActorState.CRASHED and not actor.crash:
            return replace(actor, crash=self._cause)
        return actor

    def _advance(self, actor: ObservedActor) -> ObservedActor:
        """Make the next RPC, or wait if there is none to make, and return the actor's latest state."""
        method = next_call(self.goal, actor.state, rejected=self._rejected_in is actor.state)
        if method is None:
            return self._poll(self._not_reached_error(actor))
        call = build_call(describe_actor(actor.name), _transition_request(method, actor.name))
        reply = call_once(self.transport, call, self.deadline)
        if isinstance(reply, StatusError):
            return self._handle_error(reply, method, actor)
        # The reply states the actor's UID and state, so only a surprise needs another read.
        after = read_actor(reply, actor.name)
        if after.uid == actor.uid and after.state in FINAL_STATES[self.goal]:
            return after
        return self._poll(self._not_reached_error(after))

    def _handle_error(self, error: StatusError, method: Goal, actor: ObservedActor) -> ObservedActor:
        """Handle a failed ResumeActor or SuspendActor call.

        If another attempt may succeed, read the actor again and return it. Otherwise raise DriverError.
        """
        driver_error = to_driver_error(method.value, describe_actor(actor.name), error)
        _raise_if_recognized(error, actor)
        if error.code != "DEADLINE_EXCEEDED":
            self._cause = driver_error.detail
        if error.code == "DEADLINE_EXCEEDED" and self.deadline.is_read_back_due():
            # Another call would start the restore or snapshot from the beginning, with no time to finish.
            current = self.find()
            if current.state in FINAL_STATES[self.goal]:
                return current
            raise DriverUnavailableError(
                driver_error.summary, _TIMEOUT_HINT, self._cause or driver_error.detail
            )
        if isinstance(error, AbandonedCallError) and method is Goal.RUNNING:
            raise driver_error  # The caller must know that the actor may still start much later.
        if error.code in AMBIGUOUS_CODES:
            return self._poll(driver_error)
        if error.code not in {"FAILED_PRECONDITION", "NOT_FOUND"}:
            raise driver_error
        current = self.find()
        if current.state is not actor.state:
            # The RPC was chosen for a state that the actor has since left, so choose again.
            return self._poll(self._not_reached_error(current))
        # One refusal can be overcome: Substrate will not reverse a change that is in progress. Remember it,
        # so that `next_call` completes that change first. A second refusal in the same state is final.
        is_final = self._rejected_in is actor.state or not is_moving_away(actor.state, self.goal)
        if is_final or error.code == "NOT_FOUND":
            raise driver_error
        self._rejected_in = actor.state
        return current

    def _poll(self, driver_error: DriverError) -> ObservedActor:
        """Back off and read the actor again. Raise `driver_error` if no time remains."""
        if not self.deadline.pause():
            raise driver_error
        return self.find()

    def _not_reached_error(self, actor: ObservedActor) -> DriverUnavailableError:
        message = (
            f"{describe_actor(actor.name)} is still `{actor.state}`, expected `{self.goal.name.lower()}`"
        )
        return DriverUnavailableError(
            message, "retry; if the error persists, check Substrate's workers and logs"
        )


def _raise_if_recognized(error: StatusError, actor: ObservedActor) -> None:
    """Raise the error for a refusal that has a cure of its own. Its status is too general to tell which."""
    if _POOL_IS_FULL in error.text:
        # Everyone who waits for this pool gets this error, so it names no actor or worker.
        raise PoolFullError("Substrate cannot start the agent", _POOL_HINT, _POOL_IS_FULL)
    if _WORKERS_ARE_TOO_SMALL in error.text:
        raise DriverRejectedError("Substrate cannot start the agent", _SIZE_HINT, _WORKERS_ARE_TOO_SMALL)
    if _TEMPLATE_IS_MISSING in error.text:
        template = f"{actor.template_namespace}/{actor.actor_template}"
        raise TemplateNotReadyError(f"the ActorTemplate `{template}` was deleted from Substrate")


def _transition_request(goal: Goal, name: ActorName) -> Message:
    if goal is Goal.RUNNING:
        return ateapi_v1_pb2.ResumeActorRequest(actor=object_ref(name))
    options = ateapi_v1_pb2.SuspendOptions(mode=ateapi_v1_pb2.DURABILITY_MODE_SYNCHRONOUS)
    return ateapi_v1_pb2.SuspendActorRequest(actor=object_ref(name), options=options)
