"""Add spans to kagent-apply's trace, using OpenTelemetry's GenAI conventions. Message text is not recorded.

Spans are exported only if the actor's environment has an OTLP endpoint. Trace headers are always sent to
models and MCP servers.
"""

from __future__ import annotations

import functools
import os
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Literal

from opentelemetry import trace

from kagent_runtime.engine import ApprovalRequiredError


@functools.cache
def is_exporting() -> bool:
    """Return whether spans are exported. The first call starts the exporter.

    The exporter must not start before the first turn. Every sandbox is restored from a snapshot taken after
    startup, so a connection opened during startup would be copied into all of them.
    """
    endpoint = os.environ.get("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") or os.environ.get(
        "OTEL_EXPORTER_OTLP_ENDPOINT"
    )
    if not endpoint or os.environ.get("OTEL_SDK_DISABLED", "").lower() == "true":
        return False
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import BatchSpanProcessor

    from kagent_runtime.common.span_exporter import RenewingExporter

    os.environ.setdefault("OTEL_SERVICE_NAME", "kagent-runtime")
    provider = TracerProvider(shutdown_on_exit=False)
    provider.add_span_processor(BatchSpanProcessor(RenewingExporter(), schedule_delay_millis=200))
    trace.set_tracer_provider(provider)
    return True


@contextmanager
def span(operation: Literal["invoke_agent", "execute_tool"], name: str) -> Iterator[None]:
    """Run a block in a span. Record only an exception's type, because its message may quote user data."""
    if not is_exporting():
        yield
        return
    subject = "gen_ai.agent.name" if operation == "invoke_agent" else "gen_ai.tool.name"
    with trace.get_tracer("kagent-runtime").start_as_current_span(
        f"{operation} {name}",
        attributes={"gen_ai.operation.name": operation, subject: name},
        record_exception=False,
        set_status_on_exception=False,
    ) as current:
        try:
            yield
        except Exception as error:
            if not isinstance(error, ApprovalRequiredError):
                current.set_attribute("error.type", type(error).__name__)
                current.set_status(trace.StatusCode.ERROR)
            raise
