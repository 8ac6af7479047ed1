"""Run the documented hook configurations with the real pre-commit, prek and lefthook."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.docs.markdown import code_blocks, read_page
from tests.fleets import write_fleet_team
from tests.git_repositories import ENVIRONMENT, commit_all, git
from tests.running import run
from tests.support import find_program

pytestmark = pytest.mark.server

_REFERENCE = "docs/reference/ci.md"
_RISK_COMMAND = "kagent-render diff --staged --fail-on risk"
_COMMIT = ("git", "commit", "--message", "change")


def _find_snippet(page: str, text: str) -> str:
    return next(block.text for block in code_blocks(read_page(page), "yaml") if text in block.text)


def _call(top: Path, *command: str) -> subprocess.CompletedProcess[str]:
    environment = {
        **os.environ,
        **ENVIRONMENT,
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        "XDG_CACHE_HOME": str(top / ".git/cache"),
    }
    return subprocess.run(command, cwd=top, env=environment, capture_output=True, text=True)


def _stage_edit(top: Path, old: str, new: str) -> None:
    manifest = top / "ai/shop/agents.yaml"
    manifest.write_text(manifest.read_text().replace(old, new))
    git(top, "add", "--all")


def _install_and_commit(top: Path, runner: str) -> None:
    """Install the hooks, and commit a harmless edit by following the render hook's hint."""
    write_fleet_team(top / "ai", "shop", ["clerk"])
    assert run("render", cwd=top).status == 0
    commit_all(top)
    _call(top, find_program(runner), "install").check_returncode()
    _stage_edit(top, "Help.", "Be brief.")
    stale = _call(top, *_COMMIT)
    assert stale.returncode != 0
    assert "`git add ai/rendered`" in stale.stderr
    git(top, "add", "ai/rendered")
    _call(top, *_COMMIT).check_returncode()


@pytest.mark.parametrize("runner", ["prek", "lefthook"])
def test_hooks_work_in_a_subdirectory(tmp_path: Path, runner: str) -> None:
    (tmp_path / "ai").mkdir()
    if runner == "prek":
        (tmp_path / ".pre-commit-config.yaml").write_text("repos: []\n")
        config = yaml.safe_load(_find_snippet("docs/tutorial.md", "repo: local"))
        hooks = config["repos"][0]["hooks"]
        hooks.append(hooks[0] | {"id": "risk", "name": "risk", "entry": _RISK_COMMAND})
        (tmp_path / "ai/.pre-commit-config.yaml").write_text(yaml.safe_dump(config))
    else:
        config = yaml.safe_load(_find_snippet(_REFERENCE, "commands:"))
        config["pre-commit"]["commands"]["risk"] = {"run": _RISK_COMMAND}
        for command in config["pre-commit"]["commands"].values():
            command["root"] = "ai/"
        (tmp_path / "lefthook.yml").write_text(yaml.safe_dump(config))
    _install_and_commit(tmp_path, runner)

    _stage_edit(tmp_path, "model: small", "model: small\n  openAI: {baseUrl: 'https://proxy.example.net'}")
    assert run("render", cwd=tmp_path).status == 0
    git(tmp_path, "add", "--all")
    risky = _call(tmp_path, *_COMMIT)
    assert risky.returncode != 0
    assert "goes to proxy.example.net" in risky.stderr
