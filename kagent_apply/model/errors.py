"""Why a call is refused, in one word for programs: all that there are.

What is wrong with one field of a request.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum


class Reason(StrEnum):
    """The `reason` of a refusal's ErrorInfo; none changes its meaning, and more may be added.

    A FAILED instance is refused with its own FailureReason. docs/kagent-apply.md tells of each.
    """

    INVALID_REQUEST = "INVALID_REQUEST"
    MALFORMED_REQUEST = "MALFORMED_REQUEST"
    UNAUTHENTICATED = "UNAUTHENTICATED"
    AUTHENTICATION_UNAVAILABLE = "AUTHENTICATION_UNAVAILABLE"
    NOT_ALLOWED = "NOT_ALLOWED"
    LIMIT_EXCEEDED = "LIMIT_EXCEEDED"

    INSTANCE_NOT_FOUND = "INSTANCE_NOT_FOUND"
    SHARE_NOT_FOUND = "SHARE_NOT_FOUND"

    REQUEST_ID_USED = "REQUEST_ID_USED"
    NO_REVISION_SERVES = "NO_REVISION_SERVES"
    REVISION_UNKNOWN = "REVISION_UNKNOWN"
    WRONG_STATE = "WRONG_STATE"
    OPERATION_IN_PROGRESS = "OPERATION_UNDER_WAY"
    OPERATION_SUPERSEDED = "OPERATION_SUPERSEDED"

    SUBSTRATE_REFUSED = "SUBSTRATE_REFUSED"
    SUBSTRATE_DENIED = "SUBSTRATE_DENIED"
    SUBSTRATE_UNAVAILABLE = "SUBSTRATE_UNAVAILABLE"
    TEMPLATES_NOT_READY = "TEMPLATES_NOT_READY"
    OPERATION_ABANDONED = "OPERATION_GIVEN_UP"
    TOO_MANY_OPERATIONS = "TOO_MANY_OPERATIONS"
    SERVER_STOPPING = "SERVER_STOPPING"

    DEADLINE_EXCEEDED = "DEADLINE_EXCEEDED"
    CHECKPOINTS_NOT_SERVED = "CHECKPOINTS_NOT_SERVED"
    CALL_NOT_SERVED = "CALL_NOT_SERVED"
    STORE_FAILED = "STORE_FAILED"
    INTERNAL = "INTERNAL"


@dataclass(frozen=True, slots=True)
class FieldViolation:
    """A field by its name in the API, one sentence about it, and what to do; neither quotes what was sent."""

    field: str
    message: str
    hint: str

    def __str__(self) -> str:
        return f"{self.message}; {self.hint}"


class StatusCode(StrEnum):
    """The gRPC status of a refusal or of trouble, by its name."""

    NOT_FOUND = "NOT_FOUND"
    ALREADY_EXISTS = "ALREADY_EXISTS"
    FAILED_PRECONDITION = "FAILED_PRECONDITION"
    ABORTED = "ABORTED"
    UNAVAILABLE = "UNAVAILABLE"
    DEADLINE_EXCEEDED = "DEADLINE_EXCEEDED"
    INTERNAL = "INTERNAL"


class DriverError(Exception):
    """Something of Substrate's that a caller is told of: one sentence, and what to do."""

    def __init__(self, message: str, hint: str) -> None:
        super().__init__(message)
        self.message = message
        self.hint = hint


class DriverUnavailableError(DriverError):
    """No answer, or one that says to try again; whether there was an effect is not known."""


class DriverDeniedError(DriverError):
    """Substrate does it not for this service: its credentials, its role, or the release are not right.

    That is for an operator to change, and then the same may be asked for again.
    """


class DriverRejectedError(DriverError):
    """It will not be so however often it is tried: a template that differs, an image without a command."""


class ActorGoneError(DriverError):
    """There is no such actor, or not the one with that UID."""
