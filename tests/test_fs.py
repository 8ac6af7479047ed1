"""Reading a moved directory under its new name. The `Reader` contract is tested with `source.readers`."""

from __future__ import annotations

import pytest

from kagent_render.fs import MemoryFiles, MovedDirectory, ReadError

_FILES = {"old/a": b"1", "old/b/c": b"2", "older/d": b"3", "x/old/e": b"4"}
_MOVED = MovedDirectory(MemoryFiles(_FILES, frozenset({"old/a"})), ("old",), "new")


@pytest.mark.parametrize(
    ("path", "content"),
    [
        ("new/a", b"1"),
        ("new/b/c", b"2"),
        ("older/d", b"3"),
        ("x/old/e", b"4"),
        ("newer/a", None),
        ("new", None),
    ],
)
def test_file_is_found_by_its_new_path(path: str, content: bytes | None) -> None:
    assert _MOVED.exists(path) is (content is not None)
    if content is not None:
        assert _MOVED.read(path) == content
    else:
        with pytest.raises(ReadError):
            _MOVED.read(path)


@pytest.mark.parametrize(
    ("directory", "paths"),
    [("new", ("new/a", "new/b/c")), ("new/b", ("new/b/c",)), ("older", ("older/d",)), ("nowhere", ())],
)
def test_directory_is_listed_by_its_new_path(directory: str, paths: tuple[str, ...]) -> None:
    assert _MOVED.files(directory).paths == paths


def test_preserves_file_modes() -> None:
    assert (_MOVED.mode("new/a"), _MOVED.mode("new/b/c"), _MOVED.mode("old/z")) == (0o755, 0o644, None)


def test_exclusions_use_new_path() -> None:
    assert _MOVED.files("new", without=["new/b"]).paths == ("new/a",)


def test_first_directory_with_the_file_wins() -> None:
    moved = MovedDirectory(MemoryFiles({"one/a": b"1", "two/a": b"2", "two/b": b"3"}), ("one", "two"), "new")
    assert moved.files("new").paths == ("new/a", "new/b")
    assert [moved.read(path) for path in ("new/a", "new/b")] == [b"1", b"3"]
