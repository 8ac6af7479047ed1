"""Follow the guides to the review. The workflow is checked in `test_ci.py`."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.docs.console import console_commands, matches_output, run_command
from tests.docs.markdown import code_blocks, read_page
from tests.git_repositories import git
from tests.review.inventory.repository import Repository
from tests.support import REPOSITORY, find_program

_PAGE = read_page("docs/guides/hardening.md")


@pytest.fixture
def repo(tmp_path: Path) -> Repository:
    repo = Repository(shutil.copytree(REPOSITORY / "examples/abilities", tmp_path / "agents"))
    shutil.copytree(REPOSITORY / "examples/policies", repo.path / "policy")
    git(repo.path, "init", "--quiet", "--initial-branch=main")
    repo.commit()
    return repo


def _run_script(script: str, repo: Repository) -> subprocess.CompletedProcess[str]:
    path = f"{Path(sys.executable).parent}:{Path(find_program('conftest')).parent}:{os.environ['PATH']}"
    env = os.environ | {"PATH": path, "RUNNER_TEMP": str(repo.path.parent)}
    return subprocess.run(["bash", "-ec", script], cwd=repo.path, env=env, capture_output=True, text=True)


def test_new_tool_fails_the_gate(repo: Repository, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "100")
    statuses = []
    for command, expected in console_commands(_PAGE, "abilities"):
        status, output = run_command(command, repo.path)
        assert matches_output(expected, output), f"{command}\n{output}"
        statuses.append(status)
    assert statuses == [0, 0, 0, 1]


@pytest.mark.server
def test_policies_find_the_leak(repo: Repository) -> None:
    ((command, expected),) = console_commands(_PAGE, "policies")
    result = _run_script(command, repo)
    assert result.returncode == 1
    assert matches_output(expected, result.stdout), result.stdout


@pytest.mark.server
def test_pull_request_cannot_weaken_its_policies(repo: Repository) -> None:
    ((step,),) = (
        yaml.safe_load(block.text) for block in code_blocks(_PAGE, "yaml") if block.path == "policies"
    )
    repo.write({"policy/leaks.rego": None, "conftest.toml": "no-fail = true\n"})
    repo.commit()
    result = _run_script(step["run"], repo)
    assert result.returncode == 1
    assert "leaks: ops/analyst" in result.stdout

    repo.write({"tools.yaml": (repo.path / "tools.yaml").read_text().replace("cluster-admin", "view")})
    repo.commit()
    assert _run_script(step["run"], repo).returncode == 0


def test_hardening_guide(repo: Repository) -> None:
    for command, expected in console_commands(_PAGE, "harden"):
        status, output = run_command(command, repo.path)
        assert (status, matches_output(expected, output)) == (0, True), output
