"""Test that the output depends only on the sources, and that `render` resolves Git conflicts in it."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.git_repositories import ENVIRONMENT, git
from tests.render.team import LOCK, edit
from tests.running import run, tree


def render_and_commit(root: Path) -> None:
    assert run("render", "--offline", cwd=root).status == 0
    git(root, "add", "--all", ".")
    git(root, "commit", "--quiet", "--message", "change")


def render_from_scratch(root: Path) -> dict[str, bytes]:
    """Render a copy of the sources that has no Git repository, earlier output or cache."""
    copy = shutil.copytree(root, root.with_name("copy"), ignore=shutil.ignore_patterns(".git", "rendered"))
    assert run("render", "--offline", "--no-cache", cwd=copy).status == 0
    return tree(copy / "rendered")


def test_output_is_the_same_with_and_without_history(committed: Path) -> None:
    for old, new in (("You lead.", "You decide."), ("You decide.", "You rule.")):
        edit(committed / "lead.yaml", old, new)
        render_and_commit(committed)
    assert tree(committed / "rendered") == render_from_scratch(committed)


@pytest.mark.parametrize("operation", ["merge", "rebase"])
def test_render_resolves_conflicts(committed: Path, operation: str) -> None:
    git(committed, "branch", "topic")
    edit(committed / "lead.yaml", "You lead.", "You decide.")
    render_and_commit(committed)
    git(committed, "switch", "--quiet", "topic")
    edit(committed / "helper.yaml", "You are the helper.", "You help.")
    render_and_commit(committed)
    stopped = subprocess.run(["git", operation, "main"], cwd=committed, env=ENVIRONMENT, capture_output=True)
    assert stopped.returncode == 1
    assert "<<<<<<<" in (committed / LOCK).read_text()
    assert "LockConflict" in {error["reason"] for error in run("check", "-o", "json", cwd=committed).errors}

    assert run("render", "--offline", cwd=committed).status == 0
    git(committed, "add", "rendered")
    git(committed, "-c", "core.editor=true", operation, "--continue")

    assert git(committed, "status", "--porcelain") == ""
    assert tree(committed / "rendered") == render_from_scratch(committed)


def test_render_replaces_conflict_markers_in_every_file(team: Path) -> None:
    before = tree(team / "rendered")
    for path, content in before.items():
        (team / "rendered" / path).write_bytes(b"<<<<<<< ours\n%b=======\n>>>>>>> theirs\n" % content)
    assert run("render", "--offline", cwd=team).status == 0
    assert tree(team / "rendered") == before
