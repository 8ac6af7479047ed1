"""What the services ask of the operations, and what they tell of each call.

What the services stand on.

One call while it is handled: how much time it has, who makes it, and what they may do.

One call of a service: which message it takes, and what handles it.

How many calls are being handled, for whoever waits until there are none.

What happens around every call: its message, its time, its caller, its refusal, and its record.

Services as gRPC finds them: by the path of a call, handled so that none waits for those that wait.
"""

from __future__ import annotations

import secrets
import threading
import time
import uuid
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack, nullcontext
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final, Protocol, TypeVar

import grpc
from google.protobuf.message import DecodeError

from kagent_apply.auth.authn import read_credentials
from kagent_apply.model.errors import Reason
from kagent_apply.server.errors import (
    RpcFailure,
    classify_error,
    deadline_exceeded,
    invalid_argument,
    malformed_request,
    permission_denied,
    to_status,
)

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from threading import Semaphore

    import grpc  # type: ignore[import-untyped, unused-ignore]
    from google.protobuf.descriptor import ServiceDescriptor

    from kagent_apply.auth.model import Authenticator, Authorizer, Caller, Verb
    from kagent_apply.model.errors import FieldViolation
    from kagent_apply.model.instance import Instance, InstanceName, RandomBytes
    from kagent_apply.model.requests import CreateRequest
    from kagent_apply.revisions.status import Revisions
    from kagent_apply.store.interface import Store


Admit = Callable[[str], AbstractContextManager[None]]
"""Counts a call of a subject while it lasts; raises RefusedError where it is one too many."""

Valid = TypeVar("Valid")

if TYPE_CHECKING:
    from google.protobuf.message import Message

    Request = TypeVar("Request", bound=Message)

Behaviour = Any
"""A function that gRPC calls; which arguments it has depends on what streams."""


UNIMPLEMENTED: Final = {
    "kagent.api.v1alpha1.CheckpointService": RpcFailure(
        "UNIMPLEMENTED",
        Reason.CHECKPOINTS_NOT_SERVED,
        "this server makes no checkpoints and no forks",
        "create a new AgentInstance instead",
    ),
    "kagent.api.v1alpha1.AgentInstanceService": RpcFailure(
        "UNIMPLEMENTED",
        Reason.CALL_NOT_SERVED,
        "AgentInstanceService has no such call here",
        "use a client of kagent's API as of August 2026; reflection lists the calls",
    ),
}
"""Services of which some calls or all are not served, with what their callers are told."""


class LifecycleOperations(Protocol):
    """Operations on the instances of a creator, carried out within `timeout` seconds.

    Each raises OperationError and StoreError; all may be called from several threads at once.
    """

    def create(self, creator: str, request: CreateRequest, timeout: float) -> Instance:
        """A READY instance, new or of the same `request_id`."""
        ...

    def suspend(self, creator: str, name: InstanceName, timeout: float) -> Instance:
        """The instance, SUSPENDED."""
        ...

    def resume(self, creator: str, name: InstanceName, timeout: float) -> Instance:
        """The instance, READY again."""
        ...

    def delete(self, creator: str, name: InstanceName, timeout: float) -> Instance:
        """The instance as it was, DELETED."""
        ...


@dataclass(frozen=True, slots=True)
class RpcRecord:
    """One call that has ended, for logs and the audit.

    `method` is `<service>/<call>`, `status` the name of the gRPC status, `began` in UTC. The caller, the verb
    and what it was asked for are missing where the call did not come that far. `incident` and `fault` are of
    an internal error alone: the id that the client was told, and which error it was and where, without its
    text.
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
"""Is told of each call when it has ended; from several threads at once, and raises nothing."""


def _admit_all(_subject: str) -> AbstractContextManager[None]:
    return nullcontext()


def _now() -> datetime:
    return datetime.now(UTC)


def _new_id() -> str:
    return str(uuid.uuid4())


@dataclass(frozen=True, slots=True)
class Dependencies:
    """The rooms behind the services, and their sources of time, ids and chance."""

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
    """What a call knows of itself; it begins to know its caller when its request was found valid.

    `remaining` gives the seconds that are left, `identify` who calls; the last four are what was asked for.
    """

    remaining: Callable[[], float]
    identify: Callable[[], Caller]
    authorizer: Authorizer
    caller: Caller | None = None
    verb: Verb | None = None
    namespace: str = ""
    name: str = ""
    request_id: str = ""

    def timeout(self) -> float:
        """The seconds that an operation may take; refuses a call whose time is over."""
        left = self.remaining()
        if left <= 0:
            raise deadline_exceeded()
        return left

    def authorize(self, verb: Verb, namespace: str, name: str = "") -> Caller:
        """The caller, where they may do this; refuses them otherwise."""
        caller = self.authenticate()
        self.verb, self.namespace, self.name = verb, namespace, name
        if not self.authorizer.allows(caller, verb, namespace, name):
            raise permission_denied(verb, namespace)
        return caller

    def authenticate_for(self, verb: Verb) -> Caller:
        """The caller, who asks for this of whatever namespaces they may: `may` says of which."""
        caller = self.authenticate()
        self.verb = verb
        return caller

    def is_allowed(self, verb: Verb, namespace: str) -> bool:
        """Whether the caller may do something in a namespace."""
        return self.authorizer.allows(self.authenticate(), verb, namespace)

    def authenticate(self) -> Caller:
        """The caller, asked for once."""
        if self.caller is None:
            self.caller = self.identify()
        return self.caller


def require_valid(result: Valid | list[FieldViolation]) -> Valid:
    """What a request was read as; refuses one with faults."""
    if isinstance(result, list):
        raise invalid_argument(result)
    return result


@dataclass(frozen=True, slots=True)
class RpcMethod:
    """A call by its name in the service; `waits` for one that may take as long as its deadline."""

    name: str
    request: type[Message]
    handle: Callable[[Any, RpcContext], Message]
    waits: bool


def unary_method(
    request: type[Request], handle: Callable[[Request, RpcContext], Message], *, waits: bool = False
) -> RpcMethod:
    """The call that is named like its request, as all of kagent's are."""
    return RpcMethod(request.DESCRIPTOR.name.removesuffix("Request"), request, handle, waits)


