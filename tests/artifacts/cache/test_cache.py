"""Test the disk cache: round trips, tamper detection, permissions and I/O failures."""

from __future__ import annotations

import errno
import os
import resource
import shutil
import signal
import socket
import stat
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from kagent_render.api.hub import ArtifactSource
from kagent_render.api.source_identity import source_identity
from kagent_render.artifacts.cache import DiskCache, NoCache
from kagent_render.artifacts.errors import ArtifactError
from kagent_render.artifacts.package import Package, PackageFile, tree_digest
from kagent_render.diagnostics.reasons import Reason
from kagent_render.net import SizeLimits
from tests.artifacts.cache.caches import (
    OTHER,
    OTHER_PACKAGE,
    PACKAGE,
    SETTINGS,
    SOURCE,
    age,
    content_of,
    document_of,
    entry_of,
    reseal,
    snapshot,
)


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """Create a cache with two packages and return its directory."""
    cache = DiskCache(tmp_path / "artifacts")
    cache.put(SOURCE, SETTINGS, PACKAGE)
    cache.put(OTHER, SETTINGS, OTHER_PACKAGE)
    return tmp_path / "artifacts"


def get_cached(directory: Path, source: ArtifactSource = SOURCE) -> Package | None:
    return DiskCache(directory).get(source, SETTINGS)


def failure_of(directory: Path) -> ArtifactError:
    with pytest.raises(ArtifactError) as failure:
        get_cached(directory)
    return failure.value


def test_round_trip(directory: Path) -> None:
    assert get_cached(directory) == PACKAGE
    assert get_cached(directory, OTHER) == OTHER_PACKAGE


@pytest.mark.parametrize(
    ("source", "settings"),
    [
        (ArtifactSource(SOURCE.origin), SETTINGS),
        (ArtifactSource(SOURCE.origin, "a/skills"), SETTINGS),
        (ArtifactSource(OTHER.origin, SOURCE.path), SETTINGS),
        (SOURCE, {**SETTINGS, "region": "eu-west-2"}),
        (SOURCE, {}),
    ],
    ids=["the root", "another path", "another origin", "other settings", "no settings"],
)
def test_different_source_or_settings_is_a_miss(
    directory: Path, source: ArtifactSource, settings: dict[str, str]
) -> None:
    assert DiskCache(directory).get(source, settings) is None


def test_no_cache_stores_nothing() -> None:
    NoCache().put(SOURCE, SETTINGS, PACKAGE)
    assert NoCache().get(SOURCE, SETTINGS) is None


def test_read_creates_no_files(tmp_path: Path) -> None:
    assert get_cached(tmp_path / "artifacts") is None
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("mask", [0o000, 0o077])
def test_files_are_private_under_any_umask(tmp_path: Path, mask: int) -> None:
    before = os.umask(mask)
    try:
        DiskCache(tmp_path / "artifacts").put(SOURCE, SETTINGS, PACKAGE)
    finally:
        os.umask(before)
    found = [(path.is_dir(), stat.S_IMODE(path.stat().st_mode)) for path in tmp_path.rglob("*")]
    assert sorted(found) == [(False, 0o600)] * 2 + [(True, 0o700)] * 3


def test_read_updates_last_use(directory: Path) -> None:
    age(entry_of(directory), 10_000)
    before = entry_of(directory).stat().st_mtime
    assert get_cached(directory)
    assert entry_of(directory).stat().st_mtime > before + 5000


def test_sources_with_equal_content_are_independent(directory: Path) -> None:
    same = ArtifactSource(OTHER.origin, "b")
    DiskCache(directory).put(same, SETTINGS, PACKAGE)
    content_of(directory).unlink()
    assert get_cached(directory) is None
    assert get_cached(directory, same) == PACKAGE


def flip_in_header(directory: Path) -> Path:
    return _flip(content_of(directory), 20)


def flip_in_bytes(directory: Path) -> Path:
    return _flip(content_of(directory), -1)


def flip_in_entry(directory: Path) -> Path:
    return _flip(entry_of(directory), -3)


def flip_in_checksum(directory: Path) -> Path:
    return _flip(entry_of(directory), 0)


def _flip(path: Path, at: int) -> Path:
    data = bytearray(path.read_bytes())
    data[at] ^= 1
    path.write_bytes(data)
    return path


def cut_content(directory: Path) -> Path:
    return _resized(content_of(directory), -1)


def cut_entry(directory: Path) -> Path:
    return _resized(entry_of(directory), -1)


def lengthen_content(directory: Path) -> Path:
    return _resized(content_of(directory), 1)


def empty_content(directory: Path) -> Path:
    os.truncate(content_of(directory), 0)
    return content_of(directory)


def empty_entry(directory: Path) -> Path:
    os.truncate(entry_of(directory), 0)
    return entry_of(directory)


def oversize_content(directory: Path) -> Path:
    return _resized(content_of(directory), 1 << 40)


def oversize_entry(directory: Path) -> Path:
    return _resized(entry_of(directory), 1 << 40)


def _resized(path: Path, by: int) -> Path:
    os.truncate(path, path.stat().st_size + by)
    return path


