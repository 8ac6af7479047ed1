from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.action.job import Job, open_job
from tests.cli.team import edit, write_team
from tests.running import run
from tests.sources.git_repositories import git


@pytest.fixture(scope="session")
def pull_request(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Create a repository in which GitHub's test merge of `topic` into `main` is checked out."""
    directory = write_team(tmp_path_factory.mktemp("pull") / "repository")
    assert run("render", cwd=directory).status == 0
    git(directory, "init", "--quiet", "--initial-branch=start", ".")
    commit(directory, "start")
    git(directory, "checkout", "--quiet", "-b", "main", "start")
    commit(directory, "main")
    git(directory, "checkout", "--quiet", "-b", "topic", "start")
    edit(directory / "critic.yaml", "You are the critic.", "You are `$(id)`.")
    assert run("render", cwd=directory).status == 0
    commit(directory, "topic")
    merge(directory)
    return directory


def merge(directory: Path) -> None:
    """Check out a detached merge commit, as actions/checkout does for a pull request."""
    git(directory, "checkout", "--quiet", "--detach", "main")
    git(directory, "merge", "--quiet", "--no-edit", "topic")


def widen(job: Job) -> None:
    """Add a commit to the pull request that gives an agent another tool."""
    directory = job.checkout
    git(directory, "checkout", "--quiet", "topic")
    edit(directory / "lead.yaml", "[find, open]", "[find, open, write]")
    assert run("render", cwd=directory).status == 0
    commit(directory, "wider")
    merge(directory)
    job.inputs["HEAD_COMMIT"] = git(directory, "rev-parse", "topic")


def commit(directory: Path, name: str) -> None:
    (directory / f"{name}.txt").write_text("unrelated\n")
    git(directory, "add", "--all", ".")
    git(directory, "commit", "--quiet", "--message", name)


@pytest.fixture
def job(pull_request: Path, tmp_path: Path, forked_render: Path) -> Job:
    """Create a job with a private copy of the checkout."""
    checkout = shutil.copytree(pull_request, tmp_path / "checkout")
    return open_job(tmp_path / "job", checkout, forked_render)
