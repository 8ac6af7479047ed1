"""Wrappers that add metrics and spans to RPCs, Substrate calls and store calls."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator
from contextlib import AbstractContextManager, contextmanager
from contextvars import copy_context
from functools import wraps
from typing import Any, Final, TypeVar, cast

import grpc
from google.protobuf.descriptor import ServiceDescriptor
from google.protobuf.message import Message
from opentelemetry.trace import NoOpTracer, Span, SpanKind, Tracer

from kagent_apply.substrate.transport import Transport
from kagent_apply.telemetry.metrics import OTHER, Metrics
from kagent_apply.telemetry.tracing import continue_trace, mark_failed, start_span

_UNTRACED: Final = ("/grpc.health.", "/grpc.reflection.")
"""Services that are counted but not traced, because probes and tools call them constantly."""

_SERVER_ERROR_CODES: Final = frozenset(
    {"UNKNOWN", "DEADLINE_EXCEEDED", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS"}
)
"""Statuses that mark a server span as failed, per OpenTelemetry's semantic conventions for gRPC."""

_POOL: Final = "experimental_thread_pool"
_NON_BLOCKING: Final = "experimental_non_blocking"
"""Attributes that grpcio reads from a handler function to decide how to run it."""

ReplyT = TypeVar("ReplyT", bound=Message)

T = TypeVar("T")


def method_paths(*services: ServiceDescriptor) -> frozenset[str]:
    """Return the `/package.Service/Method` path of every method of the services."""
    return frozenset(
        f"/{service.full_name}/{method.name}" for service in services for method in service.methods
    )


class RpcInterceptor(grpc.ServerInterceptor):  # type: ignore[misc]
    """Counts, times and traces RPCs.

    Paths that are not in `methods` are labeled `other`, so that clients cannot create new metric series.
    """

    def __init__(self, metrics: Metrics, tracer: Tracer, methods: Collection[str]) -> None:
        self._metrics = metrics
        self._tracer = tracer
        self._methods = frozenset(methods)

    def intercept_service(self, continuation: Callable[[Any], Any], details: Any) -> Any:
        """Wrap the RPC's handler. Non-blocking handlers, such as Health/Watch, are not measured."""
        handler = continuation(details)
        if handler is None:
            return None
        kind = _handler_kind(handler)
        behavior = getattr(handler, kind)
        if getattr(behavior, _NON_BLOCKING, False):
            return handler
        path = details.method if details.method in self._methods else f"/{OTHER}/{OTHER}"
        measure = self._wrap_stream if handler.response_streaming else self._wrap_unary
        make = getattr(grpc, f"{kind}_rpc_method_handler")
        return make(measure(behavior, path), handler.request_deserializer, handler.response_serializer)

    def _wrap_unary(self, behavior: Callable[[Any, Any], Any], path: str) -> Callable[[Any, Any], Any]:
        def call(request: Any, context: Any) -> Any:
            with self._measure(path, context):
                return behavior(request, context)

        return _copy_thread_pool(behavior, call)

    def _wrap_stream(self, behavior: Callable[[Any, Any], Any], path: str) -> Callable[[Any, Any], Any]:
        def call(request: Any, context: Any) -> Iterator[Any]:
            with self._measure(path, context):
                yield from behavior(request, context)

        return _copy_thread_pool(behavior, lambda request, context: _isolate_context(call(request, context)))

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
                except BaseException:  # This includes a client that disconnects while streaming.
                    code = _status_code(context, "UNKNOWN")
                    raise
                finally:
                    _record_status(span, code)
        finally:
            self._metrics.record_rpc(path, code, time.monotonic() - started)

    @contextmanager
    def _span(self, path: str, context: Any) -> Iterator[Span]:
        tracer = NoOpTracer() if path.startswith(_UNTRACED) else self._tracer
        name = path.lstrip("/")
        attributes = {"rpc.system.name": "grpc", "rpc.method": name}
        with (
            continue_trace(context.invocation_metadata()),
            start_span(tracer, name, SpanKind.SERVER, attributes) as span,
        ):
            yield span


