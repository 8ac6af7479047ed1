"""Repositories whose output is on a branch of its own, for tests of `commit`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.cli.team import PAIR_DIRECTORY, edit
from tests.running import Run, run
from tests.source.git_repositories import ENVIRONMENT, git

BRANCH = "deploy"
RECORD = ".kagent/rendered-from/team/runtime/lead.yaml"
LOCK = f"{PAIR_DIRECTORY}/revision.lock.yaml"


def own_identity(patch: pytest.MonkeyPatch) -> None:
    """Git's environment of the tests: an identity, a time, and no configuration of the machine."""
    for name, value in ENVIRONMENT.items():
        patch.setenv(name, value)


def commit(directory: Path, *args: str, branch: str = BRANCH) -> Run:
    """Commit without a network where nothing is pushed, with JSON output."""
    offline = () if any(argument.startswith("--push") for argument in args) else ("--offline",)
    return run("commit", "--branch", branch, "-o", "json", *offline, *args, cwd=directory)


def done(directory: Path, *args: str, branch: str = BRANCH) -> Any:
    """What a commit that has to succeed printed."""
    found = commit(directory, *args, branch=branch)
    assert found.status == 0, found.err + found.out
    return found.json


def listed(directory: Path, revision: str = BRANCH) -> list[str]:
    """Every path of a revision."""
    return git(directory, "ls-tree", "-r", "--name-only", "-z", revision).rstrip("\0").split("\0")


def content(directory: Path, path: str, revision: str = BRANCH) -> str:
    """A file of a revision."""
    return git(directory, "show", f"{revision}:{path}")


def edit_and_commit(directory: Path, old: str, new: str, path: str = "lead.yaml") -> str:
    """Replace a text in a source, commit it, and give the commit's id."""
    edit(directory / path, old, new)
    git(directory, "commit", "--quiet", "--all", "--message", f"{old} to {new}")
    return git(directory, "rev-parse", "HEAD")


def put(directory: Path, files: dict[str, bytes], branch: str = BRANCH) -> str:
    """Commit files of other people to the branch, past the work tree."""
    directory = directory.resolve()
    other = directory.parent / f"{directory.name}-other"
    git(directory, "worktree", "add", "--quiet", str(other), branch)
    for path, data in files.items():
        (other / path).parent.mkdir(parents=True, exist_ok=True)
        (other / path).write_bytes(data)
    git(other, "add", "--all", "--force", ".")
    git(other, "commit", "--quiet", "--message", "other people's")
    found = git(other, "rev-parse", "HEAD")
    git(directory, "worktree", "remove", "--force", str(other))
    return found
