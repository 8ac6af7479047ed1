"""The author of a change cannot choose its base by creating a tag or a branch."""

from __future__ import annotations

import pytest

from tests.git_repositories import git
from tests.review.outside.support import URL, Project


@pytest.mark.parametrize(
    ("refs", "base"),
    [
        ("tags/origin/main remotes/origin/main", "origin/main"),
        ("heads/origin/main remotes/origin/main", "origin/main"),
        ("tags/trunk heads/trunk", "trunk~0"),
        ("tags/trunk remotes/origin/trunk", "trunk"),
        ("tags/origin/main", "origin/main"),
        ("tags/refs/remotes/origin/main", "refs/remotes/origin/main"),
    ],
)
def test_ambiguous_base_is_an_error_in_every_command(
    project: Project, monkeypatch: pytest.MonkeyPatch, refs: str, base: str
) -> None:
    git(project.path, "config", "remote.origin.url", URL)
    for ref in refs.split():
        git(project.path, "update-ref", f"refs/{ref}", "HEAD")
    assert project.run("diff", f"refs/{refs.split()[0]}").status == 0
    monkeypatch.setenv("PRE_COMMIT_FROM_REF", base)
    monkeypatch.setenv("PRE_COMMIT_TO_REF", "HEAD")
    commands = [
        f"diff {base}",
        f"diff {base}...HEAD",
        "diff --staged",
        f"verify --base={base}",
        f"check --rev={base}",
    ]
    for command in commands:
        result = project.run(*command.split())
        assert (result.status, "is ambiguous" in result.out + result.err) == (2, True), command


def test_tag_cannot_pose_as_an_abbreviated_commit(project: Project) -> None:
    base = git(project.path, "rev-parse", "--short", "HEAD").strip()
    git(project.path, "tag", base)
    assert project.run("diff", base).status == 0
    project.merge({"notes.txt": "Later."})
    git(project.path, "tag", "--force", base)
    result = project.run("diff", base)
    assert (result.status, "is ambiguous" in result.out + result.err) == (2, True)
