"""Which call brings an actor nearer to where it shall be, by what it is doing (facts 8.4).

What the messages about actors are in one generation, and what is read of their replies.

Actors by way of a Control service, whose generation's messages are given: what both do the same.

Having an actor run or suspended, whatever it is doing, and whatever becomes of a call.

Whether a server is of the generation that it is spoken to in: both have the same paths (facts 10.4).
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Protocol

from kagent_apply.model.errors import ActorGoneError, DriverDeniedError, DriverUnavailableError
from kagent_apply.substrate.calls import (
    AMBIGUOUS_CODES,
    Call,
    SystemClock,
    call_once,
    call_with_retry,
    is_safe_name,
    read_resource,
    start_budget,
    to_driver_error,
    unconfirmed_error,
)
from kagent_apply.substrate.driver import Actor, ActorState
from kagent_apply.substrate.transport import StatusError
from kagent_render.target.messages import ateapi_pb2

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kagent_apply.model.errors import DriverError
    from kagent_apply.model.instance import PreparedMember
    from kagent_apply.substrate.calls import DriverClock, RetryBudget
    from kagent_apply.substrate.driver import ActorName
    from kagent_apply.substrate.transport import Transport


_WAIT_ONLY_STATES: Final = frozenset({ActorState.PAUSING, ActorState.REVERTING})

STATES: Final[Mapping[int, ActorState]] = dict(enumerate(ActorState, 1))
"""States by their number, which is the same in both generations; June's servers end at 7."""

_POOL_IS_FULL: Final = "no free workers"
"""What Substrate says of a pool without a free worker, which alone tells it from other preconditions."""

_PROBE_ATESPACE: Final = "kagent-apply"
_IMPLEMENTED_CODES: Final = frozenset(
    {"NOT_FOUND", "PERMISSION_DENIED", "INVALID_ARGUMENT", "FAILED_PRECONDITION"}
)
"""Statuses that only a server gives that has the method."""


class Goal(StrEnum):
    """Where an actor shall be: the name of the method that leads there is its value."""

    RUNNING = "ResumeActor"
    SUSPENDED = "SuspendActor"


FINAL_STATES: Final[Mapping[Goal, frozenset[ActorState]]] = {
    Goal.RUNNING: frozenset({ActorState.RUNNING, ActorState.CRASHED}),
    Goal.SUSPENDED: frozenset({ActorState.SUSPENDED, ActorState.CRASHED}),
}
"""Where nothing is left to do; what crashed is given to the caller as it is."""

TRANSITIONAL_STATES: Final[Mapping[ActorState, Goal]] = {
    ActorState.RESUMING: Goal.RUNNING,
    ActorState.SUSPENDING: Goal.SUSPENDED,
}
"""States on the way to a goal, which a server leaves by itself unless it was interrupted."""


def next_call(goal: Goal, state: ActorState, *, rejected: bool) -> Goal | None:
    """What to call in a state that is not the goal's; None where only waiting helps.

    An actor that is on its way elsewhere is turned around. Newer servers refuse that: then, `refused`, it is
    helped to the end of its way first, since whoever began that may be gone.
    """
    if state in _WAIT_ONLY_STATES:
        return None
    return TRANSITIONAL_STATES[state] if rejected and state in TRANSITIONAL_STATES else goal


def is_moving_away(state: ActorState, goal: Goal) -> bool:
    """Whether a refusal in a state can come of the state alone, so that another step may help."""
    return state in TRANSITIONAL_STATES and TRANSITIONAL_STATES[state] is not goal


