"""Run the guide's workflow that renders a pull request, a revert or a merge, with the real `act`.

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

from tests.action.github import GitHub, Json
from tests.docs.markdown import read_page
from tests.git_repositories import commit_all, git
from tests.publishing import AGENT, Shop, skill_text
from tests.running import run
from tests.support import find_program

pytestmark = pytest.mark.server

WORKFLOW_PATH = ".github/workflows/render.yaml"
WORKFLOW = read_page(f"examples/ci/{WORKFLOW_PATH}")


def run_workflow(
    root: Path, trigger: str, event: Json, commit: str, attempt: int = 1
) -> subprocess.CompletedProcess[str]:
    """Handle an event in a checkout of `commit`. The repository at `root` stands for the one on GitHub."""
    directory = root.parent
    (directory / "event.json").write_text(json.dumps(event))
    command = [find_program("act"), trigger, "--eventpath", str(directory / "event.json")]
    command += ["--platform=ubuntu-24.04=-self-hosted", "--no-cache-server", "--no-skip-checkout"]
    command += [
        "--secret=RENDER_TOKEN=token",
        "--secret=GITHUB_TOKEN=token",
        "--env=GITHUB_REPOSITORY=shop/agents",
        "--env=GITHUB_RUN_ID=7",
        f"--env=GITHUB_RUN_ATTEMPT={attempt}",
    ]
    scripts = {"clone": f"git clone '{root}' . && git checkout {commit}", "python": "true"}
    steps = yaml.safe_load(WORKFLOW)["jobs"]["render"]["steps"]
    for step, (name, script) in zip(steps, scripts.items(), strict=False):
        (directory / name).mkdir(exist_ok=True)
        runs = {"using": "composite", "steps": [{"shell": "bash", "run": script}]}
        (directory / name / "action.yml").write_text(json.dumps({"name": name, "runs": runs}))
        command.append(f"--local-repository={step['uses']}={directory / name}")
    # The job gets an environment whose pip installs nothing, and so it runs this checkout's programs.
    create_environment = '#!/bin/sh\nmkdir -p "$5/bin" && ln -sf /bin/true "$5/bin/pip"\n'
    (directory / "python/python3").write_text(create_environment)
    (directory / "python/python3").chmod(0o755)
    path = os.pathsep.join([str(directory / "python"), str(Path(sys.executable).parent), os.environ["PATH"]])
    environment = {**os.environ, "PATH": path, "HOME": str(directory), "ACT_DISABLE_VERSION_CHECK": "1"}
    return subprocess.run(command, cwd=root, env=environment, input="", capture_output=True, text=True)


def open_pull_request(shop: Shop, head_repository: str) -> None:
    commit = git(shop.root, "rev-parse", "bump")
    head = {"ref": "bump", "sha": commit, "repo": {"full_name": head_repository}}
    event = {"pull_request": {"head": head, "base": {"ref": "main"}}}
    result = run_workflow(shop.root, "pull_request", event, commit)
    assert result.returncode == 0, result.stdout + result.stderr


def test_output_is_pushed_once_and_never_for_a_fork(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    shop = Shop.create(tmp_path, monkeypatch)
    shop.use(shop.publish({"returns/SKILL.md": skill_text("returns")}))
    (shop.root / WORKFLOW_PATH).parent.mkdir(parents=True)
    (shop.root / WORKFLOW_PATH).write_text(WORKFLOW)
    shop.render()
    commit_all(shop.root)
    git(shop.root, "switch", "--quiet", "--create", "bump")
    shop.use(shop.publish({"returns/SKILL.md": skill_text("returns", "Refund everything.\n")}))
    edited = commit_all(shop.root)
    git(shop.root, "switch", "--quiet", "main")

    open_pull_request(shop, "stranger/agents")
    assert git(shop.root, "rev-parse", "bump") == edited
    for _ in range(2):
        open_pull_request(shop, "shop/agents")
        assert git(shop.root, "rev-parse", "bump~") == edited
    assert "Refund everything." in git(shop.root, "show", f"bump:{AGENT}/skills/returns.yaml")
    git(shop.root, "switch", "--quiet", "bump")
    assert shop.reasons("check", "--frozen") == []


@pytest.fixture
def bad_merge(github: GitHub) -> str:
    """Merge a bad prompt, and then another edit of the same agent. Return the first merge commit."""
    (github.path / WORKFLOW_PATH).parent.mkdir(parents=True)
    (github.path / WORKFLOW_PATH).write_text(WORKFLOW)
    commit_all(github.path)
    github.make_event("opened")
    github.merge()
    for old, new in ("Find out why Pods fail.", "Guess."), ("model: small", "model: large"):
        github.open()
        github.change(old, new)
        github.make_event("opened")
        github.merge("--no-ff")
    return git(github.path, "rev-parse", "main~")


def dispatch(github: GitHub, attempt: int = 1, **inputs: str) -> subprocess.CompletedProcess[str]:
    return run_workflow(github.path, "workflow_dispatch", {"inputs": inputs}, "main", attempt)


def merge_and_read_manifest(github: GitHub, branch: str) -> str:
    git(github.path, "merge", "--quiet", "--ff-only", branch)
    assert run("check", "--frozen", cwd=github.path).status == 0
    return (github.path / "agents.yaml").read_text()


@pytest.mark.parametrize("parent", ["", "^2"], ids=["merge commit", "ordinary commit"])
def test_each_revert_after_a_later_merge_pushes_a_branch_and_prints_its_link(
    github: GitHub, bad_merge: str, parent: str
) -> None:
    commit = git(github.path, "rev-parse", bad_merge + parent)
    git(github.path, "tag", "origin/main", f"{bad_merge}~")
    for attempt, pasted in (1, commit), (2, f"{commit} "):
        result = dispatch(github, attempt, revert=pasted)
        assert result.returncode == 0, result.stdout
        assert "Merge conflict in rendered/" in result.stdout
        # act marks a step's log with a bar, and quotes its summary.
        link = f"Open the pull request: https://github.com/shop/agents/pull/new/revert-7-{attempt}"
        assert f"| {link}" in result.stdout
        assert f"Summary - {link}" in result.stdout
        assert git(github.path, "rev-parse", f"revert-7-{attempt}~") == git(github.path, "rev-parse", "main")
    manifest = merge_and_read_manifest(github, "revert-7-2")
    assert "Find out why Pods fail." in manifest
    assert "model: large" in manifest
    assert "::error::Nothing to revert" in dispatch(github, 3, revert=commit).stdout


def test_planted_branch_is_never_offered_as_the_revert(github: GitHub, bad_merge: str) -> None:
    git(github.path, "switch", "--quiet", "--create", "revert-7-1")
    github.change("Guess.", "Lie.")
    git(github.path, "switch", "--quiet", "main")
    branches = git(github.path, "for-each-ref")
    result = dispatch(github, revert=bad_merge)
    assert result.returncode != 0
    assert "[rejected]" in result.stdout
    assert "/pull/new/revert" not in result.stdout
    assert git(github.path, "for-each-ref") == branches
    assert dispatch(github, 2, revert=bad_merge).returncode == 0
    assert "Find out why Pods fail." in merge_and_read_manifest(github, "revert-7-2")


def test_main_is_merged_into_a_conflicting_branch(github: GitHub, bad_merge: str) -> None:
    git(github.path, "switch", "--quiet", "--create", "behind", bad_merge)
    github.change("Guess.", "Think.")
    git(github.path, "switch", "--quiet", "main")
    for name in "origin/main", "origin/behind":
        git(github.path, "tag", name, f"{bad_merge}~")
    result = dispatch(github, branch="behind")
    assert "Merge conflict in rendered/" in result.stdout
    assert result.returncode == 0, result.stdout
    manifest = merge_and_read_manifest(github, "behind")
    assert "Think." in manifest
    assert "model: large" in manifest


def test_bad_request_pushes_nothing(
    github: GitHub, bad_merge: str, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    # When a step fails, act stops reading its terminal, and may miss the last line. A file gets all of them.
    log = tmp_path_factory.mktemp("steps") / "log"
    log.with_name("startup").write_text(f"exec >>'{log}'\n")
    monkeypatch.setenv("BASH_ENV", str(log.with_name("startup")))
    github.change("Guess.", "Think.")
    branches = git(github.path, "for-each-ref")
    for inputs, error in (
        ({"revert": bad_merge}, "The sources conflict"),
        ({"revert": "0123abc"}, "0123abc is not a commit of main"),
        ({"branch": "missing"}, "There is no branch missing"),
        ({"branch": "main"}, "Enter either"),
        ({"revert": bad_merge, "branch": "topic"}, "Enter either"),
    ):
        log.write_text("")
        assert dispatch(github, attempt=1, **inputs).returncode != 0
        assert f"::error::{error}" in log.read_text()
    assert git(github.path, "for-each-ref") == branches
