"""A part that is measured looks as it did to whoever calls it."""

from __future__ import annotations

from typing import Protocol, runtime_checkable

import pytest
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.trace import NoOpTracer

from kagent_apply.telemetry.instrumentation import instrument_store, trace_methods
from tests.apply.telemetry.scraping import new_metrics, scraped, value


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


TRACER = TracerProvider(shutdown_on_exit=False).get_tracer("test")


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
    found = scraped(metrics.registry)
    assert value(found, "store_call_seconds_count", call="put") == 1
    assert value(found, "store_call_seconds_count", call="fail") == 1
    assert (
        value(found, "store_errors_total", call="put"),
        value(found, "store_errors_total", call="fail"),
    ) == (None, 1)