class ActorMessages(Protocol):
    """Calls about actors and their atespaces, and the actor in a reply."""

    api_name: str
    """What to call the generation in a message."""

    def get_atespace(self, name: str) -> Call[Any]:
        """Whether an atespace is there."""
        ...

    def create_atespace(self, name: str) -> Call[Any]:
        """Make an atespace."""
        ...

    def get_actor(self, name: ActorName) -> Call[Any]:
        """An actor as it is."""
        ...

    def create_actor(self, name: ActorName, actor_template: str) -> Call[Any]:
        """Make an actor of a template in its own atespace."""
        ...

    def transition_actor(self, goal: Goal, name: ActorName) -> Call[Any]:
        """Suspend an actor, or have it run."""
        ...

    def delete_actor(self, name: ActorName, uid: str, *, any_state: bool) -> Call[Any]:
        """Delete an actor, and where the generation can tell, none with another UID, or one in any state."""
        ...

    def read_actor(self, reply: Any, name: ActorName) -> Actor:
        """The actor in any of these replies; raises ComputeDeniedError unless it is the one of that name."""
        ...


def describe_actor(name: ActorName) -> str:
    """An actor, as messages call it."""
    return f"the Actor `{name.atespace}/{name.name}`"


def validate_actor(actor: Actor, requested: ActorName, api_name: str, *, has_uid: bool) -> Actor:
    """An actor of a reply that is what was asked about; anything else was read in the wrong messages."""
    names = (actor.template_namespace, actor.actor_template, *((actor.uid,) if has_uid else ()))
    if actor.name != requested or not all(map(is_safe_name, names)):
        raise invalid_response_error(describe_actor(requested), api_name)
    return actor


def parse_state(number: int, requested: ActorName, api_name: str) -> ActorState:
    """The state that a number stands for."""
    if not number:
        raise invalid_response_error(describe_actor(requested), api_name)
    if number not in STATES:
        message = f"{describe_actor(requested)} is in the state {number}, which is not known here"
        raise DriverUnavailableError(
            message, "try again, and use a newer version of this service if it stays so"
        )
    return STATES[number]


def invalid_response_error(subject: str, api_name: str) -> DriverDeniedError:
    """What to raise for a reply that cannot be one of the generation."""
    return DriverDeniedError(
        f"what the server replied about {subject} is no message of {api_name}",
        "run a release of Substrate of the generation that the agents are rendered for",
    )