def rename_content(directory: Path) -> Path:
    """Rename the content file and update the entry to match."""
    target = directory / "contents" / ("0" * 64)
    content_of(directory).rename(target)
    reseal(entry_of(directory), content=target.name)
    return target


def name_other_content(directory: Path) -> Path:
    reseal(entry_of(directory), content=content_of(directory, OTHER).name)
    return content_of(directory)


def name_other_content_with_its_tree_digest(directory: Path) -> Path:
    other = document_of(entry_of(directory, OTHER))
    reseal(entry_of(directory), content=other["content"], treeDigest=other["treeDigest"])
    return content_of(directory)


def name_other_tree_digest(directory: Path) -> Path:
    reseal(entry_of(directory), treeDigest=f"sha256:{'0' * 64}")
    return content_of(directory)


def exchange_entries(directory: Path) -> Path:
    return _exchange(entry_of(directory), entry_of(directory, OTHER))


def exchange_contents(directory: Path) -> Path:
    return _exchange(content_of(directory), content_of(directory, OTHER))


def _exchange(one: Path, other: Path) -> Path:
    aside = one.with_name("aside")
    one.rename(aside)
    other.rename(one)
    aside.rename(other)
    return one


def copy_entry_of_other_settings(directory: Path) -> Path:
    other = directory / "sources"
    before = set(other.iterdir())
    DiskCache(directory).put(SOURCE, {}, PACKAGE)
    (added,) = set(other.iterdir()) - before
    shutil.copy(added, entry_of(directory))
    return entry_of(directory)


def link_content(directory: Path) -> Path:
    return _link(content_of(directory), directory.parent)


def link_entry(directory: Path) -> Path:
    return _link(entry_of(directory), directory.parent)


def _link(path: Path, outside: Path) -> Path:
    path.rename(outside / "moved")
    path.symlink_to(outside / "moved")
    return path


def pipe_for_content(directory: Path) -> Path:
    return _replaced(content_of(directory), os.mkfifo)


def pipe_for_entry(directory: Path) -> Path:
    return _replaced(entry_of(directory), os.mkfifo)


def directory_for_content(directory: Path) -> Path:
    return _replaced(content_of(directory), Path.mkdir)


def directory_for_entry(directory: Path) -> Path:
    return _replaced(entry_of(directory), Path.mkdir)


def socket_for_content(directory: Path) -> Path:
    return _replaced(content_of(directory), _listen)


def _replaced(path: Path, make: Callable[[Path], object]) -> Path:
    path.unlink()
    make(path)
    return path


def _listen(path: Path) -> None:
    """Create a Unix socket by relative path, because socket paths have a short length limit."""
    before = Path.cwd()
    os.chdir(path.parent)
    try:
        with socket.socket(socket.AF_UNIX) as made:
            made.bind(path.name)
    finally:
        os.chdir(before)


TAMPERING: list[Callable[[Path], Path]] = [
    flip_in_header,
    flip_in_bytes,
    flip_in_entry,
    flip_in_checksum,
    cut_content,
    cut_entry,
    lengthen_content,
    empty_content,
    empty_entry,
    oversize_content,
    oversize_entry,
    rename_content,
    name_other_content,
    name_other_content_with_its_tree_digest,
    name_other_tree_digest,
    exchange_entries,
    exchange_contents,
    copy_entry_of_other_settings,
    link_content,
    link_entry,
    pipe_for_content,
    pipe_for_entry,
    directory_for_content,
    directory_for_entry,
    socket_for_content,
]


@pytest.mark.parametrize("tamper", TAMPERING, ids=lambda tamper: tamper.__name__)
def test_tampering_is_reported_and_not_repaired(directory: Path, tamper: Callable[[Path], Path]) -> None:
    location = tamper(directory)
    before = snapshot(directory)
    failure = failure_of(directory)
    assert failure.reason is Reason.ARTIFACT_DIGEST_MISMATCH
    assert f"`{location}` is corrupt: expected " in failure.message
    assert ", got " in failure.message
    assert "kagent-render cache prune --all" in (failure.hint or "")
    DiskCache(directory).put(SOURCE, SETTINGS, PACKAGE)
    DiskCache(directory).put(SOURCE, SETTINGS, OTHER_PACKAGE)
    assert failure_of(directory).message == failure.message
    assert snapshot(directory) == before


def test_error_shows_expected_and_actual_values(directory: Path) -> None:
    digest = content_of(directory).name
    flip_in_bytes(directory)
    assert f"expected sha256 `{digest}`, got `" in failure_of(directory).message
    exchange_contents(directory)
    exchange_entries(directory)
    assert (
        "expected `s3://agent-content/plugins/a.zip` version `3HL4kq`, path `a`, "
        f"got `https://git.example.com/skills.git` at `{'9' * 40}`" in failure_of(directory).message
    )


def test_corruption_affects_only_one_artifact(directory: Path) -> None:
    flip_in_bytes(directory)
    assert get_cached(directory, OTHER) == OTHER_PACKAGE


