"""The steps of each operation over all members, in the order that keeps them safe (facts 8.3, 8.4).

Whatever runs uses only what runs: leaves run first and the root last, and the root stops first. Each step may
be taken again: after an interruption an operation begins anew, and finds what was done.

One operation as its steps see it: the instance, calls outside, and what is stored in between.

Actors of an instance's members: read, and judged by what is stored of them.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Final, TypeVar

from kagent_apply.model import lifecycle
from kagent_apply.model.errors import (
    ActorGoneError,
    DriverDeniedError,
    DriverError,
    DriverRejectedError,
    DriverUnavailableError,
)
from kagent_apply.model.instance import (
    Failure,
    FailureReason,
    Instance,
    InstanceName,
    LifecycleStatus,
    MemberProgress,
    Operation,
    State,
)
from kagent_apply.operations.errors import templates_not_ready_error
from kagent_apply.operations.events import OperationEvent, Phase, PhaseResult, emit_event
from kagent_apply.operations.lease import LeaseLostError
from kagent_apply.substrate.driver import ActorName, ActorState

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kagent_apply.model.instance import Member, PreparedMember, PreparedRevision
    from kagent_apply.model.lifecycle import Rejected
    from kagent_apply.operations.events import OnEvent
    from kagent_apply.operations.lease import Clock, HeldLease, OperationLimits
    from kagent_apply.substrate.driver import Actor, ActorDriver


_STOPPED_STATES: Final = {ActorState.SUSPENDED, ActorState.CRASHED, ActorState.DELETING}

T = TypeVar("T")

DriverLookup = Callable[[str], "ActorDriver"]
"""What makes the actors of a target, by its name in RenderConfig; ComputeRefusedError for an unknown one."""

_TIMEOUT_FRACTION: Final = 0.9
"""The part of its time after which a call was slow rather than without an answer."""


_STOP_POLL_SECONDS: Final = 0.5
"""Seconds after which who waits looks whether the server stops."""


ERROR_RESULTS: Final[dict[type[DriverError], PhaseResult]] = {
    DriverUnavailableError: PhaseResult.UNAVAILABLE,
    DriverDeniedError: PhaseResult.DENIED,
    DriverRejectedError: PhaseResult.REFUSED,
    ActorGoneError: PhaseResult.GONE,
}
"""How a call ended that raised one of these."""

Actors = dict[str, "Actor"]
"""By the paths of the members."""

_FAILURE_TEXT: Final = {
    FailureReason.ACTOR_MISSING: "is gone",
    FailureReason.ACTOR_MISMATCH: "is not the one that was created for the instance",
    FailureReason.ACTOR_CRASHED: "has crashed",
}


def create(context: StepContext) -> Instance:
    """Make every Actor, store their UIDs before the first runs, restrict all, and have them run."""
    if not context.call_driver(Phase.PREPARE, partial(context.driver.prepare, context.revision)):
        raise templates_not_ready_error()
    actors: Actors = {}
    for member in _leaves_first(context):
        actors[member.path] = _require_alive(member, _ensure_actor(context, member))
    context.record(_with_progress(context, MemberProgress.CREATED, actors))
    _start_actors(context, actors)
    return context.finish(MemberProgress.RUNNING)


def suspend(context: StepContext) -> Instance:
    """See that every Actor is there, fence all, and suspend them."""
    actors = _require_actors(context)
    context.issue(_with_progress(context, MemberProgress.FENCED, actors))
    for member in context.instance.members:
        suspended = _call_existing(
            context, member, Phase.SUSPEND, partial(context.driver.suspend, actors[member.path])
        )
        _require_state(member, suspended, ActorState.SUSPENDED)
    return context.finish(MemberProgress.SUSPENDED)


def resume(context: StepContext) -> Instance:
    """See that every Actor is there, restrict all, and have them run."""
    actors = _require_actors(context)
    context.issue(context.instance.members)
    _start_actors(context, actors)
    return context.finish(MemberProgress.RUNNING)


def delete(context: StepContext) -> Instance:
    """See that no Actor is another's, fence all, suspend them, and delete what is there.

    In the place of a creation that asked for Actors and does not know of them, these are waited for first.
    One that is not suspended within all patience, since it never comes to run, is deleted as it is.
    """
    if context.instance.status.state is State.CREATING and _has_unconfirmed_actors(context):
        context.wait_for_earlier_calls()
    found = {member.path: _get_actor(context, member) for member in context.instance.members}
    actors = {path: actor for path, actor in found.items() if actor is not None}
    context.issue(_with_progress(context, MemberProgress.FENCED, actors))
    stuck: dict[str, DriverUnavailableError] = {}
    for member in context.instance.members:
        if member.path in actors and actors[member.path].state not in _STOPPED_STATES:
            _suspend_for_deletion(context, member, actors, stuck)
    for member in _leaves_first(context):
        if member.path in actors:
            _delete_actor(context, actors[member.path], stuck.get(member.path))
    return context.finish(MemberProgress.DELETED)


def _require_alive(member: Member, actor: Actor | None) -> Actor:
    """The Actor, where there is one that somebody neither deletes nor let crash."""
    if actor is None or actor.state is ActorState.DELETING:
        raise _member_failure(member, FailureReason.ACTOR_MISSING)
    if actor.state is ActorState.CRASHED:
        raise _member_failure(member, FailureReason.ACTOR_CRASHED)
    return actor


def _with_progress(
    context: StepContext, progress: MemberProgress, actors: Mapping[str, Actor]
) -> tuple[Member, ...]:
    """The members as far as `progress`, with the UIDs that were not known before."""
    return tuple(
        replace(
            member,
            progress=progress,
            uid=member.uid or (actors[member.path].uid if member.path in actors else ""),
        )
        for member in context.instance.members
    )


def _require_actors(context: StepContext) -> Actors:
    """The Actors of all members; fails where one is gone, another's, or crashed."""
    return {
        member.path: _require_alive(member, _get_actor(context, member))
        for member in context.instance.members
    }


