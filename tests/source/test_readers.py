"""The behaviour that all `Reader` implementations share, and the details of the Git readers."""

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from kagent_render.fs import ExplicitFiles, MemoryFiles, Reader, ReadError, StandardInput, Subdirectory
from kagent_render.git.repository import open_repository
from kagent_render.source.readers import WorkTree
from tests.source.git_repositories import commit_files, index_of, revision_of

FILES = {
    "kagent-render.yaml": b"config",
    "a/b/c.yaml": b"deep",
    "a/z.yaml": b"z",
    "a-b.yaml": b"dash sorts before slash",
    "A.yaml": b"capitals first",
    "é.yaml": b"non-ASCII last",
    "run.sh": b"#!/bin/sh\n",
    ".hidden/x.yaml": b"hidden directory",
    ".file.yaml": b"hidden file",
    ".kagent/artifacts/.claude/s.md": b"vendored",
    "rendered/out.yaml": b"output",
}
LISTED = [
    ".file.yaml",
    "A.yaml",
    "a-b.yaml",
    "a/b/c.yaml",
    "a/z.yaml",
    "kagent-render.yaml",
    "rendered/out.yaml",
]
LISTED += ["run.sh", "é.yaml"]


def in_memory(_: Path) -> Reader:
    return MemoryFiles(FILES, frozenset(["run.sh"]))


def in_subdirectory(_: Path) -> Reader:
    files = {f"apps/one/{path}": data for path, data in FILES.items()} | {
        "other.yaml": b"",
        "apps/onetwo.yaml": b"",
    }
    return Subdirectory(MemoryFiles(files, frozenset(["apps/one/run.sh"])), "apps/one")


def on_disk(directory: Path) -> Reader:
    for path, data in FILES.items():
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        (directory / path).write_bytes(data)
    (directory / "run.sh").chmod(0o755)
    (directory / "link.yaml").symlink_to("a/z.yaml")
    (directory / "linked").symlink_to("a")
    (directory / "out").symlink_to("/")
    os.mkfifo(directory / "pipe.yaml")
    return WorkTree(directory)


def in_revision(directory: Path) -> Reader:
    return revision_of(
        directory, FILES, executable=["run.sh"], links={"link.yaml": "a/z.yaml", "linked": "a"}
    )


def in_index(directory: Path) -> Reader:
    return index_of(directory, FILES, executable=["run.sh"], links={"link.yaml": "a/z.yaml", "linked": "a"})


READERS = [in_memory, in_subdirectory, on_disk, in_revision, in_index]


@pytest.fixture(params=READERS, ids=lambda make: make.__name__)
def reader(request: pytest.FixtureRequest, tmp_path: Path) -> Reader:
    make: Callable[[Path], Reader] = request.param
    return make(tmp_path)


def test_lists_sorted_files_without_hidden_directories_or_links(reader: Reader) -> None:
    listing = reader.files()
    assert list(listing.paths) == LISTED
    assert listing.unreadable == ()


def test_excludes_directories(reader: Reader) -> None:
    paths = reader.files(without=["rendered", "a/b"]).paths
    assert [path for path in LISTED if path not in ("rendered/out.yaml", "a/b/c.yaml")] == list(paths)


def test_lists_subdirectory(reader: Reader) -> None:
    assert reader.files("a").paths == ("a/b/c.yaml", "a/z.yaml")
    assert reader.files(".kagent/artifacts").paths == ()
    assert reader.files(".kagent/artifacts", hidden=True).paths == (".kagent/artifacts/.claude/s.md",)
    assert reader.files("absent").paths == ()
    assert reader.files("linked").paths == ()


def test_reads_content_and_mode(reader: Reader) -> None:
    assert reader.read("a/b/c.yaml") == b"deep"
    assert reader.read(".kagent/artifacts/.claude/s.md") == b"vendored"
    assert reader.mode("a/b/c.yaml") == 0o644
    assert reader.mode("run.sh") == 0o755
    assert reader.exists("a/z.yaml")


