"""Test how status conditions are derived from diagnostics."""

from __future__ import annotations

import pytest

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.pipeline.model.status import derive_conditions

CLEAN = [("True", "Accepted"), ("True", "Resolved"), ("True", "Compatible"), ("True", "Prepared")]
BLOCKED = ("False", "Blocked")


def conditions(*errors: Diagnostic) -> list[tuple[str, str]]:
    result = derive_conditions(errors)
    assert [condition.type.value for condition in result] == [
        "Accepted",
        "ResolvedRefs",
        "Compatible",
        "Prepared",
    ]
    return [(str(condition.status), condition.reason) for condition in result]


def make_diagnostic(reason: Reason, severity: Severity = Severity.ERROR) -> Diagnostic:
    return Diagnostic(reason, f"{reason} message", severity)


@pytest.mark.parametrize(
    ("reasons", "expected"),
    [
        pytest.param([], CLEAN, id="nothing"),
        pytest.param([Reason.NOT_ADMITTED], [("False", "NotAdmitted"), *[BLOCKED] * 3], id="the first stage"),
        pytest.param(
            [Reason.MODEL_CONFIG_NOT_FOUND],
            [CLEAN[0], ("False", "ModelConfigNotFound"), BLOCKED, BLOCKED],
            id="the second stage",
        ),
        pytest.param(
            [Reason.RESERVED_ENV_NAME],
            [*CLEAN[:2], ("False", "ReservedEnvName"), BLOCKED],
            id="the third stage",
        ),
        pytest.param([Reason.LOCK_STALE], [*CLEAN[:3], ("False", "LockStale")], id="the last stage"),
        pytest.param(
            [Reason.LOCK_STALE, Reason.RESERVED_ENV_NAME, Reason.CYCLE_DETECTED],
            [CLEAN[0], ("False", "CycleDetected"), BLOCKED, BLOCKED],
            id="the earliest stage decides, whatever the order",
        ),
        pytest.param(
            [Reason.CYCLE_DETECTED, Reason.MODEL_CONFIG_NOT_FOUND],
            [CLEAN[0], ("False", "CycleDetected"), BLOCKED, BLOCKED],
            id="first error sets the reason",
        ),
        pytest.param([Reason.INVALID_SPEC, Reason.LOCK_STALE], [BLOCKED] * 4, id="an invalid document"),
    ],
)
def test_first_failed_condition_blocks_later_ones(
    reasons: list[Reason], expected: list[tuple[str, str]]
) -> None:
    assert conditions(*map(make_diagnostic, reasons)) == expected


@pytest.mark.parametrize("severity", [Severity.WARNING, Severity.INFO])
def test_warnings_and_notes_do_not_fail_conditions(severity: Severity) -> None:
    assert conditions(make_diagnostic(Reason.CAPABILITY_UNPROVEN, severity)) == CLEAN


def test_invalid_document_blocks_all_conditions() -> None:
    assert conditions(make_diagnostic(Reason.DUPLICATE_OBJECT)) == [BLOCKED] * 4


def test_condition_messages() -> None:
    result = derive_conditions([make_diagnostic(Reason.CYCLE_DETECTED)])
    assert [condition.message for condition in result] == [
        "",
        "CycleDetected message",
        "blocked by ResolvedRefs",
        "blocked by ResolvedRefs",
    ]