def _call_existing(context: StepContext, member: Member, phase: Phase, call: Callable[[float], T]) -> T:
    """Make a call about an Actor that has to be there."""
    try:
        return context.call_driver(phase, call)
    except ActorGoneError:
        raise _member_failure(member, FailureReason.ACTOR_MISSING) from None


def _require_state(member: Member, actor: Actor, state: ActorState) -> None:
    """Fails where the Actor did not live to reach a state; ComputeUnavailableError where it may yet."""
    if _require_alive(member, actor).state is not state:
        message = f"the Actor of {_describe_member(member)} is `{actor.state}`, and not yet `{state}`"
        raise DriverUnavailableError(message, "ask for the same again")


def _get_actor(context: StepContext, member: Member) -> Actor | None:
    """A member's Actor as it is, None where there is none; fails where it is another's."""
    name = _actor_name(context, member)
    actor = context.call_driver(Phase.READ, lambda timeout: context.driver.actor(name, timeout))
    return None if actor is None else _check_identity(context, member, actor)


def _member_failure(member: Member, reason: FailureReason) -> MemberFailedError:
    """For one of the reasons that are found rather than told."""
    return MemberFailedError(
        Failure(reason, f"the Actor of {_describe_member(member)} {_FAILURE_TEXT[reason]}")
    )


def _describe_member(member: Member) -> str:
    return f"`{member.path}`" if member.path else "the root"


def _actor_name(context: StepContext, member: Member) -> ActorName:
    """A member's Actor, in the atespace of the agent's namespace."""
    return ActorName(context.instance.agent.namespace, member.actor)


def _check_identity(context: StepContext, member: Member, actor: Actor) -> Actor:
    """The Actor, where it has the member's ActorTemplate, and its UID if that is known."""
    template = (actor.template_namespace, actor.actor_template)
    expected = (context.instance.agent.namespace, member.actor_template)
    if template != expected or (member.uid and actor.uid != member.uid):
        raise _member_failure(member, FailureReason.ACTOR_MISMATCH)
    return actor


class MemberFailedError(Exception):
    """What was found in the place of an Actor, for which the instance becomes FAILED."""

    def __init__(self, failure: Failure) -> None:
        super().__init__(failure.message)
        self.failure = failure


STEPS: Final[dict[Operation, Callable[[StepContext], Instance]]] = {
    Operation.CREATE: create,
    Operation.SUSPEND: suspend,
    Operation.RESUME: resume,
    Operation.DELETE: delete,
}
"""How each operation is carried from where it is to its end."""


def _has_unconfirmed_actors(context: StepContext) -> bool:
    return any(member.progress is MemberProgress.PLANNED for member in context.instance.members)


def _leaves_first(context: StepContext) -> list[Member]:
    """A path sorts before those that it begins, so that the members' order is the root's first."""
    return list(reversed(context.instance.members))


def _ensure_actor(context: StepContext, member: Member) -> Actor | None:
    """The Actor of a member, made unless one was seen before: then it has to be there."""
    if member.progress is not MemberProgress.PLANNED:
        return _get_actor(context, member)
    call = partial(context.driver.create, _actor_name(context, member), context.prepared_member(member))
    return _check_identity(context, member, context.call_driver(Phase.CREATE, call))


def _start_actors(context: StepContext, actors: Actors) -> None:
    for member in _leaves_first(context):
        call = partial(context.driver.restrict, actors[member.path], context.prepared_member(member))
        actors[member.path] = _call_existing(context, member, Phase.RESTRICT, call)
    for member in _leaves_first(context):
        running = _call_existing(
            context, member, Phase.RESUME, partial(context.driver.resume, actors[member.path])
        )
        _require_state(member, running, ActorState.RUNNING)


def _suspend_for_deletion(
    context: StepContext, member: Member, actors: Actors, stuck: dict[str, DriverUnavailableError]
) -> None:
    started = context.clock.monotonic()
    try:
        context.call_driver(Phase.SUSPEND, partial(context.driver.suspend, actors[member.path]))
    except ActorGoneError:
        del actors[member.path]
    except DriverUnavailableError as error:
        if context.clock.monotonic() - started < context.limits.step_timeout:
            raise
        stuck[member.path] = error


