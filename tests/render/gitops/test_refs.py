"""Test that updating the output branch does not undo or disturb anyone else's work."""

from pathlib import Path

import pytest

from kagent_render.gitops.refs import BranchError, ConcurrentUpdateError, LocalBranch, RemoteBranch
from kagent_render.sources.git.command import GitRunner
from tests.git_repositories import commit_all, git


@pytest.mark.parametrize(
    ("file", "content"),
    [
        ("rebase-apply/head-name", "refs/heads/deploy"),
        ("BISECT_START", "deploy"),
        ("worktrees/other/rebase-merge/head-name", "refs/heads/deploy"),
    ],
)
def test_branch_in_a_rebase_or_bisection_counts_as_checked_out(
    tmp_path: Path, file: str, content: str
) -> None:
    git(tmp_path, "init")
    state = tmp_path / ".git" / file
    state.parent.mkdir(parents=True, exist_ok=True)
    state.write_text(f"{content}\n")
    with pytest.raises(BranchError, match="checked out"):
        LocalBranch(GitRunner(tmp_path), "deploy").check_not_checked_out()


@pytest.fixture
def remote(tmp_path: Path) -> RemoteBranch:
    """Return the branch `deploy` of an empty remote, for a new repository in `tmp_path`."""
    git(tmp_path, "init")
    git(tmp_path, "init", "--bare", ".git/remote")
    return RemoteBranch(LocalBranch(GitRunner(tmp_path), "deploy"), str(tmp_path / ".git/remote"))


def test_push_does_not_restore_a_commit_that_was_just_removed(tmp_path: Path, remote: RemoteBranch) -> None:
    kept, removed, new = (commit_all(tmp_path) for _ in range(3))
    remote.push(kept, None)
    with pytest.raises(ConcurrentUpdateError):
        remote.push(new, removed)
    assert remote.tip() == kept


def test_push_publishes_no_tag(tmp_path: Path, remote: RemoteBranch) -> None:
    commit = commit_all(tmp_path)
    git(tmp_path, "tag", "--message", "Private", "private")
    git(tmp_path, "config", "push.followTags", "true")
    remote.push(commit, None)
    assert git(tmp_path, "ls-remote", remote.remote).split() == [commit, "refs/heads/deploy"]
