"""Run the guide's workflow that commits the output of a pull request, under the real `act`.

actions/checkout is replaced by a clone of a local repository. setup-python and our installation do nothing.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from tests.docs.markdown import code_blocks, read_page
from tests.git_repositories import commit_all, git
from tests.publishing import AGENT, Shop, skill_text
from tests.support import find_program

pytestmark = pytest.mark.server

(WORKFLOW,) = (
    block for block in code_blocks(read_page("docs/guides/upgrading.md")) if ".github/" in block.path
)


def run_workflow(shop: Shop, head_repository: str) -> None:
    directory = shop.root.parent
    head = {"ref": "bump", "sha": git(shop.root, "rev-parse", "bump"), "repo": {"full_name": head_repository}}
    (directory / "event.json").write_text(
        json.dumps({"pull_request": {"head": head, "base": {"ref": "main"}}})
    )
    command = [find_program("act"), "pull_request", "--eventpath", str(directory / "event.json")]
    command += ["--platform=ubuntu-24.04=-self-hosted", "--no-cache-server", "--no-skip-checkout"]
    command += [
        "--secret=RENDER_TOKEN=token",
        "--secret=GITHUB_TOKEN=token",
        "--env=GITHUB_REPOSITORY=shop/agents",
    ]
    scripts = {"clone": f"git clone '{shop.root}' . && git checkout {head['sha']}", "python": "true"}
    steps = yaml.safe_load(WORKFLOW.text)["jobs"]["render"]["steps"]
    for step, (name, script) in zip(steps, scripts.items(), strict=False):
        (directory / name).mkdir(exist_ok=True)
        runs = {"using": "composite", "steps": [{"shell": "bash", "run": script}]}
        (directory / name / "action.yml").write_text(json.dumps({"name": name, "runs": runs}))
        command.append(f"--local-repository={step['uses']}={directory / name}")
    (directory / "python/pip").write_text("#!/bin/sh\n")
    (directory / "python/pip").chmod(0o755)
    path = os.pathsep.join([str(directory / "python"), str(Path(sys.executable).parent), os.environ["PATH"]])
    environment = {**os.environ, "PATH": path, "HOME": str(directory), "ACT_DISABLE_VERSION_CHECK": "1"}
    result = subprocess.run(command, cwd=shop.root, env=environment, input="", capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr


def test_output_is_pushed_once_and_never_for_a_fork(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    shop = Shop.create(tmp_path, monkeypatch)
    shop.use(shop.publish({"returns/SKILL.md": skill_text("returns")}))
    (shop.root / WORKFLOW.path).parent.mkdir(parents=True)
    (shop.root / WORKFLOW.path).write_text(WORKFLOW.text)
    shop.render()
    commit_all(shop.root)
    git(shop.root, "switch", "--quiet", "--create", "bump")
    shop.use(shop.publish({"returns/SKILL.md": skill_text("returns", "Refund everything.\n")}))
    edited = commit_all(shop.root)
    git(shop.root, "switch", "--quiet", "main")

    run_workflow(shop, "stranger/agents")
    assert git(shop.root, "rev-parse", "bump") == edited
    for _ in range(2):
        run_workflow(shop, "shop/agents")
        assert git(shop.root, "rev-parse", "bump~") == edited
    assert "Refund everything." in git(shop.root, "show", f"bump:{AGENT}/skills/returns.yaml")
    git(shop.root, "switch", "--quiet", "bump")
    assert shop.reasons("check", "--frozen") == []