def _delete_actor(context: StepContext, actor: Actor, stuck: DriverUnavailableError | None) -> None:
    """Raises why it could not be suspended where it cannot be deleted for that."""
    try:
        context.call_driver(Phase.DELETE, partial(context.driver.delete, actor, any_state=stuck is not None))
    except (DriverUnavailableError, DriverRejectedError):
        if stuck is None:
            raise
        raise stuck from None


@dataclass(frozen=True, slots=True)
class StepContext:
    """An operation that is held here; `claimed` says that it was begun here, too, rather than taken over.

    `unwanted` says whether somebody waits for it to rest.
    """

    lease: HeldLease
    drivers: DriverLookup
    revision: PreparedRevision
    claimed: bool
    clock: Clock
    limits: OperationLimits
    on_event: OnEvent
    is_preempted: Callable[[], bool]

    @property
    def instance(self) -> Instance:
        """As it is stored."""
        return self.lease.instance

    @property
    def driver(self) -> ActorDriver:
        """What makes the actors of the revision's target."""
        return self.drivers(self.revision.target)

    def prepared_member(self, member: Member) -> PreparedMember:
        """What a member is made from."""
        return next(prepared for prepared in self.revision.members if prepared.path == member.path)

    def call_driver(self, phase: Phase, call: Callable[[float], T]) -> T:
        """Make a call outside, and again while it takes all of its time, until patience is over.

        There is none where the operation is unwanted.
        """
        deadline = self.clock.monotonic() + self.limits.step_timeout
        while True:
            timeout = self.lease.rpc_timeout(self.limits.rpc_timeout)
            started = self.clock.monotonic()
            try:
                reply = call(timeout)
            except DriverError as error:
                self._emit(phase, started, ERROR_RESULTS.get(type(error), PhaseResult.UNAVAILABLE))
                now = self.clock.monotonic()
                timed_out = (
                    isinstance(error, DriverUnavailableError) and now - started >= timeout * _TIMEOUT_FRACTION
                )
                if not timed_out or now >= deadline or self.is_preempted():
                    raise
            else:
                self._emit(phase, started, PhaseResult.DONE)
                return reply

    def wait_for_earlier_calls(self) -> None:
        """Wait until no call that was made before this operation was claimed can have an effect any more."""
        until = self.lease.acquired_at + self.limits.rpc_timeout
        while (left := until - self.clock.monotonic()) > 0:
            self.lease.rpc_timeout(self.limits.rpc_timeout)  # which holds on, and stops where the server does
            self.clock.sleep(min(left, _STOP_POLL_SECONDS))

    def record(self, members: tuple[Member, ...]) -> None:
        """Store how far the members are."""
        if members != self.instance.members:
            self.lease.update(self.instance.status, members)

    def issue(self, members: tuple[Member, ...]) -> None:
        """Store that from here on there may be effects, with how far the members are; once.

        A deletion that took the place of another operation is issued from its start, and is not DELETING yet.
        """
        issued = _require_status(lifecycle.issue(self.instance.status, self.lease.claimed))
        if issued != self.instance.status:
            self.lease.update(issued, members)

    def finish(self, progress: MemberProgress) -> Instance:
        """Store that the operation is done, with all members as far."""
        members = tuple(replace(member, progress=progress) for member in self.instance.members)
        ended = lifecycle.finish(self.instance.status, self.lease.claimed)
        return self.lease.release(_require_status(ended), members)

    def fail(self, failure: Failure) -> Instance:
        """Store that the instance is FAILED."""
        failed = lifecycle.fail(self.instance.status, self.lease.claimed, failure)
        return self.lease.release(_require_status(failed), self.instance.members)

    def abandon(self) -> None:
        """Store that nothing was done, where that is so and the operation was begun here."""
        current = self.instance.status
        abandoned = lifecycle.abandon(current, self.lease.claimed)
        if self.claimed and abandoned != current:
            self.lease.release(abandoned, self.instance.members)

    def _emit(self, phase: Phase, started: float, outcome: PhaseResult) -> None:
        seconds = self.clock.monotonic() - started
        emit_event(
            self.on_event,
            OperationEvent(
                leased_operation(self.lease), instance_name(self.instance), phase, seconds, outcome
            ),
        )


def instance_name(instance: Instance) -> InstanceName:
    """What an instance is asked for by."""
    return InstanceName(instance.agent.namespace, instance.id)


def leased_operation(lease: HeldLease) -> Operation:
    """What is held."""
    held = lease.claimed.operation
    if held is None:
        raise ValueError("nothing is under way")
    return held


def _require_status(outcome: LifecycleStatus | Rejected) -> LifecycleStatus:
    """Of what is stored by compare and set, the rules refuse nothing that was ours a moment ago."""
    if not isinstance(outcome, LifecycleStatus):
        raise LeaseLostError
    return outcome
