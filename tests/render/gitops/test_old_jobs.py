"""`commit` never replaces a project's output with that of an older commit."""

from __future__ import annotations

from pathlib import Path

import pytest

from kagent_render.common.fs.paths import CONFIG_FILE
from tests.git_repositories import commit_all, git
from tests.render.gitops.branches import (
    BRANCH,
    LOCK,
    add_files,
    commit,
    commit_ok,
    edit_and_commit,
    isolate_git,
    read_file,
)
from tests.render.team import edit, write_team
from tests.running import run

pytestmark = pytest.mark.process

CLONES = {"full": (), "shallow": ("--depth=1",)}


@pytest.fixture
def author(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a repository with the projects `staging` and `production`, and an empty `origin`."""
    isolate_git(monkeypatch)
    root = tmp_path / "author"
    root.mkdir()
    git(root, "init", "--quiet", "--initial-branch=main")
    git(tmp_path, "init", "--quiet", "--bare", "--initial-branch=main", "origin.git")
    git(root, "remote", "add", "origin", (tmp_path / "origin.git").as_uri())
    for name in ("staging", "production"):
        write_team(root / name)
    commit_all(root)
    git(root, "push", "--quiet", "origin", "main")
    return root


def merge(author: Path, old: str, new: str) -> None:
    """Edit the lead's prompt in both projects, and push that commit."""
    edit(author / "staging/lead.yaml", old, new)
    edit_and_commit(author, old, new, "production/lead.yaml")
    git(author, "push", "--quiet", "origin", "main")


def start_job(author: Path, clone: str) -> Path:
    git(author.parent, "clone", "--quiet", *CLONES[clone], (author.parent / "origin.git").as_uri(), "job")
    return author.parent / "job"


def assert_refused(directory: Path, *arguments: str) -> None:
    result = commit(directory, *arguments)
    assert (result.status, "git revert" in result.err) == (2, True), result.err


def test_older_commit_is_refused_but_a_revert_rolls_back(author: Path) -> None:
    merge(author, "You lead.", "You lead them.")
    commit_ok(author)
    tip = add_files(author, {"staging/rendered/.gitkeep": b"", "README.md": b"Generated."})
    assert_refused(author, "--rev", "HEAD~")
    assert_refused(author, "staging", "--rev", "HEAD~")
    assert git(author, "rev-parse", BRANCH) == tip
    git(author, "revert", "--no-edit", "HEAD")
    commit_ok(author)
    assert "You lead them." not in read_file(author, f"staging/{LOCK}")


def test_older_configuration_is_refused(author: Path) -> None:
    commit_ok(author)
    edit_and_commit(author, "spec:", "# A remark.\nspec:", f"staging/{CONFIG_FILE}")
    commit_ok(author)
    assert_refused(author, "--rev", "HEAD~")


@pytest.mark.parametrize("clone", CLONES)
def test_job_fetches_the_newer_commit_that_its_clone_lacks(author: Path, clone: str) -> None:
    job = start_job(author, clone)
    merge(author, "You lead.", "You lead them.")
    merge(author, "You lead them.", "You lead us.")
    tip = commit_ok(author, "--push")["new"]
    assert_refused(job, "--push")
    assert git(author.parent / "origin.git", "rev-parse", BRANCH) == tip


def test_shallow_job_that_has_both_commits_fetches_what_connects_them(author: Path) -> None:
    job = start_job(author, "shallow")
    merge(author, "You lead.", "You lead them.")
    merge(author, "You lead them.", "You lead us.")
    commit_ok(author, "--push")
    git(job, "fetch", "--quiet", "--depth=1", "origin", "main", f"{BRANCH}:{BRANCH}")
    result = run("commit", "--branch", BRANCH, cwd=job)  # A later step would push.
    assert (result.status, "git revert" in result.err) == (2, True)


@pytest.mark.parametrize("clone", CLONES)
def test_production_may_lag_behind_staging(author: Path, clone: str) -> None:
    commit_ok(author, "--push")
    merge(author, "You lead.", "You lead them.")
    job = start_job(author, clone)
    merge(author, "You lead them.", "You lead us.")
    commit_ok(author, "staging", "--push")
    assert commit_ok(job, "production", "--push")["pushed"] == "origin"
    # The branch's tip now names this job's own commit, but staging is still ahead of it.
    assert_refused(job, "--push")
    assert "You lead us." in read_file(author.parent / "origin.git", f"staging/{LOCK}")


@pytest.mark.parametrize("clone", CLONES)
def test_commit_after_a_forced_push_is_published(author: Path, clone: str) -> None:
    merge(author, "You lead.", "You lead them.")
    commit_ok(author, "--push")
    git(author, "reset", "--quiet", "--hard", "HEAD~")
    git(author, "commit", "--quiet", "--allow-empty", "--message", "Roll back")
    git(author, "push", "--quiet", "--force", "origin", "main")
    assert commit_ok(start_job(author, clone), "--push")["pushed"] == "origin"
