"""Test writing Git trees."""

from __future__ import annotations

from pathlib import Path

import pytest

from kagent_render.gitops.writer import write_tree
from kagent_render.sources.git.command import GitRunner
from tests.git_repositories import commit_files, git, stage_files

_FILES = {"a/b/one": b"1", "a/b/two": b"2", "a/b.txt": b"3", "z": b"4"}


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    commit_files(tmp_path, _FILES, executable=["z"], links={"a/link": "b"})
    return tmp_path


def _ls_tree(repository: Path, tree: str) -> dict[str, str]:
    """Return the mode and type of each file, as reported by `git ls-tree`."""
    lines = git(repository, "ls-tree", "-r", tree).splitlines()
    halves = (line.partition("\t") for line in lines)
    return {path: " ".join(kind.split()[:2]) for kind, _, path in halves}


@pytest.mark.parametrize(
    ("changes", "gone", "new"),
    [
        ({}, [], []),
        ({"a/b/one": b"new"}, [], []),
        ({"a/b/one": None}, ["a/b/one"], []),
        ({"a/b/one": None, "a/b/two": None}, ["a/b/one", "a/b/two"], []),
        ({"a/c/d/e": b"x", "q": b"y"}, [], ["a/c/d/e", "q"]),
        ({"nowhere/at/all": None}, [], []),
        ({"a/b.d/x": b"sorted between"}, [], ["a/b.d/x"]),
    ],
)
def test_changes_are_applied_to_base_tree(
    repository: Path, changes: dict[str, bytes | None], gone: list[str], new: list[str]
) -> None:
    before = _ls_tree(repository, "HEAD")
    tree = write_tree(GitRunner(repository), git(repository, "rev-parse", "HEAD"), changes)
    expected = {path: kind for path, kind in before.items() if path not in gone}
    assert _ls_tree(repository, tree) == expected | dict.fromkeys(new, "100644 blob")
    assert git(repository, "fsck", "--strict", "--no-dangling") == ""


def test_tree_id_matches_git_write_tree(repository: Path, tmp_path: Path) -> None:
    tree = write_tree(
        GitRunner(repository), git(repository, "rev-parse", "HEAD"), {"a/c": b"new", "a/b/two": None}
    )
    (tmp_path / "a" / "b" / "two").unlink()
    stage_files(tmp_path, {"a/c": b"new"})
    assert tree == git(tmp_path, "write-tree")


def test_tree_without_base(repository: Path) -> None:
    assert _ls_tree(repository, write_tree(GitRunner(repository), None, {"a/b": b"x"})) == {
        "a/b": "100644 blob"
    }
    assert _ls_tree(repository, write_tree(GitRunner(repository), None, {})) == {}


def test_any_name_is_written_and_no_ref_changes(repository: Path) -> None:
    names = ['a "quoted"\\name', "line\nbreak", "ü"]
    refs = git(repository, "for-each-ref")
    tree = write_tree(GitRunner(repository), None, dict.fromkeys(names, b"x"))
    assert git(repository, "ls-tree", "-z", "--name-only", tree).split("\0")[:-1] == names
    assert set(_ls_tree(repository, tree).values()) == {"100644 blob"}
    assert git(repository, "for-each-ref") == refs
