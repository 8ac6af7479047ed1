"""Dispatch unary RPCs: decode the request, apply the deadline, run the handler and record the result.

Authentication is not an interceptor, because kagent validates a request before it authenticates the caller.
Every handler must therefore call `RpcContext.authorize()` or `authenticate_for()` after validation.
"""

from __future__ import annotations

import secrets
import threading
import time
import uuid
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext
from dataclasses import dataclass
from datetime import UTC, datetime
from threading import Semaphore
from typing import Any, Final, Protocol, TypeVar

import grpc
from google.protobuf.descriptor import ServiceDescriptor
from google.protobuf.message import DecodeError, Message

from kagent_apply.auth.authn import read_credentials
from kagent_apply.auth.model import Authenticator, Authorizer, Caller, Verb
from kagent_apply.model.errors import FieldViolation, Reason
from kagent_apply.model.instance import Instance, InstanceName, RandomBytes
from kagent_apply.model.requests import CreateRequest
from kagent_apply.revisions.status import Revisions
from kagent_apply.server.errors import (
    RpcFailure,
    classify_error,
    deadline_exceeded,
    invalid_argument,
    malformed_request,
    permission_denied,
    to_status,
)
from kagent_apply.store.interface import Store

Admit = Callable[[str], AbstractContextManager[None]]
"""Counts a request against a subject's limits while it runs. Raises `LimitExceededError`."""

Valid = TypeVar("Valid")
Request = TypeVar("Request", bound=Message)

Behavior = Any
"""A grpcio handler function. Its signature depends on whether the RPC streams."""


UNIMPLEMENTED: Final = {
    "kagent.api.v1alpha1.CheckpointService": RpcFailure(
        "UNIMPLEMENTED",
        Reason.CHECKPOINTS_NOT_SERVED,
        "checkpoints and forks are not supported",
        "create a new AgentInstance instead",
    ),
    "kagent.api.v1alpha1.AgentInstanceService": RpcFailure(
        "UNIMPLEMENTED",
        Reason.CALL_NOT_SERVED,
        "this AgentInstanceService method is not supported",
        "use a client for kagent's API of August 2026",
    ),
}
"""The error to return for unimplemented methods, by service."""


class LifecycleOperations(Protocol):
    """Thread-safe operations on a creator's instances.

    Each method waits up to `timeout` seconds, and can raise `OperationError` or `StoreError`.
    """

    def create(self, creator: str, request: CreateRequest, timeout: float) -> Instance:
        """Create an instance, or find the one with the same request ID, and return it once READY."""
        ...

    def suspend(self, creator: str, name: InstanceName, timeout: float) -> Instance:
        """Suspend an instance and return it."""
        ...

    def resume(self, creator: str, name: InstanceName, timeout: float) -> Instance:
        """Resume an instance and return it."""
        ...

    def delete(self, creator: str, name: InstanceName, timeout: float) -> Instance:
        """Delete an instance and return its final state."""
        ...


@dataclass(frozen=True, slots=True)
class RpcRecord:
    """A completed RPC, for the server log and the audit log.

    `method` has the form `Service/Method`. Optional fields are empty if the RPC failed before they were
    known.
    See `RpcFailure` for `status`, `incident` and `cause`.
    """

    method: str
    status: str
    started_at: datetime
    seconds: float
    peer: str
    caller: Caller | None = None
    verb: Verb | None = None
    namespace: str = ""
    name: str = ""
    request_id: str = ""
    incident: str = ""
    cause: str = ""


Observe = Callable[[RpcRecord], None]
"""A callback for completed RPCs. It must be thread-safe and must not raise."""


def _admit_all(_subject: str) -> AbstractContextManager[None]:
    return nullcontext()


def _now() -> datetime:
    return datetime.now(UTC)


def _new_id() -> str:
    return str(uuid.uuid4())


@dataclass(frozen=True, slots=True)
class Dependencies:
    """The components that handlers use. Tests can replace the clock and the random sources."""

    store: Store
    revisions: Revisions
    operations: LifecycleOperations
    authenticator: Authenticator
    authorizer: Authorizer
    observe: Observe
    admit: Admit = _admit_all
    now: Callable[[], datetime] = _now
    new_id: Callable[[], str] = _new_id
    random_bytes: RandomBytes = secrets.token_bytes


