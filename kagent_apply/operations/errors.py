"""What a caller is told where an operation does not give the instance."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kagent_apply.model.errors import DriverDeniedError, DriverRejectedError, Reason, StatusCode
from kagent_apply.model.instance import FailureReason

if TYPE_CHECKING:
    from kagent_apply.model.errors import DriverError
    from kagent_apply.model.instance import Failure
    from kagent_apply.model.lifecycle import Rejected
    from kagent_apply.revisions.status import NotServed
    from kagent_apply.store.interface import StoreError


_RETRY_HINT: Final = "ask for the same again"


class OperationError(Exception):
    """A gRPC status, its reason, one sentence, and what to do; of a FAILED instance the reason is its own."""

    def __init__(self, status: StatusCode, reason: Reason | FailureReason, message: str, hint: str) -> None:
        super().__init__(status, reason, message, hint)
        self.status = status
        self.reason = reason
        self.message = message
        self.hint = hint

    def __str__(self) -> str:
        return self.message


def from_rejection(rejection: Rejected) -> OperationError:
    """What the rules of an instance's life refuse."""
    return OperationError(rejection.code, rejection.reason, rejection.message, rejection.hint)


def from_not_served(not_served: NotServed) -> OperationError:
    """FAILED_PRECONDITION: there is nothing to create from (facts 8.3); UNAVAILABLE before that is known."""
    if not_served.unknown:
        return OperationError(
            StatusCode.UNAVAILABLE, Reason.REVISION_UNKNOWN, not_served.message, not_served.hint
        )
    return OperationError(
        StatusCode.FAILED_PRECONDITION, Reason.NO_REVISION_SERVES, not_served.message, not_served.hint
    )


def from_driver_error(error: DriverError) -> OperationError:
    """UNAVAILABLE where the same may be asked again, if only once an operator acted; else it is final."""
    if isinstance(error, DriverRejectedError):
        return OperationError(
            StatusCode.FAILED_PRECONDITION, Reason.SUBSTRATE_REFUSED, error.message, error.hint
        )
    if isinstance(error, DriverDeniedError):
        return OperationError(StatusCode.UNAVAILABLE, Reason.SUBSTRATE_DENIED, error.message, error.hint)
    return OperationError(StatusCode.UNAVAILABLE, Reason.SUBSTRATE_UNAVAILABLE, error.message, error.hint)


def from_store_error(error: StoreError) -> OperationError:
    """INTERNAL: it is not known what is stored (facts 8.3)."""
    hint = "ask for the same again, or get the instance"
    return OperationError(StatusCode.INTERNAL, Reason.STORE_FAILED, str(error), hint)


def from_failure(failure: Failure, instance: str) -> OperationError:
    """FAILED_PRECONDITION, with the reason why an instance is FAILED, and its id for what is left to do."""
    hint = _failure_hint(failure, instance)
    return OperationError(StatusCode.FAILED_PRECONDITION, failure.reason, failure.message, hint)


def abandoned_error() -> OperationError:
    """UNAVAILABLE: another request had trouble with the operation that this one joined."""
    message = "the operation was given up before it had an effect"
    return OperationError(StatusCode.UNAVAILABLE, Reason.OPERATION_ABANDONED, message, _RETRY_HINT)


def templates_not_ready_error() -> OperationError:
    """UNAVAILABLE: Substrate still makes the ActorTemplates."""
    message = "the ActorTemplates of the instance are not ready"
    return OperationError(StatusCode.UNAVAILABLE, Reason.TEMPLATES_NOT_READY, message, f"{_RETRY_HINT} later")


def deadline_exceeded_error() -> OperationError:
    """DEADLINE_EXCEEDED: the caller's time is over, and not the operation."""
    return OperationError(
        StatusCode.DEADLINE_EXCEEDED,
        Reason.DEADLINE_EXCEEDED,
        "the operation takes longer than the request may",
        "get the instance to see what becomes of it, or ask for the same again",
    )


def too_many_operations_error() -> OperationError:
    """UNAVAILABLE: as many operations are under way as may be."""
    message = "the server carries out as many operations as it may"
    return OperationError(StatusCode.UNAVAILABLE, Reason.TOO_MANY_OPERATIONS, message, f"{_RETRY_HINT} later")


def server_stopping_error() -> OperationError:
    """UNAVAILABLE: another process carries the operation on."""
    return OperationError(
        StatusCode.UNAVAILABLE, Reason.SERVER_STOPPING, "the server is stopping", _RETRY_HINT
    )


def internal_error() -> OperationError:
    """INTERNAL: what should not be, of which the event has the name."""
    message = "the operation met an error of the server's own"
    return OperationError(StatusCode.INTERNAL, Reason.INTERNAL, message, _RETRY_HINT)


def _failure_hint(failure: Failure, instance: str) -> str:
    """What is left to do with a FAILED instance; an Actor that is not its own is never deleted for it."""
    recreate = f"delete the instance `{instance}`, and create one with another `request_id`"
    if failure.reason is FailureReason.ACTOR_MISMATCH:
        return f"see who made that Actor, and once it is gone {recreate}"
    if failure.reason is FailureReason.ACTOR_CRASHED:
        return f"see why in the log of the server or of Substrate, {recreate}"
    return recreate