@pytest.mark.parametrize(
    "path", ["absent", "a", "a/b", "a/z.yaml/x", "link.yaml", "linked/z.yaml", "pipe.yaml"]
)
def test_non_regular_file_counts_as_missing(reader: Reader, path: str) -> None:
    assert not reader.exists(path)
    assert reader.mode(path) is None
    with pytest.raises(ReadError):
        reader.read(path)


@pytest.mark.parametrize("path", ["../a", "a/../../x", "/etc/passwd", "a//z.yaml", "./a", "a/.", "a\0b"])
def test_rejects_path_outside_root(reader: Reader, path: str) -> None:
    with pytest.raises(ReadError):
        reader.read(path)
    with pytest.raises(ReadError):
        reader.files(path)


def test_file_larger_than_the_limit_is_not_read(reader: Reader) -> None:
    assert reader.read("a/b/c.yaml", limit=4) == b"deep"
    with pytest.raises(ReadError, match=r"`a/b/c.yaml` is larger than 3 bytes"):
        reader.read("a/b/c.yaml", limit=3)


def test_standard_input_replaces_root_listing() -> None:
    reader = StandardInput(MemoryFiles(FILES), b"typed")
    assert reader.files().paths == ("<stdin>",)
    assert reader.read("<stdin>") == b"typed"
    assert (reader.exists("<stdin>"), reader.mode("<stdin>")) == (True, 0o644)
    assert reader.read("kagent-render.yaml") == b"config"
    assert reader.files(".kagent", hidden=True).paths == (".kagent/artifacts/.claude/s.md",)
    assert reader.mode("absent") is None


def test_explicit_files_override_base_reader() -> None:
    given = {"items/1.yaml": b"one", "kagent-render.yaml": b"given"}
    reader = ExplicitFiles(MemoryFiles(FILES), given)
    assert reader.files().paths == ("items/1.yaml", "kagent-render.yaml")
    assert reader.read("kagent-render.yaml") == b"given"
    assert reader.read("a/b/c.yaml") == b"deep"
    with pytest.raises(ReadError, match="larger than 2 bytes"):
        reader.read("items/1.yaml", 2)


def test_reports_unreadable_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    reader = on_disk(tmp_path)
    scan = os.scandir

    def failing(path: str) -> object:
        if path.endswith("/a"):
            raise PermissionError(13, "Permission denied")
        if path.endswith("/rendered"):
            raise FileNotFoundError
        return scan(path)

    monkeypatch.setattr(os, "scandir", failing)
    listing = reader.files()
    assert [str(error) for error in listing.unreadable] == ["`a` cannot be read: permission denied"]
    assert "rendered/out.yaml" not in listing.paths


def test_reports_file_that_changes_during_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    reader = on_disk(tmp_path)
    status = os.fstat

    def shrunk(descriptor: int) -> os.stat_result:
        (tmp_path / "a/z.yaml").write_bytes(b"longer than before")
        found = status(descriptor)
        return os.stat_result((*found[:6], 1, *found[7:10]))

    monkeypatch.setattr(os, "fstat", shrunk)
    with pytest.raises(ReadError, match="changed"):
        reader.read("a/z.yaml")


def test_skips_non_utf8_names(tmp_path: Path) -> None:
    reader = on_disk(tmp_path)
    os.close(os.open(os.fsencode(tmp_path) + b"/\xff.yaml", os.O_CREAT | os.O_WRONLY))
    assert list(reader.files().paths) == LISTED


def test_root_itself_may_be_a_link(tmp_path: Path) -> None:
    (tmp_path / "real").mkdir()
    on_disk(tmp_path / "real")
    (tmp_path / "root").symlink_to("real")
    assert list(WorkTree(tmp_path / "root").files().paths) == LISTED


def test_finds_repository_from_subdirectory(tmp_path: Path) -> None:
    commit_files(tmp_path, {"a/b/c": b"x"})
    assert Path(open_repository(tmp_path / "a" / "b").path) == tmp_path.resolve()
