from __future__ import annotations

import json

import pytest

from kagent_render.diagnostics.ci import format_gitlab
from kagent_render.diagnostics.model import Severity
from kagent_render.diagnostics.reasons import Reason
from tests.diagnostics.hostile import finding, hostile, many


def test_gitlab_entry_has_required_keys() -> None:
    [entry] = json.loads(format_gitlab([finding(hint="write `y`")]))
    fingerprint = entry.pop("fingerprint")
    assert len(fingerprint) == 64
    assert entry == {
        "description": "the field `x` is unknown; hint: write `y`",
        "check_name": "UnknownField",
        "severity": "critical",
        "location": {"path": "team/lead.yaml", "lines": {"begin": 7}},
    }


@pytest.mark.parametrize(
    ("severity", "reason", "expected"),
    [
        (Severity.ERROR, Reason.LOCK_STALE, "critical"),
        (Severity.ERROR, Reason.CONFIG_INVALID, "blocker"),
        (Severity.WARNING, Reason.CAPABILITY_UNPROVEN, "minor"),
        (Severity.INFO, Reason.ARTIFACT_NOT_READ, "info"),
    ],
)
def test_gitlab_maps_severity(severity: Severity, reason: Reason, expected: str) -> None:
    [entry] = json.loads(format_gitlab([finding(severity=severity, reason=reason)]))
    assert entry["severity"] == expected


def test_gitlab_fingerprints_are_unique() -> None:
    entries = json.loads(format_gitlab([*many(50), *many(50), *hostile()]))
    assert len({entry["fingerprint"] for entry in entries}) == len(entries)
    assert json.loads(format_gitlab([])) == []
