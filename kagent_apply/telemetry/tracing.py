"""W3C Trace Context: who called, as a header says it, and the span that this thread is inside of.

Spans, whether or not anybody collects them.

Whether traces are collected, and by whom: what OpenTelemetry's variables say.

Spans to an OpenTelemetry collector, in the background; the one module that loads the SDK.
"""

from __future__ import annotations

import re
import threading
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar, copy_context
from dataclasses import dataclass
from enum import StrEnum
from functools import partial
from typing import TYPE_CHECKING, Final, Protocol

from opentelemetry import trace
from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping

    from opentelemetry.context import Context


TRACEPARENT: Final = "traceparent"
TRACESTATE: Final = "tracestate"

_PARENT: Final = re.compile("([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?", re.ASCII)
_STATE: Final = re.compile("[\x20-\x7e]{1,512}")
_SAMPLED: Final = 1


_CURRENT: Final[ContextVar[TraceContext | None]] = ContextVar("trace_context", default=None)

_ENDPOINTS: Final = ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_ENDPOINT")
_PROTOCOLS: Final = ("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL")

_NAME: Final = "kagent-apply"


@dataclass(frozen=True, slots=True)
class TraceContext:
    """One span of a trace, by ids in lower-case hex; `state` is what vendors wrote beside them."""

    trace_id: str
    span_id: str
    sampled: bool
    state: str = ""


def current() -> TraceContext | None:
    """The span that the caller is inside of; another thread is inside of none (`carried`)."""
    return _CURRENT.get()


def carried(work: Callable[[], None]) -> Callable[[], None]:
    """Work that is inside of the caller's span, whichever thread does it: `pool.submit(carried(work))`."""
    return partial(copy_context().run, work)


@contextmanager
def inside(context: TraceContext | None) -> Iterator[None]:
    """Be inside of a span, or of none, for the length of a block."""
    token = _CURRENT.set(context)
    try:
        yield
    finally:
        _CURRENT.reset(token)


def read_headers(headers: Iterable[tuple[str, str | bytes]]) -> TraceContext | None:
    """The caller's span; None where the headers name none, or more than one (Trace Context 3.2)."""
    found = [(name, value) for name, value in headers if isinstance(value, str)]
    parents = [value for name, value in found if name == TRACEPARENT]
    states = ",".join(value for name, value in found if name == TRACESTATE)
    return _read(parents[0], states) if len(parents) == 1 else None


def outgoing_headers() -> tuple[tuple[str, str], ...]:
    """What a call to somebody else carries, so that it is seen as part of the trace."""
    return headers(current())


def headers(context: TraceContext | None) -> tuple[tuple[str, str], ...]:
    """A span as headers; none for none."""
    if context is None:
        return ()
    parent = (TRACEPARENT, f"00-{context.trace_id}-{context.span_id}-{int(context.sampled):02x}")
    return (parent, (TRACESTATE, context.state)) if context.state else (parent,)


def _read(parent: str, state: str) -> TraceContext | None:
    match = _PARENT.fullmatch(parent)
    if match is None:
        return None
    version, trace_id, span_id, flags, more = match.groups()
    if version == "ff" or (version == "00" and more) or not (int(trace_id, 16) and int(span_id, 16)):
        return None
    kept = state if _STATE.fullmatch(state) else ""
    return TraceContext(trace_id, span_id, bool(int(flags, 16) & _SAMPLED), kept)


class Side(StrEnum):
    """Which end of a call a span is at, or neither."""

    SERVER = "server"
    CLIENT = "client"
    INTERNAL = "internal"


class Span(Protocol):
    """What is being done, for as long as it is."""

    def set(self, name: str, value: str | int) -> None:
        """Tell of it by an attribute."""
        ...

    def fail(self, reason: str) -> None:
        """It did not do what it should; `reason` is a status or the type of an exception, never its text."""
        ...


class Tracing(Protocol):
    """Makes spans; called from several threads, and never waits for a collector."""

    def span(
        self, name: str, side: Side = Side.INTERNAL, attributes: Mapping[str, str | int] | None = None
    ) -> AbstractContextManager[Span]:
        """Be inside of a new span, which is a child of the one that the caller is inside of."""
        ...

    def close(self, timeout: float) -> None:
        """Send what was collected, for `timeout` seconds at most."""
        ...


class _Unseen:
    """The span that nobody collects."""

    def set(self, name: str, value: str | int) -> None:
        """Nothing."""

    def fail(self, reason: str) -> None:
        """Nothing."""


_UNSEEN: Final[AbstractContextManager[Span]] = nullcontext(_Unseen())


class PassingTracing:
    """Collects nothing: whoever called stays the parent of whatever is called, and of the log lines."""

    def span(
        self,
        name: str,  # noqa: ARG002
        side: Side = Side.INTERNAL,  # noqa: ARG002
        attributes: Mapping[str, str | int] | None = None,  # noqa: ARG002
    ) -> AbstractContextManager[Span]:
        """The span that the caller is inside of."""
        return _UNSEEN

    def close(self, timeout: float) -> None:
        """Nothing."""


