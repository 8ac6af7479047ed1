"""Create atespaces, which are Substrate's namespaces, and use one to test the server's API version."""

from __future__ import annotations

from typing import Any, Final

from kagent_apply.backends.channels import StatusError, Transport
from kagent_apply.backends.substrate.calls import (
    API_NAME,
    RetryBudget,
    SubstrateCall,
    build_call,
    call_with_retry,
    read_resource,
    to_driver_error,
)
from kagent_apply.model.errors import DriverDeniedError
from kagent_render.revision.messages import ateapi_v1_pb2

PROBE_ATESPACE: Final = "kagent-apply"
"""The atespace (Substrate namespace) to request when testing the server's API version. It need not exist."""

_IMPLEMENTED_CODES: Final = frozenset(
    {"NOT_FOUND", "PERMISSION_DENIED", "INVALID_ARGUMENT", "FAILED_PRECONDITION"}
)
"""gRPC error statuses that a server returns only if it implements the method that was called."""


def check_version(transport: Transport, deadline: RetryBudget) -> None:
    """Query the server, and raise DriverDeniedError if it has the wrong API version."""
    call = _build_read(PROBE_ATESPACE)
    reply = call_with_retry(transport, call, deadline)
    if isinstance(reply, StatusError) and reply.code == "UNIMPLEMENTED":
        raise DriverDeniedError(
            f"the server does not implement the API of {API_NAME}",
            "connect to a Substrate server that matches the render target, or change the target",
        )
    if isinstance(reply, StatusError) and reply.code not in _IMPLEMENTED_CODES:
        raise to_driver_error(call.method, call.subject, reply)


def ensure_atespace(transport: Transport, name: str, deadline: RetryBudget) -> None:
    """Create an atespace if it is missing. An existing one needs no permission to create it."""
    atespace = ateapi_v1_pb2.Atespace(metadata=ateapi_v1_pb2.ResourceMetadata(name=name))
    call = build_call(_describe(name), ateapi_v1_pb2.CreateAtespaceRequest(atespace=atespace))
    reply = call_with_retry(transport, call, deadline)
    if not isinstance(reply, StatusError) or reply.code == "ALREADY_EXISTS":
        return
    # Substrate denies the call to the role `editor`, even if the atespace exists.
    if (
        reply.code == "PERMISSION_DENIED"
        and read_resource(transport, _build_read(name), deadline) is not None
    ):
        return
    raise to_driver_error(call.method, call.subject, reply)


def _build_read(name: str) -> SubstrateCall[Any]:
    request = ateapi_v1_pb2.GetAtespaceRequest(atespace=ateapi_v1_pb2.ObjectRef(name=name))
    return build_call(_describe(name), request)


def _describe(name: str) -> str:
    return f"the atespace `{name}`"
