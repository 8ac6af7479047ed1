"""Send spans to a collector. This module is slow to import, so it is loaded only if tracing is on."""

from __future__ import annotations

from collections.abc import Sequence

from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.trace import ReadableSpan
from opentelemetry.sdk.trace.export import SpanExporter, SpanExportResult


class RenewingExporter(SpanExporter):
    """Replaces its OTLP client after a failure.

    A client reads OTEL_EXPORTER_OTLP_CERTIFICATE only once, and a memory snapshot can outlive that CA.
    """

    def __init__(self) -> None:
        self._client = OTLPSpanExporter()

    def export(self, spans: Sequence[ReadableSpan]) -> SpanExportResult:
        """Send a batch of spans, and return whether the collector accepted it."""
        result = self._client.export(spans)
        if result is SpanExportResult.FAILURE:
            self._client.shutdown()
            self._client = OTLPSpanExporter()
        return result
