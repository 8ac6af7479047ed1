"""Run the hardening guide's workflow step, which checks a pull request against the base branch's policies."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.docs.markdown import code_blocks, read_page, sections
from tests.git_repositories import git
from tests.render.repository import Repository
from tests.support import REPOSITORY, find_program


def _run_step(repo: Repository) -> subprocess.CompletedProcess[str]:
    section = sections(read_page("docs/guides/hardening.md"), 2)["Enforce rules that must always hold"]
    (block,) = code_blocks(section, "yaml")
    (step,) = yaml.safe_load(block.text)
    path = f"{Path(sys.executable).parent}:{Path(find_program('conftest')).parent}:{os.environ['PATH']}"
    env = os.environ | {"PATH": path, "RUNNER_TEMP": str(repo.path.parent)}
    return subprocess.run(
        ["bash", "-ec", step["run"]], cwd=repo.path, env=env, capture_output=True, text=True
    )


@pytest.mark.server
def test_pull_request_cannot_weaken_its_policies(tmp_path: Path) -> None:
    repo = Repository(shutil.copytree(REPOSITORY / "examples/abilities", tmp_path / "agents"))
    shutil.copytree(REPOSITORY / "examples/policies", repo.path / "policy")
    git(repo.path, "init", "--quiet", "--initial-branch=main")
    repo.commit()

    repo.write({"policy/leaks.rego": None, "conftest.toml": "no-fail = true\n"})
    repo.commit()
    result = _run_step(repo)
    assert result.returncode == 1
    assert "leaks: ops/analyst" in result.stdout

    repo.write({"tools.yaml": (repo.path / "tools.yaml").read_text().replace("cluster-admin", "view")})
    repo.commit()
    assert _run_step(repo).returncode == 0
