"""Test the log level and fields of each kind of event."""

from __future__ import annotations

import logging
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest
from a2a.types.a2a_pb2 import Task

from kagent_apply.controller.events import ControllerEvent, EventKind
from kagent_apply.instances.events import OperationEvent, Phase, PhaseResult
from kagent_apply.model.instance import InstanceName, Operation
from kagent_apply.server.auth.audit import RpcRecord
from kagent_apply.server.telemetry.events import CONTROLLER_MESSAGES, EventReporter
from kagent_runtime.protocol import DRIFT_KEY, REFUSED_KEY
from tests.apply.server.fakes import instance
from tests.apply.server.telemetry.scraping import new_metrics

_INSTANCE = InstanceName("team", "0b9c2f6e-5d8a-4a8e-a0b4-4f9a52b7e9aa")


@pytest.fixture
def reporter(caplog: pytest.LogCaptureFixture) -> EventReporter:
    caplog.set_level(logging.DEBUG, "kagent_apply")
    return EventReporter(new_metrics())


def _event(outcome: str, **changes: Any) -> OperationEvent:
    return replace(
        OperationEvent(Operation.CREATE, _INSTANCE, Phase.WHOLE, 1.0, PhaseResult(outcome)), **changes
    )


def _levels(caplog: pytest.LogCaptureFixture) -> str:
    return " ".join(record.levelname for record in caplog.records)


@pytest.mark.parametrize(
    ("events", "levels"),
    [
        ([_event("done"), _event("lost"), _event("stopped")], "INFO INFO INFO"),
        ([_event("internal", error="KeyError")], "ERROR"),
        ([_event("unavailable", phase=Phase.RESTRICT)], ""),
        ([_event("done", phase=Phase.TAKE_OVER)], "INFO"),
        ([_event("unavailable"), _event("unavailable"), _event("failed")], "WARNING DEBUG WARNING"),
        ([_event("refused"), _event("done"), _event("refused")], "WARNING INFO WARNING"),
        ([_event("refused"), _event("refused", instance=InstanceName("team", "other"))], "WARNING WARNING"),
    ],
)
def test_operation_levels(
    reporter: EventReporter, events: list[OperationEvent], levels: str, caplog: pytest.LogCaptureFixture
) -> None:
    for event in events:
        reporter.on_operation(event)
    assert _levels(caplog) == levels


def test_only_internal_rpc_errors_are_logged_as_errors(
    reporter: EventReporter, caplog: pytest.LogCaptureFixture
) -> None:
    record = RpcRecord("S/M", "OK", datetime.now(UTC), 1.0, "peer")
    reporter.on_rpc(record)
    reporter.on_rpc(replace(record, status="UNAVAILABLE"))
    reporter.on_rpc(replace(record, status="INTERNAL", incident="id", cause="KeyError at x:1"))
    assert _levels(caplog) == "DEBUG DEBUG ERROR"
    assert vars(caplog.records[2]).items() >= {"incident": "id", "cause": "KeyError at x:1"}.items()


def test_only_failed_operations_log_a_problem(
    reporter: EventReporter, caplog: pytest.LogCaptureFixture
) -> None:
    for outcome in ("denied", "failed", "done", "stopped"):
        reporter.on_operation(_event(outcome, problem="cause"))
    assert [vars(record).get("problem") for record in caplog.records] == ["cause", "cause", None, None]


def test_fields_identify_instance(reporter: EventReporter, caplog: pytest.LogCaptureFixture) -> None:
    reporter.on_operation(_event("internal", error="KeyError"))
    (operation,) = (vars(record).items() for record in caplog.records)
    assert operation >= {"namespace": "team", "instance": _INSTANCE.id, "error": "KeyError"}.items()


def test_controller_warns_once_until_recovery(
    reporter: EventReporter, caplog: pytest.LogCaptureFixture
) -> None:
    for kind in ("failed", "failed", "template-deleted", "failed", "status-written", "deletion-held"):
        reporter.on_controller(ControllerEvent(EventKind(kind), "timeout", "actortemplates.ate.dev", "team"))
    assert _levels(caplog) == "WARNING DEBUG INFO WARNING DEBUG WARNING"


def test_every_controller_event_has_a_message() -> None:
    assert set(CONTROLLER_MESSAGES) == set(EventKind)


@pytest.mark.parametrize("sandbox", ["", "reviewer"])
def test_refused_calls_are_counted_only_under_known_reasons(sandbox: str) -> None:
    metrics, task = new_metrics(), Task()
    task.metadata[REFUSED_KEY] = {
        "unknown_tool": 2,
        "drop_ledger": 1,
        "too_many_calls": -1,
        "invalid_arguments": "x",
    }
    EventReporter(metrics).on_task(instance(), sandbox, task)
    samples = [sample for family in metrics.registry.collect() for sample in family.samples]
    (refused,) = [sample for sample in samples if sample.name == "kagent_apply_refused_tool_calls_total"]
    assert (refused.labels["reason"], refused.value) == ("unknown_tool", 2)


def test_tool_drift_is_counted_and_logged(caplog: pytest.LogCaptureFixture) -> None:
    metrics, task = new_metrics(), Task()
    task.metadata[DRIFT_KEY] = ["cluster"]
    EventReporter(metrics).on_task(instance(), "", task)
    samples = [sample for family in metrics.registry.collect() for sample in family.samples]
    (drift,) = [sample for sample in samples if sample.name == "kagent_apply_tool_drift_total"]
    assert (drift.labels["server"], drift.value) == ("cluster", 1)
    assert vars(caplog.records[-1])["server"] == "cluster"
