"""Test `commit --push` over real Git transports."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from kagent_render.gitops.refs import RemoteBranch
from tests.git_repositories import ENVIRONMENT, git
from tests.render.artifacts.git.backend import git_backend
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
from tests.render.team import write_team
from tests.running import run
from tests.servers import Request, serving

pytestmark = pytest.mark.process


@pytest.fixture(scope="module", autouse=True)
def identity() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        isolate_git(patch)
        yield


@pytest.fixture
def remote(tmp_path: Path) -> Path:
    """Create a bare repository with the sources on `main`."""
    directory = write_team(tmp_path / "start")
    git(directory, "init", "--quiet", "--initial-branch=main", ".")
    git(directory, "add", ".")
    git(directory, "commit", "--quiet", "--message", "start")
    git(tmp_path, "clone", "--quiet", "--bare", str(directory), "remote.git")
    return tmp_path / "remote.git"


def clone(remote: Path, name: str, *options: str) -> Path:
    git(remote.parent, "clone", "--quiet", *options, remote.as_uri(), name)
    return remote.parent / name


def branch_tip(directory: Path, branch: str = BRANCH) -> str | None:
    """Return the commit ID of a branch, or None if it does not exist."""
    return git(directory, "for-each-ref", "--format=%(objectname)", f"refs/heads/{branch}") or None


def test_push_creates_remote_and_local_branch(remote: Path) -> None:
    local = clone(remote, "here")
    result = commit_ok(local, "--push")
    assert result["new"] == branch_tip(remote) == branch_tip(local)
    assert (result["old"], result["pushed"]) == (None, "origin")
    again = commit_ok(local, "--push")
    assert (again["new"], again["pushed"], again["changed"]) == (result["new"], None, [])


def test_commit_builds_on_newer_remote_tip(remote: Path) -> None:
    one, two = clone(remote, "one"), clone(remote, "two")
    commit_ok(one, "--push")
    assert commit_ok(two, "--push")["changed"] == []  # this clone does not have the branch yet
    edit_and_commit(two, "You lead.", "You lead them.")
    second = commit_ok(two, "--push")["new"]
    edit_and_commit(one, "You are the critic.", "You doubt.", "critic.yaml")
    third = commit_ok(one, "--push")
    assert third["old"] == second
    assert branch_tip(remote) == branch_tip(one) == third["new"]


def test_unpushed_commits_are_pushed(remote: Path) -> None:
    local = clone(remote, "here")
    first = commit_ok(local)["new"]
    assert branch_tip(remote) is None
    result = commit_ok(local, "--push")
    assert (result["changed"], result["pushed"], branch_tip(remote)) == ([], "origin", first)


def test_diverged_branches_are_rejected(remote: Path) -> None:
    one, two = clone(remote, "one"), clone(remote, "two")
    mine = commit_ok(one)["new"]
    edit_and_commit(two, "You lead.", "You lead them.")
    theirs = commit_ok(two, "--push")["new"]
    result = commit(one, "--push")
    assert (result.status, branch_tip(one), branch_tip(remote)) == (2, mine, theirs)
    assert f"git branch --delete --force {BRANCH}" in result.err
    git(one, "branch", "--delete", "--force", BRANCH)
    assert commit_ok(one, "--push")["old"] == theirs


def test_concurrent_push_triggers_retry(remote: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    one, two = clone(remote, "one"), clone(remote, "two")
    commit_ok(one, "--push")
    commit_ok(two, "--push")
    edit_and_commit(one, "You are the critic.", "You doubt.", "critic.yaml")
    edit_and_commit(two, "You are the helper.", "You help.", "helper.yaml")
    push = RemoteBranch.push
    raced: list[str] = []

    def push_second(branch: RemoteBranch, new: str, old: str | None) -> None:
        if not raced:
            raced.append(new)
            raced.append(add_files(one, {"theirs": b"theirs"}))
            git(one, "push", "--quiet", "origin", BRANCH)
        push(branch, new, old)

    monkeypatch.setattr(RemoteBranch, "push", push_second)
    result = commit_ok(two, "--push")
    assert result["old"] == raced[1] != result["new"] == branch_tip(remote) == branch_tip(two)
    assert read_file(remote, "theirs") == "theirs"
    assert git(remote, "merge-base", "--is-ancestor", raced[1], BRANCH) == ""


def _install_hook(remote: Path, name: str, text: str) -> None:
    (remote / "hooks").mkdir(exist_ok=True)
    hook = remote / "hooks" / name
    hook.write_text(f"#!/bin/sh\n{text}\n")
    hook.chmod(0o755)


def test_rejected_push_is_sanitized_and_leaves_local_branch(remote: Path) -> None:
    local = clone(remote, "here")
    first = commit_ok(local, "--push")["new"]
    edit_and_commit(local, "You lead.", "You lead them.")
    script = r"printf 'protected \033[31m::error::x https://u:secret@example.com/\n' >&2; exit 1"
    _install_hook(remote, "pre-receive", script)
    result = run("commit", "--branch", BRANCH, "--push", cwd=local)
    assert result.status == 2
    assert f"cannot push `{BRANCH}` to `origin`" in result.err
    assert "\n  git: [remote rejected] (pre-receive hook declined)\n" in result.err
    assert "branch protection" in result.err
    assert "secret" not in result.err
    assert "\x1b" not in result.err
    assert not any(line.startswith("::") for line in result.err.splitlines())
    assert branch_tip(local) == branch_tip(remote) == first
    (remote / "hooks" / "pre-receive").unlink()
    assert commit_ok(local, "--push")["old"] == first


def test_hook_rejection_is_not_retried(remote: Path) -> None:
    local = clone(remote, "here")
    _install_hook(remote, "update", "exit 1")
    result = commit(local, "--push")
    assert (result.status, "hook declined" in result.err, branch_tip(local)) == (2, True, None)


@pytest.mark.parametrize("directory", [".git", "tools"])
def test_refusal_of_a_pre_push_hook_gets_a_hint_without_its_output(remote: Path, directory: str) -> None:
    local = clone(remote, "here")
    (local / directory).mkdir(exist_ok=True)
    git(local, "config", "core.hooksPath", f"{directory}/hooks")
    _install_hook(local / directory, "pre-push", "echo Found hunter2; echo Found hunter2 >&2; exit 1")
    result = commit(local, "--push")
    assert (result.status, branch_tip(remote), branch_tip(local)) == (2, None, None)
    assert "pre-push hook" in result.err
    assert f"`git push origin {BRANCH}`" in result.err
    assert "hunter2" not in result.out + result.err


@pytest.mark.parametrize(
    ("body", "status", "cause"), [(b"", 502, "502"), (b"<html>blocked</html>", 200, "protocol error")]
)
def test_servers_error_is_not_blamed_on_a_pre_push_hook(
    remote: Path, body: bytes, status: int, cause: str
) -> None:
    local = clone(remote, "here")
    _install_hook(local / ".git", "pre-push", "exit 0")
    backend = git_backend(remote.parent, pusher="ci")

    def answer(request: Request) -> None:
        if request.command == "POST" and request.path.endswith("/git-receive-pack"):
            request.reply(body, status)
        else:
            backend(request)

    with serving(answer) as server:
        result = commit(local, f"--push={server.url}/{remote.name}")
    assert (result.status, cause in result.err, "pre-push" in result.err) == (2, True, False)


@pytest.mark.parametrize("branch", [BRANCH, "releases/agents"])
def test_shallow_clone_builds_on_remote_tip(remote: Path, branch: str) -> None:
    commit_ok(clone(remote, "full"), "--push", branch=branch)
    edited = clone(remote, "edited")
    edit_and_commit(edited, "You lead.", "You lead them.")
    git(edited, "push", "--quiet", "origin", "main")
    shallow = clone(remote, "shallow", "--depth=1", "--single-branch")
    before = branch_tip(remote, branch)
    result = commit_ok(shallow, "--push", branch=branch)
    assert (result["old"], branch_tip(remote, branch)) == (before, result["new"])
    assert len(git(remote, "log", "--format=%H", branch).split()) == 2
    git(remote, "fsck", "--strict")
    edit_and_commit(edited, "You lead them.", "You lead all.")
    commit_ok(edited, "--push", branch=branch)
    git(edited, "push", "--quiet", "origin", "main")
    git(shallow, "pull", "--quiet")
    assert commit_ok(shallow, "--push", branch=branch)["changed"] == []
    assert branch_tip(shallow, branch) == branch_tip(remote, branch)


def test_configured_remote_is_the_default(remote: Path) -> None:
    local = clone(remote, "here")
    git(remote.parent, "init", "--quiet", "--bare", "deploy.git")
    git(local, "remote", "add", "fleet", str(remote.parent / "deploy.git"))
    git(local, "config", f"branch.{BRANCH}.remote", "fleet")
    assert commit_ok(local, "--push")["pushed"] == "fleet"
    assert branch_tip(remote) is None
    assert commit_ok(local, "--push", "origin")["pushed"] == "origin"
    address = (remote.parent / "deploy.git").as_uri()
    assert commit_ok(local, f"--push={address}")["pushed"] is None


@pytest.mark.parametrize("name", ["nowhere", "--upload-pack=touch x", ".."])
def test_unknown_remote_is_rejected(remote: Path, name: str) -> None:
    local = clone(remote, "here")
    git(local, "config", f"branch.{BRANCH}.remote", name)
    result = commit(local, "--push")
    assert (result.status, "unknown remote" in result.err) == (2, True), result.err


@pytest.mark.parametrize("password", ["secret", "it's secret", 'a"secret', "@secret@"])
def test_connection_error_hides_credentials(remote: Path, password: str) -> None:
    local = clone(remote, "here")
    address = f"http://user:{password}@127.0.0.1:1/x.git"
    git(local, "remote", "set-url", "origin", address)
    for arguments in (["--push"], [f"--push={address}"]):
        result = commit(local, *arguments)
        assert result.status == 2
        assert "cannot look up" in result.err
        assert "secret" not in result.err + result.out
        assert branch_tip(local) is None


def test_push_over_http_from_shallow_clone(remote: Path) -> None:
    git(remote, "config", "http.receivepack", "true")
    with serving(git_backend(remote.parent, pusher="user")) as server:
        local = remote.parent / "here"
        git(remote.parent, "clone", "--quiet", "--depth=1", f"{server.url}/remote.git", str(local))
        first = commit_ok(local, "--push")["new"]
        edit_and_commit(local, "You lead.", "You lead them.")
        second = commit_ok(local, "--push")
    assert (second["old"], second["new"]) == (first, branch_tip(remote))
    assert "You lead them." in read_file(remote, LOCK)


def test_concurrent_clones_lose_no_commits(remote: Path) -> None:
    clones = []
    for number in range(4):
        directory = clone(remote, f"clone-{number}")
        edit_and_commit(directory, "You are the helper.", f"You help {number}.", "helper.yaml")
        clones.append(directory)
    environment = {**os.environ, **ENVIRONMENT}
    processes = [
        subprocess.Popen(
            [sys.executable, "-m", "kagent_render", "commit", "--branch", BRANCH, "--push"],
            cwd=directory, env=environment, stderr=subprocess.PIPE, text=True,
        )
        for directory in clones
    ]  # fmt: skip
    for process in processes:
        _, stderr = process.communicate(timeout=120)
        assert process.returncode == 0, stderr
    for directory in clones:
        tip = branch_tip(directory)
        assert tip is not None
        git(remote, "merge-base", "--is-ancestor", tip, BRANCH)
    assert len(git(remote, "log", "--format=%H", BRANCH).split()) == len(clones)
    git(remote, "fsck", "--strict", "--no-dangling")


def test_alternate_object_store_is_not_modified(remote: Path) -> None:
    lender = clone(remote, "lender")
    commit_ok(lender, "--push")
    borrower = clone(remote, "borrower", "--reference", str(lender))
    edit_and_commit(borrower, "You lead.", "You lead them.")
    before = sorted(path.name for path in (lender / ".git" / "objects").rglob("*"))
    commit_ok(borrower, "--push")
    assert sorted(path.name for path in (lender / ".git" / "objects").rglob("*")) == before
    shutil.copytree(remote, remote.parent / "copy.git")
    git(remote.parent / "copy.git", "fsck", "--strict", "--no-dangling")
