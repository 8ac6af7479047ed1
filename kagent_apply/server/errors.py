"""Everything that a call is refused for, as one value: the whole error policy of the services.

Refusals as gRPC sends them: a code, a text, and the details of `google.rpc` for programs.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

import grpc
from google.protobuf.duration_pb2 import Duration
from google.rpc import error_details_pb2, status_pb2

from kagent_apply.auth.model import AuthenticationUnavailableError, UnauthenticatedError, Verb
from kagent_apply.model.errors import Reason
from kagent_apply.model.lifecycle import INSTANCE_NOT_FOUND
from kagent_apply.operations.errors import OperationError
from kagent_apply.store.interface import StoreError
from kagent_apply.telemetry.logs import project_frames

if TYPE_CHECKING:
    from collections.abc import Sequence

    from google.protobuf.message import Message

    from kagent_apply.model.errors import FieldViolation
    from kagent_apply.model.instance import FailureReason


_INCIDENT_HINT: Final = "give this id to who runs the server: its log says more"

ERROR_DOMAIN: Final = "kagent.dev"
"""Whose reasons ErrorInfo has, as kagent's own errors say."""

_DETAILS_HEADER: Final = "grpc-status-details-bin"
_MAX_MESSAGE_CHARS: Final = 2_000
"""Characters of a text: it travels in a header, percent-encoded, and a client takes 8 KiB of those."""


@dataclass(frozen=True, slots=True)
class RpcFailure:
    """A gRPC status by its name, its reason, one sentence, and what to do.

    `faults` are the fields of a request that are not as they should be. `incident` is the id of an internal
    error, and `fault` what the log says of it. `retry_after` is in seconds, where there is a reason to wait.
    """

    status: str
    reason: Reason | FailureReason
    message: str
    hint: str
    violations: tuple[FieldViolation, ...] = ()
    incident: str = ""
    cause: str = ""
    retry_after: float = 0

    @property
    def text(self) -> str:
        """The message and the hint, as the status of a call has them."""
        return f"{self.message}; {self.hint}" if self.hint else self.message


class RpcError(Exception):
    """A call that is refused; raised by the calls themselves."""

    def __init__(self, failure: RpcFailure) -> None:
        super().__init__(failure.text)
        self.failure = failure


def invalid_argument(violations: Sequence[FieldViolation]) -> RpcError:
    """For a request with faults, all of which are told."""
    first, *more = violations
    message = "; and ".join([*(str(violation) for violation in violations[:-1]), violations[-1].message])
    hint = more[-1].hint if more else first.hint
    return RpcError(RpcFailure("INVALID_ARGUMENT", Reason.INVALID_REQUEST, message, hint, tuple(violations)))


def malformed_request() -> RpcError:
    """For bytes that are not the message of a call."""
    message, hint = "the request is not a message of this call", "compare the client's `.proto` files"
    return RpcError(RpcFailure("INVALID_ARGUMENT", Reason.MALFORMED_REQUEST, message, hint))


def permission_denied(verb: str, namespace: str) -> RpcError:
    """For a caller whom the policy does not allow what they ask for."""
    message = f"the server's policy does not allow you `{verb}` in the namespace `{namespace}`"
    hint = "ask who keeps the policy, or name another namespace"
    if verb == Verb.ALL_CREATORS:  # which nobody has where there is no policy to ask for
        hint = f"list your own, or have a rule of the server's `--policy` name `{verb}`"
    return RpcError(RpcFailure("PERMISSION_DENIED", Reason.NOT_ALLOWED, message, hint))


def instance_not_found() -> RpcError:
    """For an instance that never was, is deleted, or is somebody else's: nobody can tell which."""
    rejection = INSTANCE_NOT_FOUND
    return RpcError(RpcFailure(rejection.code, rejection.reason, rejection.message, rejection.hint))


def share_not_found() -> RpcError:
    """For a share that never was, is revoked, or is somebody else's."""
    message, hint = "there is no such AgentInstanceShare", "list those of the instance"
    return RpcError(RpcFailure("NOT_FOUND", Reason.SHARE_NOT_FOUND, message, hint))


def deadline_exceeded() -> RpcError:
    """For a call whose time was over before anything was done."""
    message, hint = "the deadline was over before the call began", "allow more time, and try again"
    return RpcError(RpcFailure("DEADLINE_EXCEEDED", Reason.DEADLINE_EXCEEDED, message, hint))


def classify_error(error: Exception, incident: str) -> RpcFailure:
    """What a caller is told of any exception; what is not known here is an internal error of that id."""
    match error:
        case RpcError():
            return error.failure
        case UnauthenticatedError():
            return RpcFailure("UNAUTHENTICATED", Reason.UNAUTHENTICATED, error.message, error.hint)
        case AuthenticationUnavailableError():
            return RpcFailure("UNAVAILABLE", Reason.AUTHENTICATION_UNAVAILABLE, error.message, error.hint)
        case OperationError() if error.reason is not Reason.INTERNAL:
            return RpcFailure(error.status, error.reason, error.message, error.hint)
        case StoreError():
            return RpcFailure("INTERNAL", Reason.STORE_FAILED, str(error), "try again when the store answers")
        case _:
            message = f"the server failed with the id `{incident}`"
            return RpcFailure(
                "INTERNAL",
                Reason.INTERNAL,
                message,
                _INCIDENT_HINT,
                incident=incident,
                cause=_describe_origin(error),
            )


def _describe_origin(error: Exception) -> str:
    """Which error it is and where it came from."""
    return " at ".join([type(error).__name__, *project_frames(error.__traceback__)[:1]])


@dataclass(frozen=True, slots=True)
class GrpcStatus:
    """What `abort_with_status` takes (`grpc.Status`)."""

    code: grpc.StatusCode
    details: str
    trailing_metadata: tuple[tuple[str, bytes], ...]


def to_status(failure: RpcFailure) -> GrpcStatus:
    """A refusal for the wire; ValueError where its status has no code."""
    try:
        code = grpc.StatusCode[failure.status]
    except KeyError:
        raise ValueError(f"no gRPC status has the name {failure.status}") from None
    text = failure.text[:_MAX_MESSAGE_CHARS]
    rich = status_pb2.Status(code=code.value[0], message=text)
    for detail in _build_details(failure):
        rich.details.add().Pack(detail)
    return GrpcStatus(code, text, ((_DETAILS_HEADER, rich.SerializeToString()),))


def _build_details(failure: RpcFailure) -> list[Message]:
    hint = {"hint": failure.hint[:_MAX_MESSAGE_CHARS]} if failure.hint else {}
    details: list[Message] = [
        error_details_pb2.ErrorInfo(reason=failure.reason, domain=ERROR_DOMAIN, metadata=hint)
    ]
    if failure.violations:
        violations = [
            error_details_pb2.BadRequest.FieldViolation(field=violation.field, description=str(violation))
            for violation in failure.violations
        ]
        details.append(error_details_pb2.BadRequest(field_violations=violations))
    if failure.incident:
        details.append(error_details_pb2.RequestInfo(request_id=failure.incident))
    if failure.retry_after > 0:
        delay = Duration()
        delay.FromNanoseconds(int(failure.retry_after * 1e9))
        details.append(error_details_pb2.RetryInfo(retry_delay=delay))
    return details
