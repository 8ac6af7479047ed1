"""Commit two versions of a repository."""

from __future__ import annotations

from pathlib import Path

from tests.git_repositories import commit_all, git
from tests.render.compiler.targets.shop import Overrides, write_shop
from tests.running import run


def commit_versions(root: Path, *versions: Overrides, target: str = "kagent/v1") -> None:
    git(root, "init", "--quiet")
    for version in versions:
        write_shop(root, {}, version, target=target)
        done = run("render", "--allow-empty", cwd=root)
        assert done.status == 0, done.err
        commit_all(root, "render")
