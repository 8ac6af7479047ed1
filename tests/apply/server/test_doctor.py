"""Test the checks of `doctor` that need no other server."""

from __future__ import annotations

import sqlite3
from pathlib import Path

import pytest

from kagent_apply.backends.backend import Diagnosis
from kagent_apply.backends.registry import select_backend
from kagent_apply.server.doctor import run_checks
from kagent_apply.settings.model import Settings
from kagent_apply.store.interface import StoreOpenError
from kagent_apply.store.sql import open_store


@pytest.mark.parametrize(("directory", "outcome"), [(".", "ok"), ("state", "ok"), ("missing", "failed")])
def test_audit_log_needs_a_directory_that_serve_will_find(
    tmp_path: Path, directory: str, outcome: str
) -> None:
    settings = Settings(audit=tmp_path / directory / "audit.log")
    findings = run_checks(settings, select_backend(settings), tmp_path / "state")
    assert next(finding.outcome for name, finding in findings if name == "access") == outcome


def test_old_sqlite_is_refused_before_anything_is_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sqlite3, "sqlite_version_info", (3, 34, 1))
    monkeypatch.setattr(sqlite3, "sqlite_version", "3.34.1")
    with pytest.raises(StoreOpenError, match=r"3\.35 .* 3\.34\.1") as refusal:
        open_store(f"sqlite:///{tmp_path}/store")
    assert list(tmp_path.iterdir()) == []

    findings = run_checks(Settings(), select_backend(Settings()), tmp_path)
    finding = next(finding for name, finding in findings if name == "database")
    assert finding == Diagnosis("failed", refusal.value.message, refusal.value.hint)

    monkeypatch.setattr(sqlite3, "sqlite_version_info", (3, 35, 0))
    open_store(f"sqlite:///{tmp_path}/store").close()
