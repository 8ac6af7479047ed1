"""The examples in the branches guide."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_render.gitops.branch import SOURCE_TRAILER
from tests.docs.console import console_commands, matches_output, run_command
from tests.docs.markdown import code_blocks, read_page
from tests.git_repositories import ENVIRONMENT, git, stage_files
from tests.render.gitops.branches import isolate_git
from tests.running import run
from tests.support import REPOSITORY

_PAGE = read_page("docs/guides/branches.md")


def test_commit_example(tmp_path: Path) -> None:
    with pytest.MonkeyPatch.context() as patch:
        isolate_git(patch)
        for command, output in console_commands(_PAGE, "branches"):
            status, real = run_command(command, tmp_path)
            assert status == 0, real
            assert matches_output(output, real), real


def test_deploy_job_has_valid_flags(tmp_path: Path) -> None:
    job: Any = next(
        yaml.safe_load(block.text)
        for block in code_blocks(_PAGE, "yaml")
        if block.path.endswith("deploy.yaml")
    )
    lines = job["jobs"]["commit"]["steps"][-1]["run"].splitlines()
    (command,) = [line.split() for line in lines if line.startswith("kagent-render")]
    done = run(*command[1:], "--help", cwd=tmp_path)
    assert done.status == 0
    assert {argument for argument in command if argument.startswith("--")} <= set(done.out.split())


def test_names_source_trailer() -> None:
    assert f"`{SOURCE_TRAILER}`" in _PAGE


@pytest.fixture
def environment(forked_render: Path) -> dict[str, str]:
    return {**ENVIRONMENT, "PATH": f"{forked_render.parent}:{ENVIRONMENT['PATH']}"}


@pytest.mark.process
def test_merge_example(tmp_path: Path, environment: dict[str, str]) -> None:
    def shell(command: str) -> str:
        done = subprocess.run(
            ["sh", "-c", command], cwd=tmp_path, env=environment, capture_output=True, text=True
        )
        return done.stdout + done.stderr

    shell(
        "kagent-render init . && kagent-render render && git init -q -b main && git add . && git commit -qm 1"
    )
    for branch, edit in (("topic", "s/gpt-6.1-terra/gpt-6.2-sol/"), ("main", "s/Say so/Say it/")):
        shell(f"git checkout -q -B {branch} && perl -pi -e '{edit}' agents/assistant.yaml")
        shell(f"kagent-render render && git add . && git commit -qm {branch}")
        if branch == "topic":
            shell("git checkout -q main 2>/dev/null || true; git reset -q --hard HEAD")
    for command, output in console_commands(_PAGE, "merging"):
        real = shell(command)
        assert matches_output(output, real), real


@pytest.fixture
def oncall(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Commit a rendered project that has a remote skill, with an empty cache and a bare remote."""
    isolate_git(monkeypatch)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    project = shutil.copytree(REPOSITORY / "examples/oncall", tmp_path / "project")
    stage_files(project, {})
    git(project, "commit", "--quiet", "--message", "agents")
    git(tmp_path, "clone", "--quiet", "--bare", "project", "remote")
    git(project, "remote", "add", "origin", str(tmp_path / "remote"))
    return project


def test_team_recipe(oncall: Path) -> None:
    first = git(oncall, "rev-parse", "HEAD:rendered")
    for command, output in console_commands(_PAGE, "team"):
        status, real = run_command(command, oncall)
        assert status == 0, real
        assert matches_output(output, real), real
    remote = oncall.with_name("remote")
    moved, edited, reverted = (git(remote, "rev-parse", f"deploy~{age}:rendered") for age in (2, 1, 0))
    assert first == moved == reverted != edited


def test_branch_takes_over_output_that_was_already_removed(oncall: Path) -> None:
    git(oncall, "rm", "-r", "--quiet", "rendered")
    git(oncall, "commit", "--quiet", "--message", "remove the output")
    assert run("commit", "--branch", "deploy", "--offline", cwd=oncall).status == 0
    assert git(oncall, "rev-parse", "deploy:rendered") == git(oncall, "rev-parse", "HEAD~:rendered")