@dataclass(slots=True)
class RpcContext:
    """The deadline and caller of one RPC. It also collects the request's details for the audit log."""

    remaining: Callable[[], float]
    identify: Callable[[], Caller]
    authorizer: Authorizer
    caller: Caller | None = None
    verb: Verb | None = None
    namespace: str = ""
    name: str = ""
    request_id: str = ""

    def timeout(self) -> float:
        """Return the seconds until the deadline, or raise `RpcError` if it has passed."""
        left = self.remaining()
        if left <= 0:
            raise deadline_exceeded()
        return left

    def authorize(self, verb: Verb, namespace: str, name: str = "") -> Caller:
        """Authenticate and return the caller. Raise `RpcError` if the policy denies the request."""
        caller = self.authenticate()
        self.verb, self.namespace, self.name = verb, namespace, name
        if not self.authorizer.allows(caller, verb, namespace, name):
            raise permission_denied(verb, namespace)
        return caller

    def authenticate_for(self, verb: Verb) -> Caller:
        """Authenticate a request that spans namespaces. Filter its results with `is_allowed()`."""
        caller = self.authenticate()
        self.verb = verb
        return caller

    def is_allowed(self, verb: Verb, namespace: str) -> bool:
        """Return whether the policy lets the caller perform `verb` in a namespace."""
        return self.authorizer.allows(self.authenticate(), verb, namespace)

    def authenticate(self) -> Caller:
        """Return the caller, authenticating on first use."""
        if self.caller is None:
            self.caller = self.identify()
        return self.caller


def require_valid(result: Valid | list[FieldViolation]) -> Valid:
    """Return a parsed request, or raise `RpcError` if parsing produced violations."""
    if isinstance(result, list):
        raise invalid_argument(result)
    return result


@dataclass(frozen=True, slots=True)
class RpcMethod:
    """A unary method and its handler. `waits` is true if the handler waits for actors."""

    name: str
    request: type[Message]
    handle: Callable[[Any, RpcContext], Message]
    waits: bool


def unary_method(
    request: type[Request], handle: Callable[[Request, RpcContext], Message], *, waits: bool = False
) -> RpcMethod:
    """Declare a method whose name is that of its request type without the `Request` suffix."""
    return RpcMethod(request.DESCRIPTOR.name.removesuffix("Request"), request, handle, waits)