class TracingError(Exception):
    """Traces cannot be sent as OpenTelemetry's variables ask for: one sentence, and what to do."""

    def __init__(self, message: str, hint: str) -> None:
        super().__init__(message)
        self.message = message
        self.hint = hint


def open_tracing(environment: Mapping[str, str], version: str) -> Tracing:
    """To the collector that OpenTelemetry's variables name; without one nothing of OpenTelemetry is loaded.

    The exporter reads the rest of its variables by itself, from the process's own environment. Raises
    TracingError.
    """
    if not _is_asked_for(environment):
        return PassingTracing()
    protocol = _named(environment, _PROTOCOLS)
    if protocol and environment[protocol].strip() != "grpc":
        raise TracingError(
            f"`{protocol}` asks for a protocol other than `grpc`", f"set `{protocol}` to `grpc`"
        )

    try:
        return CollectedTracing(version)
    except (OSError, ValueError) as error:
        told = f"a variable `OTEL_...` has a value that cannot be used ({type(error).__name__})"
        raise TracingError(told, "compare those that are set with OpenTelemetry's list") from None


def _is_asked_for(environment: Mapping[str, str]) -> bool:
    off = environment.get("OTEL_SDK_DISABLED", "").strip().lower() == "true"
    exporter = environment.get("OTEL_TRACES_EXPORTER", "otlp").strip() or "otlp"
    return bool(_named(environment, _ENDPOINTS)) and exporter == "otlp" and not off


def _named(environment: Mapping[str, str], names: tuple[str, ...]) -> str:
    return next((name for name in names if environment.get(name, "").strip()), "")


_KINDS: Final = {
    Side.SERVER: trace.SpanKind.SERVER,
    Side.CLIENT: trace.SpanKind.CLIENT,
    Side.INTERNAL: trace.SpanKind.INTERNAL,
}


class CollectedTracing:
    """Hands ended spans to a queue of a bounded length, whose overflow is dropped; a thread sends them."""

    def __init__(self, version: str) -> None:
        # `OTEL_SERVICE_NAME` and `OTEL_RESOURCE_ATTRIBUTES` win over the name that is given here.
        resource = Resource.create().merge(Resource({"service.version": version}))
        if str(resource.attributes.get("service.name", "")).startswith("unknown_service"):
            resource = resource.merge(Resource({"service.name": _NAME}))
        self._provider = TracerProvider(resource=resource, shutdown_on_exit=False)
        self._exporter = OTLPSpanExporter()
        self._provider.add_span_processor(BatchSpanProcessor(self._exporter))
        self._tracer = self._provider.get_tracer(_NAME, version)

    @contextmanager
    def span(
        self, name: str, side: Side = Side.INTERNAL, attributes: Mapping[str, str | int] | None = None
    ) -> Iterator[Span]:
        """Be inside of a new span; one that is left by an exception has failed."""
        started = self._tracer.start_span(name, _parent(), _KINDS[side], dict(attributes or {}))
        span = _Collected(started)
        try:
            with inside(_context(started)):
                yield span
        except BaseException as error:
            span.fail_unless_failed(type(error).__qualname__)
            raise
        finally:
            started.end()

    def close(self, timeout: float) -> None:
        """Send what is queued; what is not sent in time is given up."""
        # The SDK has no bound of its own for this: the exporter tries again until its own time is over.
        closing = threading.Thread(target=self._provider.shutdown, name="close-tracing", daemon=True)
        closing.start()
        closing.join(timeout)
        if closing.is_alive():
            self._exporter.shutdown()


class _Collected:
    def __init__(self, span: trace.Span) -> None:
        self._span = span
        self._failed = False

    def set(self, name: str, value: str | int) -> None:
        self._span.set_attribute(name, value)

    def fail(self, reason: str) -> None:
        self._failed = True
        self._span.set_attribute("error.type", reason)
        self._span.set_status(trace.StatusCode.ERROR)

    def fail_unless_failed(self, reason: str) -> None:
        if not self._failed:
            self.fail(reason)


def _context(span: trace.Span) -> TraceContext:
    given = span.get_span_context()
    return TraceContext(
        trace.format_trace_id(given.trace_id),
        trace.format_span_id(given.span_id),
        given.trace_flags.sampled,
        given.trace_state.to_header(),
    )


def _parent() -> Context | None:
    """Whatever this thread is inside of, as the SDK takes it; remote or not makes no difference to it."""
    context = current()
    if context is None:
        return trace.set_span_in_context(trace.INVALID_SPAN)
    given = trace.SpanContext(
        int(context.trace_id, 16),
        int(context.span_id, 16),
        is_remote=True,
        trace_flags=trace.TraceFlags(int(context.sampled)),
        trace_state=trace.TraceState.from_header([context.state]),
    )
    return trace.set_span_in_context(trace.NonRecordingSpan(given))
