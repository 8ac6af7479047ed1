"""What asking for an operation gives.

What may become of an instance: which operation may begin where, and how it goes on and ends.

A function takes what is stored and gives what to store in its place, by compare and set; who loses that race
reads again and asks again. An operation is claimed, issued before its first effect outside, and finished.
Each claim has a number, so that whoever comes late to one cannot end another (facts 8.3, 8.4).
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final, Literal

from kagent_apply.model.errors import Reason, StatusCode
from kagent_apply.model.instance import FailureReason, LifecycleStatus, Operation, State

if TYPE_CHECKING:
    from kagent_apply.model.instance import AgentName, Failure, Reservation


ChangeOperation = Literal[Operation.SUSPEND, Operation.RESUME, Operation.DELETE]
"""An operation on an instance that is there."""

START_STATES: Final = {
    Operation.SUSPEND: frozenset({State.READY}),
    Operation.RESUME: frozenset({State.SUSPENDED}),
    Operation.DELETE: frozenset({State.READY, State.SUSPENDED, State.FAILED}),
}
"""From where an operation may begin while no other is under way; in CREATING and DELETING always one is."""

END_STATES: Final = {
    Operation.CREATE: State.READY,
    Operation.SUSPEND: State.SUSPENDED,
    Operation.RESUME: State.READY,
    Operation.DELETE: State.DELETED,
}
"""Where an operation leads."""

FAILURE_REASONS: Final = {
    Operation.CREATE: frozenset(FailureReason),
    Operation.SUSPEND: frozenset(FailureReason) - {FailureReason.ACTOR_REFUSED},
    Operation.RESUME: frozenset(FailureReason) - {FailureReason.ACTOR_REFUSED},
    Operation.DELETE: frozenset({FailureReason.ACTOR_MISMATCH}),
}
"""What an operation can fail for: creating misses only what it had made, and deleting does without.

What Substrate refuses ends a creation, so that it can be deleted, and never what has lived.
"""

INITIAL_STATUS: Final = LifecycleStatus(State.CREATING, Operation.CREATE, claim=1)
"""How an instance begins."""

_WAIT_HINT: Final = "wait until it has ended"

_NEW_REQUEST_HINT: Final = "create an instance with another `request_id`"


@dataclass(frozen=True, slots=True)
class Claimed:
    """Store `standing` in the place of what was asked about, then carry the operation out."""

    status: LifecycleStatus


@dataclass(frozen=True, slots=True)
class Joined:
    """The operation is under way: carry it on, and leave its claim to whoever has it if that fails."""

    status: LifecycleStatus


@dataclass(frozen=True, slots=True)
class AlreadyDone:
    """What was asked for is so already: reply with it."""

    status: LifecycleStatus


@dataclass(frozen=True, slots=True)
class Rejected:
    """A status, its reason, one sentence, and what to do."""

    code: StatusCode
    reason: Reason
    message: str
    hint: str


Outcome = Claimed | Joined | AlreadyDone | Rejected

INSTANCE_NOT_FOUND: Final = Rejected(
    StatusCode.NOT_FOUND,
    Reason.INSTANCE_NOT_FOUND,
    "there is no such AgentInstance",
    "list those of the namespace",
)
"""For one that never was, is deleted, or is somebody else's: nobody can tell which."""
_WAIT_TO_DELETE_HINT: Final = (
    f"{_WAIT_HINT}; one that has trouble gives way when you ask again between two attempts"
)


def begin_creation(agent: AgentName, existing: Reservation | None, *, prepared: bool) -> Outcome:
    """Begin or go on with what the caller's `request_id` stands for.

    `prepared` says whether the agent has a revision now; an instance that is there keeps its own.
    """
    if existing is not None and existing.agent != agent:
        message = "`request_id` was used for another agent"
        return Rejected(StatusCode.ALREADY_EXISTS, Reason.REQUEST_ID_USED, message, _NEW_REQUEST_HINT)
    if existing is not None:
        return _repeat_creation(existing.status)
    if not prepared:
        return Rejected(
            StatusCode.FAILED_PRECONDITION,
            Reason.NO_REVISION_SERVES,
            "the Harness and the AgentTemplate have no prepared revision",
            "commit their rendered lock, and wait until the server reads it",
        )
    return Claimed(INITIAL_STATUS)


