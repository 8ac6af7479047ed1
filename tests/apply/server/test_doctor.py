"""Test the checks of `doctor` that need no other server."""

from __future__ import annotations

from pathlib import Path

import pytest

from kagent_apply.backends.registry import select_backend
from kagent_apply.server.doctor import run_checks
from kagent_apply.settings.model import Settings


@pytest.mark.parametrize(("directory", "outcome"), [(".", "ok"), ("state", "ok"), ("missing", "failed")])
def test_audit_log_needs_a_directory_that_serve_will_find(
    tmp_path: Path, directory: str, outcome: str
) -> None:
    settings = Settings(audit=tmp_path / directory / "audit.log")
    findings = run_checks(settings, select_backend(settings), tmp_path / "state")
    assert next(finding.outcome for name, finding in findings if name == "access") == outcome
