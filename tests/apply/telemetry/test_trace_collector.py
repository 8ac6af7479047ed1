"""When traces are collected: what OpenTelemetry's variables say."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from opentelemetry.trace import NoOpTracer

from kagent_apply import ConfigError
from kagent_apply.telemetry.tracing import (
    continue_trace,
    open_tracer,
    outgoing_headers,
    start_span,
)

_ENDPOINT = {"OTEL_EXPORTER_OTLP_ENDPOINT": "http://127.0.0.1:4317"}


@pytest.mark.parametrize(
    "environment",
    [
        {},
        {"OTEL_SERVICE_NAME": "kagent-apply"},
        {"OTEL_EXPORTER_OTLP_ENDPOINT": " "},
        {**_ENDPOINT, "OTEL_SDK_DISABLED": "true"},
        {**_ENDPOINT, "OTEL_TRACES_EXPORTER": "none"},
    ],
)
def test_export_is_off_unless_configured(environment: dict[str, str]) -> None:
    with open_tracer(environment, "1.2.3") as tracer:
        assert isinstance(tracer, NoOpTracer)


@pytest.mark.parametrize("name", ["OTEL_EXPORTER_OTLP_PROTOCOL", "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"])
def test_rejects_unsupported_protocol(name: str) -> None:
    with pytest.raises(ConfigError, match=f"`{name}`"):
        open_tracer({**_ENDPOINT, name: "http/protobuf"}, "1.2.3")


def test_rejects_invalid_variable(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "soon")
    with pytest.raises(ConfigError, match="ValueError") as caught, open_tracer(_ENDPOINT, "1.2.3"):
        pass
    assert caught.value.hint


_TRACE, _SPAN = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
_HEADER = f"00-{_TRACE}-{_SPAN}-01"


def _forward(*metadata: tuple[str, str | bytes]) -> dict[str, str]:
    """Return the headers that Substrate gets for a request with this metadata, when export is off."""
    with continue_trace(metadata), start_span(NoOpTracer(), "call"):
        headers = dict(outgoing_headers())
    assert outgoing_headers() == ()
    return headers


@pytest.mark.parametrize("parent", [_HEADER, _HEADER[:-2] + "00"])
def test_forwards_trace_headers(parent: str) -> None:
    headers = _forward(("traceparent", parent), ("tracestate", "a=1"), ("tracestate", "b=2"))
    assert headers == {"traceparent": parent, "tracestate": "a=1,b=2"}


@pytest.mark.parametrize(
    "state", [",".join(f"k{n}={'x' * 200}" for n in range(3)), "a=\n1"], ids=["long", "newline"]
)
def test_drops_invalid_tracestate(state: str) -> None:
    assert _forward(("traceparent", _HEADER), ("tracestate", state)) == {"traceparent": _HEADER}


@pytest.mark.parametrize(
    "parents",
    [
        [],
        [""],
        [_HEADER, _HEADER],
        [_HEADER.encode()],
        [f"{_HEADER}-later"],
        [f"ff-{_HEADER[3:]}"],
        [_HEADER.upper()],
        [f"{_HEADER}\n"],
        [f"00-{'0' * 32}-{_SPAN}-01"],
        [f"00-{_TRACE}-{'0' * 16}-01"],
    ],
)
def test_ignores_invalid_traceparent(parents: list[str | bytes]) -> None:
    assert _forward(("tracestate", "a=1"), *(("traceparent", parent) for parent in parents)) == {}


@given(st.lists(st.tuples(st.sampled_from(["traceparent", "tracestate"]), st.text() | st.binary())))
def test_forwarded_headers_are_always_valid_metadata(metadata: list[tuple[str, str | bytes]]) -> None:
    headers = _forward(("traceparent", _HEADER), *metadata)
    assert all(text.isascii() and text.isprintable() for text in headers.values())
