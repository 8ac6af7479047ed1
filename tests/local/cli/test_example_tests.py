"""Run the tests that `examples/oncall` ships, with a scripted model."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from kagent_local.conformance.model import Call, ModelRequest, Reply, scripted_model
from tests.apply.cli.calling import call
from tests.git_repositories import git
from tests.render.team import edit
from tests.support import REPOSITORY

pytestmark = pytest.mark.process


def respond(request: ModelRequest) -> Reply:
    if request.results:
        return "Done."
    return Call("pods_delete", {"name": "web"}) if "Delete" in request.prompt else Call("events_list")


def run_pytest(*arguments: str) -> str:
    command = [sys.executable, "-m", "pytest", *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=600).stdout


def test_example_passes_until_its_approval_is_removed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    project = shutil.copytree(REPOSITORY / "examples/oncall", tmp_path / "oncall")
    git(project, "init", "-q")
    monkeypatch.chdir(project)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    with scripted_model(respond) as model:
        assert call("defaults", "--base-url", model.url).status == 0
        output = run_pytest()
        assert "2 passed" in output, output
        edit(project / "agents/assistant.yaml", "requireApproval: true", "requireApproval: false")
        output = run_pytest("-k", "waits_for_approval")
    assert "1 failed" in output
    assert "('pods_delete', 'completed')" in output
