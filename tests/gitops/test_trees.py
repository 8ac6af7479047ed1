"""Test reading and writing Git trees, and compare the results with the `git` program."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from dulwich.objects import Commit, ObjectID
from dulwich.repo import Repo

from kagent_render.common.fs import OutputBlockedError, OutputError
from kagent_render.sources.git.writer import write_tree
from tests.sources.git_repositories import commit_files, git, stage_files

_FILES = {"a/b/one": b"1", "a/b/two": b"2", "a/b.txt": b"3", "z": b"4"}


@pytest.fixture
def repository(tmp_path: Path) -> Repo:
    commit_files(tmp_path, _FILES, executable=["z"], links={"a/link": "b"})
    return Repo(str(tmp_path))


def _base(repository: Repo) -> ObjectID:
    commit = repository[repository.head()]
    assert isinstance(commit, Commit)
    return ObjectID(commit.tree)


def _ls_tree(repository: Repo, tree: ObjectID) -> dict[str, str]:
    """Return the mode and type of each file, as reported by `git ls-tree`."""
    lines = git(Path(repository.path), "ls-tree", "-r", tree.decode()).splitlines()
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
    repository: Repo, changes: dict[str, bytes | None], gone: list[str], new: list[str]
) -> None:
    before = _ls_tree(repository, _base(repository))
    tree = write_tree(repository, _base(repository), changes)
    expected = {path: kind for path, kind in before.items() if path not in gone}
    assert _ls_tree(repository, tree) == expected | dict.fromkeys(new, "100644 blob")
    assert git(Path(repository.path), "fsck", "--strict", "--no-dangling") == ""


def test_tree_id_matches_git_write_tree(repository: Repo, tmp_path: Path) -> None:
    tree = write_tree(repository, _base(repository), {"a/c": b"new", "a/b/two": None})
    (tmp_path / "a" / "b" / "two").unlink()
    stage_files(tmp_path, {"a/c": b"new"})
    assert tree.decode() == git(tmp_path, "write-tree")


def test_tree_without_base(repository: Repo) -> None:
    assert _ls_tree(repository, write_tree(repository, None, {"a/b": b"x"})) == {"a/b": "100644 blob"}
    assert _ls_tree(repository, write_tree(repository, None, {})) == {}


@pytest.mark.parametrize(
    ("path", "blocking"),
    [("z/below", "z"), ("a/link", "a/link"), ("a/link/below", "a/link"), ("a/b", "a/b")],
)
def test_conflicting_entry_is_not_replaced(repository: Repo, path: str, blocking: str) -> None:
    with pytest.raises(OutputBlockedError, match=f"`{blocking}`"):
        write_tree(repository, _base(repository), {path: b"x"})


def test_leftovers_of_killed_run_do_not_block_writes(repository: Repo, tmp_path: Path) -> None:
    tree = write_tree(repository, None, {"fresh": b"fresh"})
    blob = git(tmp_path, "rev-parse", f"{tree.decode()}:fresh")
    path = tmp_path / ".git" / "objects" / blob[:2] / blob[2:]
    path.unlink()
    path.with_name(f"{path.name}.lock").write_bytes(b"")
    path.with_name("tmp_obj_left").write_bytes(b"half")
    assert write_tree(repository, None, {"fresh": b"fresh"}) == tree
    assert git(tmp_path, "cat-file", "blob", blob) == "fresh"


@pytest.mark.parametrize("shared", ["false", "group"])
def test_object_permissions_follow_shared_repository_setting(tmp_path: Path, shared: str) -> None:
    git(tmp_path, "init", "--quiet", "--template=", f"--shared={shared}", ".")
    before = os.umask(0o077)
    try:
        tree = write_tree(Repo(str(tmp_path)), None, {"fresh": b"fresh"}).decode()
    finally:
        os.umask(before)
    directory = tmp_path / ".git" / "objects" / tree[:2]
    modes = [oct(path.stat().st_mode & 0o7777) for path in (directory, directory / tree[2:])]
    assert modes == (["0o2770", "0o440"] if shared == "group" else ["0o700", "0o400"])


def test_unwritable_object_store_raises(repository: Repo, tmp_path: Path) -> None:
    objects = tmp_path / ".git" / "objects"
    for path in objects.iterdir():
        path.rename(tmp_path / path.name)
    objects.rmdir()
    objects.write_bytes(b"")
    with pytest.raises(OutputError, match="object store"):
        write_tree(repository, None, {"fresh": b"fresh"})