class ControlDriver:
    """The methods of the port that are about actors.

    Each asks the server first, once, whether it is of the generation of `messages`.
    """

    def __init__(
        self,
        transport: Transport,
        messages: ActorMessages,
        *,
        has_templates: bool,
        clock: DriverClock | None = None,
    ) -> None:
        self._transport = transport
        self._messages = messages
        self._clock = clock or SystemClock()
        self._version_check = ApiVersionCheck(transport, messages, has_templates=has_templates)

    def actor(self, name: ActorName, timeout: float) -> Actor | None:
        """An actor as it is now; None where there is none."""
        return self._get_actor(name, self._begin(timeout))

    def create(self, name: ActorName, member: PreparedMember, timeout: float) -> Actor:
        """Make an actor that does not run yet, or give the one of that name, whatever its template."""
        deadline = self._begin(timeout)
        call = self._messages.create_actor(name, member.actor_template)
        while isinstance(reply := call_once(self._transport, call, deadline), StatusError):
            if reply.code not in AMBIGUOUS_CODES and reply.code != "ALREADY_EXISTS":
                raise to_driver_error(call.method, call.subject, reply)
            if found := self._get_actor(name, deadline):
                return found
            if not deadline.pause():
                raise unconfirmed_error(call.method, call.subject, reply)
        return self._messages.read_actor(reply, name)

    def resume(self, actor: Actor, timeout: float) -> Actor:
        """Have an actor run, and wait until it does; CRASHED is given as it is. ActorGoneError without it."""
        return self._transition(Goal.RUNNING, actor, timeout)

    def suspend(self, actor: Actor, timeout: float) -> Actor:
        """Have an actor suspended, and wait for it; CRASHED is given as it is. ActorGoneError without it."""
        return self._transition(Goal.SUSPENDED, actor, timeout)

    def delete(self, actor: Actor, timeout: float, *, any_state: bool = False) -> None:
        """Delete an actor that is suspended or crashed, and none with another UID; gone is fine.

        One that is neither is ComputeUnavailableError, unless the generation deletes in `any_state`.
        """
        deadline = self._begin(timeout)
        while (found := self._get_actor(actor.name, deadline)) and _is_same(actor, found):
            actor = found  # whoever did not know the UID means this one from here on
            call = self._messages.delete_actor(actor.name, actor.uid, any_state=any_state)
            reply = call_once(self._transport, call, deadline)
            if not isinstance(reply, StatusError) or reply.code == "NOT_FOUND":
                return
            if reply.code == "FAILED_PRECONDITION":
                raise _not_deletable_error(found)
            if reply.code not in AMBIGUOUS_CODES or not deadline.pause():
                raise to_driver_error(call.method, call.subject, reply)

    def ping(self, timeout: float) -> None:
        """Ask for nothing, to see whether Substrate answers and is of this generation."""
        self._version_check.probe(start_budget(self._clock, timeout))

    def close(self) -> None:
        """Let go of connections; actors stay."""
        self._transport.close()

    def _begin(self, timeout: float) -> RetryBudget:
        deadline = start_budget(self._clock, timeout)
        self._version_check.ensure(deadline)
        return deadline

    def _get_actor(self, name: ActorName, deadline: RetryBudget) -> Actor | None:
        reply = read_resource(self._transport, self._messages.get_actor(name), deadline)
        return None if reply is None else self._messages.read_actor(reply, name)

    def _require_actor(self, actor: Actor, deadline: RetryBudget) -> Actor:
        """The actor that is asked about, as it is now; ActorGoneError where it is gone, or going."""
        found = self._get_actor(actor.name, deadline)
        if found is None or not _is_same(actor, found) or found.state is ActorState.DELETING:
            message = "is being deleted" if found and _is_same(actor, found) else "is gone"
            raise ActorGoneError(f"{describe_actor(actor.name)} {message}", "create another instance")
        return found

    def _transition(self, goal: Goal, actor: Actor, timeout: float) -> Actor:
        """Call from where the actor was seen, since the reply tells of it; look where no call is due."""
        deadline = self._begin(timeout)
        found = self._require_actor(actor, deadline) if actor.state in FINAL_STATES[goal] else actor
        read_back = partial(self._require_actor, found, deadline)
        return Transition(self._transport, self._messages, read_back, goal, deadline).run(found)

    def _ensure_atespace(self, name: str, deadline: RetryBudget) -> None:
        """See that an atespace is there; who may not make one can still use one."""
        call = self._messages.create_atespace(name)
        reply = call_with_retry(self._transport, call, deadline)
        if not isinstance(reply, StatusError) or reply.code == "ALREADY_EXISTS":
            return
        if reply.code != "PERMISSION_DENIED" or not self._has_atespace(name, deadline):
            raise to_driver_error(call.method, call.subject, reply)

    def _has_atespace(self, name: str, deadline: RetryBudget) -> bool:
        return read_resource(self._transport, self._messages.get_atespace(name), deadline) is not None


def _is_same(actor: Actor, found: Actor) -> bool:
    """Whether an actor is the one that is meant, as far as its generation can tell."""
    return not actor.uid or found.uid == actor.uid


def _not_deletable_error(found: Actor) -> DriverUnavailableError:
    message = f"{describe_actor(found.name)} is `{found.state}`, and only what is suspended or crashed can be deleted"
    return DriverUnavailableError(message, "suspend it first, then try again")