class InFlightCounter:
    """Counts running RPCs, so that shutdown can wait for them."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._count = 0

    def enter(self, context: grpc.ServicerContext) -> None:
        """Count an RPC until gRPC has sent its response."""
        with self._changed:
            self._count += 1
        if not context.add_callback(self._leave):
            self._leave()

    def wait_idle(self, timeout: float) -> bool:
        """Wait up to `timeout` seconds for all RPCs to finish, and return whether they did."""
        with self._changed:
            return self._changed.wait_for(lambda: not self._count, timeout)

    def _leave(self) -> None:
        with self._changed:
            self._count -= 1
            if not self._count:
                self._changed.notify_all()


@dataclass(frozen=True, slots=True)
class Dispatcher:
    """Runs handlers. `max_timeout` caps every deadline, in seconds."""

    dependencies: Dependencies
    in_flight: InFlightCounter
    max_timeout: float

    def handle(self, service: str, method: RpcMethod, data: bytes, context: grpc.ServicerContext) -> bytes:
        """Return the serialized response, or abort the RPC with an error status."""
        self.in_flight.enter(context)
        started_at, started = self.dependencies.now(), time.monotonic()
        peer = context.peer()  # Read it now: it is unavailable after the client disconnects.
        with ExitStack() as admission:
            call = RpcContext(
                remaining=lambda: self._remaining(context, started),
                identify=lambda: self._authenticate(context, admission),
                authorizer=self.dependencies.authorizer,
            )
            failure, reply = self._invoke(method, data, call)
        seconds = time.monotonic() - started
        self.dependencies.observe(
            _make_record(f"{service}/{method.name}", call, failure, started_at, seconds, peer)
        )
        if failure is not None:
            context.abort_with_status(to_status(failure))
        return reply

    def _invoke(self, method: RpcMethod, data: bytes, call: RpcContext) -> tuple[RpcFailure | None, bytes]:
        try:
            call.timeout()
            return None, method.handle(_parse_request(method, data), call).SerializeToString()
        except Exception as error:
            return classify_error(error, self.dependencies.new_id()), b""

    def _remaining(self, context: grpc.ServicerContext, started: float) -> float:
        if not context.is_active():  # The client disconnected while the RPC was queued.
            return 0
        left = self.max_timeout - (time.monotonic() - started)
        requested: float | None = context.time_remaining()
        return left if requested is None else min(left, requested)

    def _authenticate(self, context: grpc.ServicerContext, admission: ExitStack) -> Caller:
        """Identify the caller, and count the RPC against its limits until `admission` closes."""
        credentials = read_credentials(context.invocation_metadata(), context.auth_context(), context.peer())
        caller = self.dependencies.authenticator.authenticate(credentials)
        admission.enter_context(self.dependencies.admit(caller.subject))
        return caller


def _make_record(
    method: str, call: RpcContext, failure: RpcFailure | None, started: datetime, seconds: float, peer: str
) -> RpcRecord:
    return RpcRecord(
        method=method,
        status=failure.status if failure else "OK",
        started_at=started,
        seconds=seconds,
        peer=peer,
        caller=call.caller,
        verb=call.verb,
        namespace=call.namespace,
        name=call.name,
        request_id=call.request_id,
        incident=failure.incident if failure else "",
        cause=failure.cause if failure else "",
    )


def _parse_request(method: RpcMethod, data: bytes) -> object:
    try:
        return method.request.FromString(data)
    except DecodeError:
        raise malformed_request() from None


@dataclass(frozen=True, slots=True)
class HandlerSlots:
    """Separate concurrency limits, so that slow lifecycle RPCs do not block quick ones such as Get."""

    quick: Semaphore
    lifecycle: Semaphore


def service_handler(
    descriptor: ServiceDescriptor, methods: Sequence[RpcMethod], dispatcher: Dispatcher, slots: HandlerSlots
) -> Any:
    """Build a service's gRPC handler. `methods` must match the methods in its descriptor."""
    missing = {method.name for method in descriptor.methods} ^ {method.name for method in methods}
    if missing:
        raise ValueError(f"handlers do not match {descriptor.full_name}: {', '.join(sorted(missing))}")
    handlers = {
        method.name: _method_handler(descriptor.name, method, dispatcher, slots) for method in methods
    }
    return grpc.method_handlers_generic_handler(descriptor.full_name, handlers)


def _method_handler(service: str, method: RpcMethod, dispatcher: Dispatcher, slots: HandlerSlots) -> Any:
    def behavior(data: bytes, context: grpc.ServicerContext) -> bytes:
        with slots.lifecycle if method.waits else slots.quick:
            return dispatcher.handle(service, method, data, context)

    # Take raw bytes, because gRPC would report a decoding failure as INTERNAL instead of INVALID_ARGUMENT.
    return grpc.unary_unary_rpc_method_handler(behavior)


@dataclass(frozen=True, slots=True)
class UnimplementedHandler:
    """A fallback that replaces gRPC's "Method not found" with a more helpful error."""

    failures: Mapping[str, RpcFailure]

    def service(self, details: grpc.HandlerCallDetails) -> Any:
        """Return a handler that fails the RPC, or None if the service is unknown."""
        service = str(details.method).strip("/").partition("/")[0]
        failure = self.failures.get(service)
        return grpc.unary_unary_rpc_method_handler(_abort_with(failure)) if failure else None


def _abort_with(failure: RpcFailure) -> Callable[[bytes, grpc.ServicerContext], bytes]:
    def behavior(_data: bytes, context: grpc.ServicerContext) -> bytes:
        context.abort_with_status(to_status(failure))
        return b""

    return behavior