def test_rejects_cached_artifact_over_limits(directory: Path) -> None:
    with pytest.raises(ArtifactError, match="expected safe content"):
        DiskCache(directory, SizeLimits(content=5)).get(SOURCE, SETTINGS)


def remove_content(directory: Path) -> None:
    content_of(directory).unlink()


def remove_entry(directory: Path) -> None:
    entry_of(directory).unlink()


def remove_contents(directory: Path) -> None:
    shutil.rmtree(directory / "contents")


def leave_partial_files(directory: Path) -> None:
    for path in (content_of(directory), entry_of(directory)):
        path.rename(path.with_name(".partial-0123456789abcdef"))


@pytest.mark.parametrize(
    "lose", [remove_content, remove_entry, remove_contents, leave_partial_files], ids=lambda it: it.__name__
)
def test_missing_files_are_a_miss_and_can_be_recached(directory: Path, lose: Callable[[Path], None]) -> None:
    lose(directory)
    assert get_cached(directory) is None
    DiskCache(directory).put(SOURCE, SETTINGS, PACKAGE)
    assert get_cached(directory) == PACKAGE


def test_dangling_entry_is_not_replaced_by_different_content(directory: Path) -> None:
    remove_content(directory)
    before = snapshot(directory)
    DiskCache(directory).put(SOURCE, SETTINGS, OTHER_PACKAGE)
    assert snapshot(directory) == before
    assert get_cached(directory) is None


def make_group_writable(directory: Path) -> None:
    directory.chmod(0o770)


def make_sources_world_writable(directory: Path) -> None:
    (directory / "sources").chmod(0o702)


def link_sources(directory: Path) -> None:
    _link(directory / "sources", directory.parent)


def link_contents(directory: Path) -> None:
    _link(directory / "contents", directory.parent)


def link_directory(directory: Path) -> None:
    _link(directory, directory.parent)


def file_for_directory(directory: Path) -> None:
    shutil.rmtree(directory)
    directory.write_bytes(b"")


@pytest.mark.parametrize(
    "change",
    [
        make_group_writable,
        make_sources_world_writable,
        link_sources,
        link_contents,
        link_directory,
        file_for_directory,
    ],
    ids=lambda it: it.__name__,
)
def test_ignores_insecure_directory(directory: Path, change: Callable[[Path], None]) -> None:
    change(directory)
    before = snapshot(directory.parent)
    assert get_cached(directory) is None
    DiskCache(directory).put(ArtifactSource(OTHER.origin, "new"), SETTINGS, PACKAGE)
    assert snapshot(directory.parent) == before


def test_ignores_directory_of_another_user(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    other = os.geteuid() + 1
    monkeypatch.setattr(os, "geteuid", lambda: other)
    assert get_cached(directory) is None


def test_ignores_directory_that_cannot_be_created() -> None:
    cache = DiskCache(Path("/proc/nowhere/artifacts"))
    cache.put(SOURCE, SETTINGS, PACKAGE)
    assert cache.get(SOURCE, SETTINGS) is None


@contextmanager
def limit_file_size(size: int) -> Iterator[None]:
    """Simulate a full disk by limiting files to `size` bytes."""
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    handler = signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (size, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
        signal.signal(signal.SIGXFSZ, handler)


def test_full_disk_leaves_no_partial_files(directory: Path) -> None:
    new = ArtifactSource(OTHER.origin, "new")
    before = snapshot(directory)
    with limit_file_size(100_000):
        DiskCache(directory).put(new, SETTINGS, Package({"large": PackageFile(b"a" * 200_000)}))
    assert snapshot(directory) == before
    assert get_cached(directory, new) is None


@pytest.mark.parametrize("name", ["open", "mkdir", "fchmod", "write", "fsync", "rename", "utime", "stat"])
def test_ignores_io_errors(directory: Path, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*arguments: object, **named: object) -> None:
        raise OSError(errno.EROFS, "read-only")

    before = snapshot(directory)
    with monkeypatch.context() as patch:
        patch.setattr(os, name, refuse)
        DiskCache(directory).put(ArtifactSource(OTHER.origin, "new"), SETTINGS, PACKAGE)
        found = get_cached(directory)
    assert found == (None if name == "open" else PACKAGE)
    assert name == "utime" or snapshot(directory) == before


def test_entry_format(directory: Path) -> None:
    assert document_of(entry_of(directory)) == {
        "content": content_of(directory).name,
        "settings": SETTINGS,
        "source": source_identity(SOURCE),
        "treeDigest": tree_digest(PACKAGE),
    }


def test_new_entry_never_points_to_corrupt_content(tmp_path: Path) -> None:
    cache = DiskCache(tmp_path / "cache")
    cache.put(SOURCE, {}, PACKAGE)
    (content,) = (tmp_path / "cache" / "contents").iterdir()
    (entry,) = (tmp_path / "cache" / "sources").iterdir()
    content.write_bytes(content.read_bytes()[:-1] + b"!")
    entry.unlink()
    cache.put(SOURCE, {}, PACKAGE)
    assert cache.get(SOURCE, {}) is None
    assert content.read_bytes().endswith(b"!")