@dataclass(slots=True)
class Transition:
    """One actor on its way to a goal.

    `find` gives the actor as it is, and raises where that is gone. `_answered` is the state between others
    in which a server left it: no call is made again there, since the server goes on by itself. `_refused`
    is the state that a server refused to turn the actor around in.
    """

    transport: Transport
    messages: ActorMessages
    find: Callable[[], Actor]
    goal: Goal
    deadline: RetryBudget
    _accepted_in: ActorState | None = field(default=None, init=False)
    _rejected_in: ActorState | None = field(default=None, init=False)

    def run(self, actor: Actor) -> Actor:
        """Call and look until the actor, as it was found, is there; raises as the port does."""
        while actor.state not in FINAL_STATES[self.goal]:
            actor = self._advance(actor)
        return actor

    def _advance(self, actor: Actor) -> Actor:
        method = next_call(self.goal, actor.state, rejected=self._rejected_in is actor.state)
        if method is None or self._accepted_in is actor.state:
            return self._poll(self._not_reached_error(actor))
        call = self.messages.transition_actor(method, actor.name)
        reply = call_once(self.transport, call, self.deadline)
        if isinstance(reply, StatusError):
            return self._handle_error(reply, method, actor)
        after = self.messages.read_actor(reply, actor.name)
        if after.uid == actor.uid and after.state in FINAL_STATES[self.goal]:
            return after
        self._accepted_in = after.state if after.state in TRANSITIONAL_STATES else None
        return self._poll(self._not_reached_error(after))

    def _handle_error(self, error: StatusError, method: Goal, actor: Actor) -> Actor:
        """The actor after a call that failed, if there may be another step."""
        driver_error = to_driver_error(method.value, describe_actor(actor.name), error)
        if error.code in AMBIGUOUS_CODES:
            return self._poll(driver_error)
        if error.code == "FAILED_PRECONDITION" and _POOL_IS_FULL in error.text.lower():
            hint = "wait until a worker of the pool is free, or give the WorkerPool more replicas"
            return self._poll(DriverUnavailableError(driver_error.message, hint))
        if error.code not in {"FAILED_PRECONDITION", "NOT_FOUND"}:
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
        """The actor as it is after a while; `fault` is raised where there is no time for one."""
        if not self.deadline.pause():
            raise driver_error
        return self.find()

    def _not_reached_error(self, actor: Actor) -> DriverUnavailableError:
        message = (
            f"{describe_actor(actor.name)} is still `{actor.state}`, and shall be `{self.goal.name.lower()}`"
        )
        return DriverUnavailableError(
            message, "try again; if it stays so, look at Substrate's workers and logs"
        )


class ApiVersionCheck:
    """Asks a server once for what only one of the generations has, before anything else is asked.

    `GetActorTemplate` came with the newest, and its request is one that a server of either can read.
    """

    def __init__(self, transport: Transport, messages: ActorMessages, *, has_templates: bool) -> None:
        self._transport = transport
        self._messages = messages
        self._has_templates = has_templates
        self._passed = False  # several threads may set it, all to the same

    def ensure(self, deadline: RetryBudget) -> None:
        """Ask unless the server was of the generation before; raises as `ask` does."""
        if not self._passed:
            self.probe(deadline)

    def probe(self, deadline: RetryBudget) -> None:
        """Raises ComputeDeniedError for another generation, ComputeUnavailableError without an answer."""
        self._passed = False
        name = ateapi_pb2.ObjectRef(atespace=_PROBE_ATESPACE, name="generation")
        request = ateapi_pb2.GetActorTemplateRequest(actor_template=name)
        subject = f"the ActorTemplate `{name.atespace}/{name.name}`"
        probe = Call("GetActorTemplate", subject, request, ateapi_pb2.ActorTemplate)
        if self._is_implemented(probe, deadline) is not self._has_templates:
            raise self._mismatch_error()
        if not self._has_templates and not self._is_implemented(
            self._messages.get_atespace(_PROBE_ATESPACE), deadline
        ):
            raise self._mismatch_error()
        self._passed = True

    def _is_implemented(self, call: Call[ateapi_pb2.ActorTemplate], deadline: RetryBudget) -> bool:
        reply = call_with_retry(self._transport, call, deadline)
        if not isinstance(reply, StatusError) or reply.code in _IMPLEMENTED_CODES:
            return True
        if reply.code != "UNIMPLEMENTED":
            raise to_driver_error(call.method, call.subject, reply)
        return False

    def _mismatch_error(self) -> DriverDeniedError:
        return DriverDeniedError(
            f"the server is not of the generation of {self._messages.api_name}",
            "give the address of a Substrate of the generation that the agents are rendered for, or render"
            " them for the one that runs",
        )