def begin(operation: ChangeOperation, existing: LifecycleStatus | None, *, stalled: bool = False) -> Outcome:
    """Begin an operation, or join it; what is deleted is not found, and another is not disturbed.

    `resting` says that nobody carries out the one that is under way just now: it had trouble, or who did it
    is gone. Then a deletion takes its place, since it might be in the way for ever; what it issued stays
    issued.
    """
    if existing is None or existing.state is State.DELETED:
        return INSTANCE_NOT_FOUND
    if existing.operation is operation:
        return Joined(existing)
    takes_over = stalled and operation is Operation.DELETE
    if existing.operation is not None and not takes_over:
        busy = f"`{existing.operation.name}` of the AgentInstance is under way"
        hint = _WAIT_TO_DELETE_HINT if operation is Operation.DELETE else _WAIT_HINT
        return Rejected(StatusCode.ABORTED, Reason.OPERATION_IN_PROGRESS, busy, hint)
    if existing.operation is None and existing.state not in START_STATES[operation]:
        needed = " or ".join(f"`{state.name}`" for state in sorted(START_STATES[operation]))
        message = (
            f"`{operation.name}` needs an AgentInstance that is {needed}, and it is `{existing.state.name}`"
        )
        return Rejected(StatusCode.ABORTED, Reason.WRONG_STATE, message, _wrong_state_hint(existing.state))
    return Claimed(replace(existing, operation=operation, claim=existing.claim + 1))


def issue(current: LifecycleStatus, claimed: LifecycleStatus) -> LifecycleStatus | Rejected:
    """Before the first effect outside: from here on the operation is not given up, whatever happens.

    `mine` is what the worker claimed or joined. What is being deleted is DELETING, since part of it is gone,
    and has no failure any more.
    """
    if not is_in_progress(current, claimed):
        return _SUPERSEDED
    if current.operation is Operation.DELETE:
        current = replace(current, state=State.DELETING, failure=None)
    return replace(current, issued=True)


def abandon(current: LifecycleStatus, claimed: LifecycleStatus) -> LifecycleStatus:
    """After trouble of who claimed the operation: as before it, if nothing was issued; else it stays.

    A creation stays, too: the same `request_id` goes on with it. So does a deletion in its place, since what
    is CREATING has to be under way. Who joined an operation never gives it up.
    """
    if not is_in_progress(current, claimed) or current.issued or current.state is State.CREATING:
        return current
    return replace(current, operation=None)


def finish(current: LifecycleStatus, claimed: LifecycleStatus) -> LifecycleStatus | Rejected:
    """Where the operation leads; who comes late gets what others made of it, if it is what was asked for."""
    if claimed.operation is None:
        raise ValueError("an operation that was not claimed cannot be finished")
    end = END_STATES[claimed.operation]
    if is_in_progress(current, claimed):
        return LifecycleStatus(end, claim=current.claim)
    return current if current.state is end else _SUPERSEDED


def fail(current: LifecycleStatus, claimed: LifecycleStatus, failure: Failure) -> LifecycleStatus | Rejected:
    """FAILED, from where only deleting leads on; ValueError for a reason that the operation does not have."""
    if claimed.operation is None or failure.reason not in FAILURE_REASONS[claimed.operation]:
        raise ValueError(f"{claimed.operation} does not fail for {failure.reason}")
    if not is_in_progress(current, claimed):
        return _SUPERSEDED
    return LifecycleStatus(State.FAILED, claim=current.claim, failure=failure)


def is_in_progress(current: LifecycleStatus, claimed: LifecycleStatus) -> bool:
    """Whether the very operation that was claimed or joined has not ended."""
    return current.operation is not None and (current.operation, current.claim) == (
        claimed.operation,
        claimed.claim,
    )


_SUPERSEDED: Final = Rejected(
    StatusCode.ABORTED,
    Reason.OPERATION_SUPERSEDED,
    "the operation on the AgentInstance was ended by another request",
    "get the instance to see what became of it",
)


def _repeat_creation(status: LifecycleStatus) -> Outcome:
    """What creating again gives: the instance where it may yet be READY, else a refusal that says why not."""
    if status.state is State.CREATING and status.operation is Operation.DELETE:
        message = "the AgentInstance of `request_id` is being deleted"
        return Rejected(StatusCode.FAILED_PRECONDITION, Reason.WRONG_STATE, message, _NEW_REQUEST_HINT)
    if status.state is State.CREATING:
        return Joined(status)
    if status.state is State.READY:
        return AlreadyDone(status)
    message = f"the AgentInstance of `request_id` is `{status.state.name}`"
    return Rejected(
        StatusCode.FAILED_PRECONDITION, Reason.WRONG_STATE, message, _repeat_creation_hint(status.state)
    )


def _repeat_creation_hint(state: State) -> str:
    return {
        State.SUSPENDED: "resume it",
        State.FAILED: f"see its `failure`, delete it, and {_NEW_REQUEST_HINT}",
    }.get(state, _NEW_REQUEST_HINT)


def _wrong_state_hint(state: State) -> str:
    return {
        State.READY: "there is nothing to do",
        State.SUSPENDED: "there is nothing to do",
        State.FAILED: "see its `failure`, and delete it",
    }[state]
