"""What every RPC is measured by: the first of a server's interceptors, so that it sees what others refuse.

Calls to Substrate, measured where the driver hands them over.

The parts that others call, measured from outside: each looks as it did, and knows nothing of it.
"""

from __future__ import annotations

import time
from contextlib import contextmanager
from contextvars import copy_context
from functools import wraps
from typing import TYPE_CHECKING, Any, Final, Protocol, TypeVar, cast

import grpc

from kagent_apply.telemetry.metrics import OTHER
from kagent_apply.telemetry.tracing import PassingTracing, Side, inside, read_headers

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator
    from contextlib import AbstractContextManager

    from google.protobuf.descriptor import ServiceDescriptor
    from google.protobuf.message import Message

    from kagent_apply.telemetry.metrics import Metrics
    from kagent_apply.telemetry.tracing import Span, Tracing


_UNTRACED: Final = ("/grpc.health.", "/grpc.reflection.")
"""Services whose calls are counted, and are no spans: probes and tools make them all day."""

_SERVER_ERROR_CODES: Final = frozenset(
    {"UNKNOWN", "DEADLINE_EXCEEDED", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS"}
)
"""Statuses that are the server's fault (OpenTelemetry, semantic conventions of gRPC)."""

_POOL: Final = "experimental_thread_pool"
_NON_BLOCKING: Final = "experimental_non_blocking"
"""What gRPC looks for on a function that handles calls."""

ReplyT = TypeVar("ReplyT", bound="Message")

T = TypeVar("T")


def method_paths(*services: ServiceDescriptor) -> frozenset[str]:
    """The methods of services, as `/package.Service/Method`."""
    return frozenset(
        f"/{service.full_name}/{method.name}" for service in services for method in service.methods
    )


class RpcInterceptor(grpc.ServerInterceptor):  # type: ignore[misc]
    """Counts and times RPCs, and makes each a span below its caller's.

    `methods` are those that are served, as `/package.Service/Method`; whatever else is called has one name
    for all.
    """

    def __init__(self, metrics: Metrics, tracing: Tracing, methods: Collection[str]) -> None:
        self._metrics = metrics
        self._tracing = tracing
        self._methods = frozenset(methods)

    def intercept_service(self, continuation: Callable[[Any], Any], details: Any) -> Any:
        """The handler of a call, measured; one that has no thread to itself is left as it is."""
        handler = continuation(details)
        if handler is None:
            return None
        kind = _handler_kind(handler)
        behaviour = getattr(handler, kind)
        if getattr(behaviour, _NON_BLOCKING, False):
            return handler
        path = details.method if details.method in self._methods else f"/{OTHER}/{OTHER}"
        measure = self._wrap_stream if handler.response_streaming else self._wrap_unary
        make = getattr(grpc, f"{kind}_rpc_method_handler")
        return make(measure(behaviour, path), handler.request_deserializer, handler.response_serializer)

    def _wrap_unary(self, behaviour: Callable[[Any, Any], Any], path: str) -> Callable[[Any, Any], Any]:
        def call(request: Any, context: Any) -> Any:
            with self._measure(path, context):
                return behaviour(request, context)

        return _copy_thread_pool(behaviour, call)

    def _wrap_stream(self, behaviour: Callable[[Any, Any], Any], path: str) -> Callable[[Any, Any], Any]:
        def call(request: Any, context: Any) -> Iterator[Any]:
            with self._measure(path, context):
                yield from behaviour(request, context)

        return _copy_thread_pool(behaviour, lambda request, context: _isolate_context(call(request, context)))

    @contextmanager
    def _measure(self, path: str, context: Any) -> Iterator[None]:
        started, code = time.monotonic(), "UNKNOWN"
        self._metrics.record_rpc_start()
        try:
            with self._span(path, context) as span:
                try:
                    yield
                    code = _status_code(context, "OK")
                except GeneratorExit:
                    code = _disconnect_code(context)
                    raise
                except BaseException:  # also of a stream of requests whose client is gone
                    code = _status_code(context, "UNKNOWN")
                    raise
                finally:
                    _record_status(span, code)
        finally:
            self._metrics.record_rpc(path, code, time.monotonic() - started)

    @contextmanager
    def _span(self, path: str, context: Any) -> Iterator[Span]:
        caller = read_headers(context.invocation_metadata())
        tracing = PassingTracing() if path.startswith(_UNTRACED) else self._tracing
        name = path.lstrip("/")
        attributes: dict[str, str | int] = {"rpc.system.name": "grpc", "rpc.method": name}
        with inside(caller), tracing.span(name, Side.SERVER, attributes) as span:
            yield span


def _handler_kind(handler: Any) -> str:
    sides = (handler.request_streaming, handler.response_streaming)
    return "_".join("stream" if streams else "unary" for streams in sides)


def _copy_thread_pool(behaviour: Callable[..., Any], measured: Callable[..., Any]) -> Callable[..., Any]:
    """Run in the pool that the handler asks for, too."""
    if pool := getattr(behaviour, _POOL, None):
        setattr(measured, _POOL, pool)
    return measured


def _isolate_context(stream: Iterator[Any]) -> Iterator[Any]:
    """A stream whose context variables are its own, whichever thread goes on with it or ends it."""
    own = copy_context()
    try:
        while True:
            try:
                item = own.run(next, stream)
            except StopIteration:
                return
            yield item
    finally:
        own.run(stream.close)  # type: ignore[attr-defined]


def _record_status(span: Span, code: str) -> None:
    span.set("rpc.response.status_code", code)
    if code in _SERVER_ERROR_CODES:
        span.fail(code)


def _disconnect_code(context: Any) -> str:
    """Why nobody waits for the reply any more."""
    remaining = context.time_remaining()
    return "DEADLINE_EXCEEDED" if remaining is not None and remaining <= 0 else "CANCELLED"


def _status_code(context: Any, default: str) -> str:
    """The status that a handler set, or aborted with; else why nobody waits, or `otherwise`."""
    code = context.code()
    if isinstance(code, grpc.StatusCode):
        return str(code.name)
    return default if context.is_active() else _disconnect_code(context)


class Transport(Protocol):
    """What a driver's calls go through; an error of it has the name of a gRPC status as `code`."""

    def call(self, method: str, request: Message, reply_type: type[ReplyT], timeout: float) -> ReplyT:
        """Call a method by its name, and wait `timeout` seconds at most."""
        ...

    def close(self) -> None:
        """Let go of connections."""
        ...


class InstrumentedTransport:
    """A transport whose calls are counted, timed, and spans below the caller's."""

    def __init__(self, transport: Transport, metrics: Metrics, tracing: Tracing) -> None:
        self._transport = transport
        self._metrics = metrics
        self._tracing = tracing

    def call(self, method: str, request: Message, reply_type: type[ReplyT], timeout: float) -> ReplyT:
        """As the transport does, which is inside of the span."""
        name = f"ateapi.Control/{method}"
        started, code = time.monotonic(), "OK"
        try:
            with self._tracing.span(
                name, Side.CLIENT, {"rpc.system.name": "grpc", "rpc.method": name}
            ) as span:
                try:
                    return self._transport.call(method, request, reply_type, timeout)
                except Exception as error:
                    code = _error_code(error)
                    span.fail(code)
                    raise
                finally:
                    span.set("rpc.response.status_code", code)
        finally:
            self._metrics.record_substrate_call(method, code, time.monotonic() - started)

    def close(self) -> None:
        """Let go of connections."""
        self._transport.close()


def _error_code(error: Exception) -> str:
    """The name of a gRPC status; INTERNAL where it is an exception of another sort."""
    code = getattr(error, "code", None)
    return code if isinstance(code, str) and code else "INTERNAL"


def instrument_store(store: T, metrics: Metrics, tracing: Tracing) -> T:
    """A store each of whose calls is timed and a span, and whose failures are counted."""

    @contextmanager
    def around(call: str) -> Iterator[None]:
        started, failed = time.monotonic(), True
        try:
            with tracing.span(f"store {call}", Side.CLIENT):
                yield
            failed = False
        finally:
            metrics.record_store_call(call, time.monotonic() - started, failed=failed)

    return _wrap_methods(store, around)


def trace_methods(component: T, name: str, tracing: Tracing) -> T:
    """A part each of whose calls is a span, `<name> <call>`: the operations, or the port to Substrate.

    It is the part itself where nobody collects spans.
    """
    if isinstance(tracing, PassingTracing):
        return component
    return _wrap_methods(component, lambda call: tracing.span(f"{name} {call}"))


def _wrap_methods(component: T, around: Callable[[str], AbstractContextManager[object]]) -> T:
    """Something like `part`, whose public methods are each called inside of `around(its name)`."""
    names = [
        name
        for name in dir(type(component))
        if not name.startswith("_") and callable(getattr(component, name))
    ]
    methods: dict[str, Any] = {
        name: staticmethod(_wrap_method(getattr(component, name), name, around)) for name in names
    }
    methods["__getattr__"] = lambda _, name: getattr(component, name)
    return cast("T", type(f"Measured{type(component).__name__}", (), methods)())


def _wrap_method(
    method: Callable[..., Any], name: str, around: Callable[[str], AbstractContextManager[object]]
) -> Callable[..., Any]:
    @wraps(method)
    def call(*arguments: Any, **keywords: Any) -> Any:
        with around(name):
            return method(*arguments, **keywords)

    return call
