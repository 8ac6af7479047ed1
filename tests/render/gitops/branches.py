"""Helpers for testing the `commit` command."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.git_repositories import ENVIRONMENT, git
from tests.render.team import PAIR_DIRECTORY, edit
from tests.running import Run, run

BRANCH = "deploy"
LOCK = f"{PAIR_DIRECTORY}/revision.lock.yaml"


def isolate_git(patch: pytest.MonkeyPatch) -> None:
    """Set a fixed Git identity and date, and ignore the user's Git configuration."""
    for name, value in ENVIRONMENT.items():
        patch.setenv(name, value)


def commit(directory: Path, *args: str, branch: str = BRANCH) -> Run:
    """Run `commit` with JSON output. It runs offline unless it pushes."""
    offline = () if any(argument.startswith("--push") for argument in args) else ("--offline",)
    return run("commit", "--branch", branch, "-o", "json", *offline, *args, cwd=directory)


def commit_ok(directory: Path, *args: str, branch: str = BRANCH) -> Any:
    """Run `commit`, assert that it succeeds, and return its JSON output."""
    result = commit(directory, *args, branch=branch)
    assert result.status == 0, result.err + result.out
    return result.json


def list_files(directory: Path, revision: str = BRANCH) -> list[str]:
    """List all files in a revision."""
    return git(directory, "ls-tree", "-r", "--name-only", "-z", revision).rstrip("\0").split("\0")


def read_file(directory: Path, path: str, revision: str = BRANCH) -> str:
    """Read a file from a revision."""
    return git(directory, "show", f"{revision}:{path}")


def edit_and_commit(directory: Path, old: str, new: str, path: str = "lead.yaml") -> str:
    """Edit and commit a source file, and return the commit ID."""
    edit(directory / path, old, new)
    git(directory, "commit", "--quiet", "--all", "--message", f"{old} to {new}")
    return git(directory, "rev-parse", "HEAD")


def add_files(directory: Path, files: dict[str, bytes], branch: str = BRANCH) -> str:
    """Commit unrelated files to the branch without touching the main working tree."""
    directory = directory.resolve()
    other = directory.parent / f"{directory.name}-other"
    git(directory, "worktree", "add", "--quiet", str(other), branch)
    for path, data in files.items():
        (other / path).parent.mkdir(parents=True, exist_ok=True)
        (other / path).write_bytes(data)
    git(other, "add", "--all", "--force", ".")
    git(other, "commit", "--quiet", "--message", "unrelated files")
    commit_id = git(other, "rev-parse", "HEAD")
    git(directory, "worktree", "remove", "--force", str(other))
    return commit_id