def _handler_kind(handler: Any) -> str:
    sides = (handler.request_streaming, handler.response_streaming)
    return "_".join("stream" if streams else "unary" for streams in sides)


def _copy_thread_pool(behavior: Callable[..., Any], measured: Callable[..., Any]) -> Callable[..., Any]:
    if pool := getattr(behavior, _POOL, None):
        setattr(measured, _POOL, pool)
    return measured


def _isolate_context(stream: Iterator[Any]) -> Iterator[Any]:
    """Run a generator in a private `contextvars` context, because another thread may close it."""
    isolated = copy_context()
    try:
        while True:
            try:
                item = isolated.run(next, stream)
            except StopIteration:
                return
            yield item
    finally:
        isolated.run(stream.close)  # type: ignore[attr-defined]


def _record_status(span: Span, code: str) -> None:
    span.set_attribute("rpc.response.status_code", code)
    if code in _SERVER_ERROR_CODES:
        mark_failed(span, code)


def _disconnect_code(context: Any) -> str:
    """Return the status of an RPC whose client is no longer waiting."""
    remaining = context.time_remaining()
    return "DEADLINE_EXCEEDED" if remaining is not None and remaining <= 0 else "CANCELLED"


def _status_code(context: Any, default: str) -> str:
    """Return the status that the handler set, the status for a disconnect, or `default`."""
    code = context.code()
    if isinstance(code, grpc.StatusCode):
        return str(code.name)
    return default if context.is_active() else _disconnect_code(context)


class InstrumentedTransport:
    """A Substrate transport that counts, times and traces each call."""

    def __init__(self, transport: Transport, metrics: Metrics, tracer: Tracer) -> None:
        self._transport = transport
        self._metrics = metrics
        self._tracer = tracer

    def call(self, method: str, request: Message, reply_type: type[ReplyT], timeout: float) -> ReplyT:
        """Forward a call to the wrapped transport."""
        name = f"ateapi.Control/{method}"
        started, code = time.monotonic(), "OK"
        try:
            with start_span(
                self._tracer, name, SpanKind.CLIENT, {"rpc.system.name": "grpc", "rpc.method": name}
            ) as span:
                try:
                    return self._transport.call(method, request, reply_type, timeout)
                except Exception as error:
                    code = _error_code(error)
                    mark_failed(span, code)
                    raise
                finally:
                    span.set_attribute("rpc.response.status_code", code)
        finally:
            self._metrics.record_substrate_call(method, code, time.monotonic() - started)

    def close(self) -> None:
        """Close the wrapped transport."""
        self._transport.close()


def _error_code(error: Exception) -> str:
    code = getattr(error, "code", None)
    return code if isinstance(code, str) and code else "INTERNAL"


def instrument_store(store: T, metrics: Metrics, tracer: Tracer) -> T:
    """Return a proxy for the store that times and traces each call and counts failures."""

    @contextmanager
    def around(call: str) -> Iterator[None]:
        started, failed = time.monotonic(), True
        try:
            with start_span(tracer, f"store {call}", SpanKind.CLIENT):
                yield
            failed = False
        finally:
            metrics.record_store_call(call, time.monotonic() - started, failed=failed)

    return _wrap_methods(store, around)


def trace_methods(component: T, name: str, tracer: Tracer) -> T:
    """Return a proxy that runs each method in a span called `<name> <method>`, if tracing is enabled."""
    if isinstance(tracer, NoOpTracer):
        return component
    return _wrap_methods(component, lambda call: start_span(tracer, f"{name} {call}"))


def _wrap_methods(component: T, around: Callable[[str], AbstractContextManager[object]]) -> T:
    """Return a proxy that calls each public method inside `around(method_name)`."""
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