class InFlightCounter:
    """Counts calls from their beginning until their reply has left."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._count = 0

    def enter(self, context: grpc.ServicerContext) -> None:
        """Count a call in, and out when gRPC is done with it."""
        with self._changed:
            self._count += 1
        if not context.add_callback(self._leave):
            self._leave()

    def wait_idle(self, timeout: float) -> bool:
        """Wait until no call is being handled; False where some still are after so many seconds."""
        with self._changed:
            return self._changed.wait_for(lambda: not self._count, timeout)

    def _leave(self) -> None:
        with self._changed:
            self._count -= 1
            if not self._count:
                self._changed.notify_all()


@dataclass(frozen=True, slots=True)
class Dispatcher:
    """Handles calls of any method; `longest` is how many seconds one may take whose client says nothing."""

    dependencies: Dependencies
    in_flight: InFlightCounter
    max_timeout: float

    def handle(self, service: str, method: RpcMethod, data: bytes, context: grpc.ServicerContext) -> bytes:
        """The bytes of the reply; ends the call with a status where it is refused."""
        self.in_flight.enter(context)
        started, peer = (
            (self.dependencies.now(), time.monotonic()),
            context.peer(),
        )  # gRPC forgets who has left
        with ExitStack() as admission:
            call = RpcContext(
                remaining=lambda: self._remaining(context, started[1]),
                identify=lambda: self._authenticate(context, admission),
                authorizer=self.dependencies.authorizer,
            )
            failure, reply = self._invoke(method, data, call)
        seconds = time.monotonic() - started[1]
        self.dependencies.observe(
            _make_record(f"{service}/{method.name}", call, failure, started[0], seconds, peer)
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
        if not context.is_active():  # the client left while the call waited for a thread
            return 0
        left = self.max_timeout - (time.monotonic() - started)
        requested: float | None = context.time_remaining()
        return left if requested is None else min(left, requested)

    def _authenticate(self, context: grpc.ServicerContext, admission: ExitStack) -> Caller:
        """Who calls, once they are let in; they are counted until the call has ended."""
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


def _limit_concurrency(behaviour: Behaviour, semaphore: Semaphore) -> Behaviour:
    """A function of the same arguments that as many calls run at once as the gate lets in."""

    def gated(*arguments: Any) -> Any:
        with semaphore:
            return behaviour(*arguments)

    return gated


@dataclass(frozen=True, slots=True)
class HandlerSlots:
    """How many calls are handled at once: those that wait for actors, and the others."""

    quick: Semaphore
    lifecycle: Semaphore


def service_handler(
    descriptor: ServiceDescriptor, methods: Sequence[RpcMethod], dispatcher: Dispatcher, slots: HandlerSlots
) -> Any:
    """A service, every call of which has to be there; those that wait have a gate of their own."""
    missing = {method.name for method in descriptor.methods} ^ {method.name for method in methods}
    if missing:
        raise ValueError(f"{descriptor.full_name} and its calls differ in {', '.join(sorted(missing))}")
    handlers = {
        method.name: _method_handler(descriptor.name, method, dispatcher, slots) for method in methods
    }
    return grpc.method_handlers_generic_handler(descriptor.full_name, handlers)


def _method_handler(service: str, method: RpcMethod, dispatcher: Dispatcher, slots: HandlerSlots) -> Any:
    def behaviour(data: bytes, context: grpc.ServicerContext) -> bytes:
        return dispatcher.handle(service, method, data, context)

    # Without a deserializer gRPC gives the bytes, and what cannot be read is refused like any other fault.
    return grpc.unary_unary_rpc_method_handler(
        _limit_concurrency(behaviour, slots.lifecycle if method.waits else slots.quick)
    )


@dataclass(frozen=True, slots=True)
class UnimplementedHandler:
    """Answers calls that no other handler takes, where more can be said than that they are not there."""

    failures: Mapping[str, RpcFailure]

    def service(self, details: grpc.HandlerCallDetails) -> Any:
        """The handler of a call by its path, as gRPC asks for one."""
        service = str(details.method).strip("/").partition("/")[0]
        failure = self.failures.get(service)
        return grpc.unary_unary_rpc_method_handler(_abort_with(failure)) if failure else None


def _abort_with(failure: RpcFailure) -> Callable[[bytes, grpc.ServicerContext], bytes]:
    def behaviour(_data: bytes, context: grpc.ServicerContext) -> bytes:
        context.abort_with_status(to_status(failure))
        return b""

    return behaviour
