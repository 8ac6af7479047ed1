from __future__ import annotations

from pathlib import Path

import pytest

from tests.acceptance.project import Project, start_proposal
from tests.apply.controller.conftest import cluster, running_cluster

__all__ = ["cluster", "running_cluster"]


@pytest.fixture
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Project:
    """Return the starter's project with the proposal's example in it."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return start_proposal(tmp_path / "project")
