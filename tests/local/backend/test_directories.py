"""Test removing hostile directory trees."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from kagent_local.backend.directories import remove_directory


def _deep(directory: Path) -> None:
    """Nest directories beyond the recursion limit and the maximum path length."""
    here = os.open(directory, os.O_RDONLY)
    for _ in range(3_000):
        os.mkdir("below", dir_fd=here)
        below = os.open("below", os.O_RDONLY, dir_fd=here)
        os.close(here)
        here = below
    os.close(os.open("file", os.O_CREAT, dir_fd=here))
    os.close(here)


def _locked(directory: Path) -> None:
    (directory / "a/b/c").mkdir(parents=True)
    (directory / "a/b/c/file").touch()
    for path in ("a/b/c", "a/b", "a", "."):
        (directory / path).chmod(0)


def _linked(directory: Path) -> None:
    (directory / "out").symlink_to("../kept")
    (directory / "nowhere").symlink_to("missing")
    os.mkfifo(directory / "pipe")


def _nothing(_: Path) -> None:
    pass


@pytest.mark.parametrize("make", [_deep, _locked, _linked, _nothing])
def test_removes_only_given_tree(tmp_path: Path, make: Callable[[Path], None]) -> None:
    directory, kept = tmp_path / "actor", tmp_path / "kept"
    directory.mkdir()
    kept.mkdir()
    (kept / "file").touch()
    make(directory)
    remove_directory(directory)
    assert [path.name for path in tmp_path.iterdir()] == ["kept"]
    assert (kept / "file").exists()


def test_removes_symlink_but_not_target(tmp_path: Path) -> None:
    (tmp_path / "kept").mkdir()
    (tmp_path / "link").symlink_to("kept")
    remove_directory(tmp_path / "link")
    assert [path.name for path in tmp_path.iterdir()] == ["kept"]


def test_ignores_missing_directory(tmp_path: Path) -> None:
    remove_directory(tmp_path / "missing")
    assert not list(tmp_path.iterdir())
