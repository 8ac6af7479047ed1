"""Test the RPC interceptor and the proxies that measure components."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from typing import Any, Protocol, runtime_checkable

import grpc
import pytest
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.trace import NoOpTracer, format_trace_id, get_current_span

from kagent_apply.api.v1alpha1 import agent_instances_pb2
from kagent_apply.telemetry.instrumentation import (
    RpcInterceptor,
    instrument_store,
    method_paths,
    trace_methods,
)
from kagent_apply.telemetry.metrics import Metrics
from kagent_apply.telemetry.tracing import outgoing_headers
from tests.apply.telemetry.echo import KINDS, SERVICE, serving
from tests.apply.telemetry.scraping import new_metrics, scrape, value

_PARENT = f"00-{'ab' * 16}-{'cd' * 8}-01"


TRACER = TracerProvider(shutdown_on_exit=False).get_tracer("test")


def _trace_id() -> str:
    return format_trace_id(get_current_span().get_span_context().trace_id)


def _abort(request: Any, context: Any) -> bytes:
    context.abort(grpc.StatusCode.FAILED_PRECONDITION, "no")
    return b""


def _set_code(request: Any, context: Any) -> bytes:
    context.set_code(grpc.StatusCode.NOT_FOUND)
    return b""


def _raise(request: Any, context: Any) -> bytes:
    raise RuntimeError


def _call(channel: Any, kind: str, path: str, wait: float = 30, **options: Any) -> Any:
    sent = iter([b"x"]) if kind.startswith("stream") else b"x"
    reply = getattr(channel, kind)(path)(sent, timeout=wait, **options)
    return list(reply) if kind.endswith("stream") else reply


def _behavior(kind: str, unary: Callable[[Any, Any], bytes]) -> Callable[[Any, Any], Any]:
    def streaming(request: Any, context: Any) -> Iterator[bytes]:
        yield b"first"
        yield unary(request, context)

    return streaming if kind.endswith("stream") else unary


def _count_rpcs(metrics: Metrics, method: str, code: str, service: str = SERVICE) -> float | None:
    """Return an RPC count once none is in flight. A client can get its response before it is counted."""
    until = time.monotonic() + 30
    while value(scrape(metrics.registry), "rpcs_in_flight") and time.monotonic() < until:
        time.sleep(0.01)
    return value(scrape(metrics.registry), "rpcs_total", service=service, method=method, code=code)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    ("unary", "code"),
    [
        (lambda request, context: b"y", "OK"),
        (_abort, "FAILED_PRECONDITION"),
        (_set_code, "NOT_FOUND"),
        (_raise, "UNKNOWN"),
    ],
    ids=["reply", "abort", "set_code", "raise"],
)
def test_counted_status_matches_client_status(
    kind: str, unary: Callable[[Any, Any], bytes], code: str
) -> None:
    metrics = new_metrics()
    path = f"/{SERVICE}/Call"
    with serving({path: (kind, _behavior(kind, unary))}, metrics, NoOpTracer()) as channel:
        if code == "OK":
            _call(channel, kind, path)
        else:
            with pytest.raises(grpc.RpcError) as caught:
                _call(channel, kind, path)
            assert caught.value.code().name == code  # type: ignore[attr-defined, unused-ignore]
        assert _count_rpcs(metrics, "Call", code) == 1


def test_abandoned_response_stream_counts_as_cancelled() -> None:
    metrics = new_metrics()
    disconnected = threading.Event()

    def endless(request: Any, context: Any) -> Iterator[bytes]:
        context.add_callback(disconnected.set)
        yield b"first"
        disconnected.wait(30)
        yield b"second"

    path = f"/{SERVICE}/Call"
    with serving({path: ("unary_stream", endless)}, metrics, NoOpTracer()) as channel:
        stream = channel.unary_stream(path)(b"", timeout=30)
        assert next(stream) == b"first"
        stream.cancel()
        assert disconnected.wait(30)
        assert _count_rpcs(metrics, "Call", "CANCELLED") == 1


def test_abandoned_request_stream_counts_as_cancelled() -> None:
    metrics = new_metrics()
    ended = threading.Event()

    def repeat(requests: Iterator[bytes], context: Any) -> Iterator[bytes]:
        yield from requests

    def send_requests() -> Iterator[bytes]:
        yield b"first"
        ended.wait(30)

    path = f"/{SERVICE}/Call"
    with serving({path: ("stream_stream", repeat)}, metrics, NoOpTracer()) as channel:
        stream = channel.stream_stream(path)(send_requests(), timeout=30)
        assert next(stream) == b"first"
        stream.cancel()
        assert _count_rpcs(metrics, "Call", "CANCELLED") == 1
        ended.set()


@pytest.mark.parametrize("kind", ["unary_unary", "unary_stream"])
def test_timeout_counts_as_deadline_exceeded(kind: str) -> None:
    metrics = new_metrics()
    disconnected = threading.Event()

    def wait(request: Any, context: Any) -> bytes:
        context.add_callback(disconnected.set)
        disconnected.wait(30)
        # The client can give up slightly before the server's copy of the deadline expires.
        while context.time_remaining():
            time.sleep(0.01)
        return b""

    path = f"/{SERVICE}/Call"
    with serving({path: (kind, _behavior(kind, wait))}, metrics, NoOpTracer()) as channel:
        with pytest.raises(grpc.RpcError):
            _call(channel, kind, path, wait=1)
        assert disconnected.wait(30)
        assert _count_rpcs(metrics, "Call", "DEADLINE_EXCEEDED") == 1


class _FakeContext:
    """A minimal `grpc.ServicerContext`."""

    def invocation_metadata(self) -> list[tuple[str, str]]:
        return [("traceparent", _PARENT)]

    def code(self) -> None:
        return None

    def time_remaining(self) -> None:
        return None

    def is_active(self) -> bool:
        return True


def test_stream_does_not_leak_trace_context() -> None:
    metrics, seen = new_metrics(), list[str]()

    def record_trace(request: Any, context: Any) -> Iterator[bytes]:
        for _ in range(2):
            seen.append(_trace_id())
            yield b""

    given: Any = grpc.unary_stream_rpc_method_handler(record_trace)
    details = SimpleNamespace(method=f"/{SERVICE}/Call")
    interceptor = RpcInterceptor(metrics, NoOpTracer(), {details.method})
    stream = interceptor.intercept_service(lambda _: given, details).unary_stream(b"", _FakeContext())
    next(stream)
    assert outgoing_headers() == ()
    with ThreadPoolExecutor(1) as pool:
        pool.submit(next, stream).result()
        assert pool.submit(outgoing_headers).result() == ()
    stream.close()
    assert seen == ["ab" * 16] * 2
    assert (
        value(scrape(metrics.registry), "rpcs_total", service=SERVICE, method="Call", code="CANCELLED") == 1
    )


def test_non_blocking_handler_is_not_wrapped() -> None:
    def watch(request: Any, context: Any, send: Any) -> None:
        """Stand in for Health/Watch."""

    watch.experimental_non_blocking = True  # type: ignore[attr-defined]
    handler: Any = grpc.unary_stream_rpc_method_handler(watch)
    interceptor = RpcInterceptor(new_metrics(), NoOpTracer(), ())
    assert interceptor.intercept_service(lambda details: handler, None) is handler
    assert interceptor.intercept_service(lambda details: None, None) is None


def test_method_paths() -> None:
    service = agent_instances_pb2.DESCRIPTOR.services_by_name["AgentInstanceService"]
    assert "/kagent.api.v1alpha1.AgentInstanceService/CreateAgentInstance" in method_paths(service)
    assert len(method_paths(service)) == len(service.methods)


def test_unknown_methods_share_one_series() -> None:
    metrics = new_metrics()
    paths = {f"/hostile.Service{number}/Method": ("unary_unary", _abort) for number in range(50)}
    with serving(dict(paths), metrics, NoOpTracer(), known=()) as channel:
        for path in paths:
            with pytest.raises(grpc.RpcError):
                _call(channel, "unary_unary", path)
        assert _count_rpcs(metrics, "other", "FAILED_PRECONDITION", service="other") == 50
    assert len([name for name, _ in scrape(metrics.registry) if name == "kagent_apply_rpcs_total"]) == 1


def test_handler_keeps_its_thread_pool() -> None:
    metrics = new_metrics()
    path = f"/{SERVICE}/Call"
    with ThreadPoolExecutor(1, thread_name_prefix="own") as pool:

        def named(request: Any, context: Any) -> bytes:
            return threading.current_thread().name.encode()

        named.experimental_thread_pool = pool  # type: ignore[attr-defined]
        with serving({path: ("unary_unary", named)}, metrics, NoOpTracer()) as channel:
            assert _call(channel, "unary_unary", path).startswith(b"own")


@pytest.mark.parametrize("kind", KINDS)
def test_trace_context_reaches_downstream_service(kind: str) -> None:
    seen: list[tuple[str, str]] = []
    path = f"/{SERVICE}/Call"

    def record(request: Any, context: Any) -> bytes:
        seen.extend((name, text) for name, text in context.invocation_metadata() if name.startswith("trace"))
        return b""

    with serving({path: ("unary_unary", record)}, new_metrics(), NoOpTracer()) as inner:

        def call_on(request: Any, context: Any) -> bytes:
            _call(inner, "unary_unary", path, metadata=outgoing_headers())
            return _trace_id().encode()

        methods = {path: (kind, _behavior(kind, call_on))}
        with serving(methods, new_metrics(), NoOpTracer()) as channel:
            sent = [("traceparent", _PARENT), ("tracestate", "a=1")]
            reply = _call(channel, kind, path, metadata=sent)
    assert (reply[-1] if isinstance(reply, list) else reply) == b"ab" * 16
    assert seen == sent


@runtime_checkable
class Checking(Protocol):
    """An optional capability."""

    def check(self) -> None: ...


class Component:
    """A component with attributes, properties and methods."""

    kept = "as it is"

    def __init__(self) -> None:
        self.calls = 0

    @property
    def draining(self) -> bool:
        return self.calls > 0

    def put(self, name: str, *, hold: int = 1) -> tuple[str, int]:
        """Put something."""
        self.calls += 1
        return name, hold

    def fail(self) -> None:
        raise KeyError("x")


class CheckingComponent(Component):
    """A component that has the optional capability."""

    def check(self) -> None:
        """Do nothing."""


def test_proxy_is_transparent() -> None:
    measured = trace_methods(Component(), "part", TRACER)
    assert measured.put("a", hold=3) == ("a", 3)
    assert (measured.draining, measured.calls, measured.kept) == (True, 1, "as it is")
    assert measured.put.__doc__ == "Put something."
    with pytest.raises(KeyError, match="x"):
        measured.fail()
    with pytest.raises(AttributeError):
        measured.missing  # type: ignore[attr-defined]  # noqa: B018


def test_no_proxy_when_tracing_is_off() -> None:
    part = Component()
    assert trace_methods(part, "part", NoOpTracer()) is part


@pytest.mark.parametrize(("part", "can"), [(Component(), False), (CheckingComponent(), True)])
def test_proxy_preserves_protocols(part: Component, can: bool) -> None:
    assert isinstance(trace_methods(part, "part", TRACER), Checking) is can


def test_store_calls_and_errors_are_counted() -> None:
    metrics = new_metrics()
    store = instrument_store(Component(), metrics, NoOpTracer())
    store.put("a")
    with pytest.raises(KeyError):
        store.fail()
    found = scrape(metrics.registry)
    assert value(found, "store_call_seconds_count", call="put") == 1
    assert value(found, "store_call_seconds_count", call="fail") == 1
    assert (
        value(found, "store_errors_total", call="put"),
        value(found, "store_errors_total", call="fail"),
    ) == (None, 1)
