"""Test reloading of configuration files."""

from __future__ import annotations

import errno
import os
import threading
from pathlib import Path
from unittest.mock import patch

import pytest

from kagent_apply.server.auth.files import FileProblem, InvalidFileError, WatchedFile
from tests.apply.server.auth.helpers import FakeClock, WarningLog, replace_file


def _number(path: str, data: bytes) -> int:
    try:
        return int(data)
    except ValueError:
        raise InvalidFileError(FileProblem(path, 1, "not a number", "write one")) from None


def _watched(path: Path, clock: FakeClock, warnings: WarningLog) -> WatchedFile[int]:
    return WatchedFile(str(path), _number, warnings, clock, private=False)


def test_change_is_seen_after_one_second(tmp_path: Path) -> None:
    clock, path = FakeClock(), replace_file(tmp_path / "n", "1")
    watched = _watched(path, clock, WarningLog())
    replace_file(path, "2")
    assert watched.current() == 1
    clock.now += 1
    assert watched.current() == 2
    replace_file(path, "3")
    assert watched.current() == 2
    clock.now += 1
    assert watched.current() == 3


def test_corrected_permissions_are_noticed(tmp_path: Path) -> None:
    clock, path = FakeClock(), replace_file(tmp_path / "n", "1")
    watched = _watched(path, clock, WarningLog())
    changed_at = replace_file(path, "2", 0o666).stat().st_ctime_ns
    clock.now += 1
    assert watched.current() == 1
    path.chmod(0o664)
    while path.stat().st_ctime_ns == changed_at:  # The file system's clock ticks only every few milliseconds.
        path.chmod(0o664)
    clock.now += 1
    assert watched.current() == 2


def test_invalid_file_warns_once_and_keeps_previous_value(tmp_path: Path) -> None:
    clock, warnings, path = FakeClock(), WarningLog(), replace_file(tmp_path / "n", "1")
    watched = _watched(path, clock, warnings)
    replace_file(path, "one")
    for _ in range(3):
        clock.now += 1
        assert watched.current() == 1
    watched.reload()
    assert len(warnings.lines) == 1
    assert f"{path}:1: not a number" in warnings.lines[0]
    replace_file(path, "3")
    clock.now += 1
    assert watched.current() == 3
    replace_file(path, "one")
    watched.reload()
    assert len(warnings.lines) == 2


def test_deleted_file_keeps_previous_value(tmp_path: Path) -> None:
    clock, warnings, path = FakeClock(), WarningLog(), replace_file(tmp_path / "n", "1")
    watched = _watched(path, clock, warnings)
    path.unlink()
    clock.now += 1
    assert watched.current() == 1
    assert "no such file" in warnings.lines[0]
    replace_file(path, "2")
    clock.now += 1
    assert watched.current() == 2


def test_change_is_not_missed_after_a_failed_read(tmp_path: Path) -> None:
    clock, path = FakeClock(), replace_file(tmp_path / "n", "1")
    watched = _watched(path, clock, WarningLog())
    replace_file(path, "2")
    clock.now += 1
    with patch.object(Path, "read_bytes", side_effect=OSError(errno.EMFILE, "Too many open files")):
        assert watched.current() == 1
    clock.now += 1
    assert watched.current() == 2


def test_unchanged_file_is_read_again_only_by_reload(tmp_path: Path) -> None:
    read: list[bytes] = []
    clock, path = FakeClock(), replace_file(tmp_path / "n", "1")
    watched = WatchedFile(str(path), lambda _, data: read.append(data), WarningLog(), clock, private=False)
    clock.now += 1
    watched.current()
    assert read == [b"1"]
    watched.reload()
    clock.now += 1
    watched.current()
    assert read == [b"1", b"1"]


def test_follows_swapped_symlink(tmp_path: Path) -> None:
    """Kubernetes updates a mounted Secret by swapping a symlink."""
    clock = FakeClock()
    for name in ("1", "2"):
        (tmp_path / name).mkdir()
        replace_file(tmp_path / name / "n", name)
    (tmp_path / "data").symlink_to("1")
    (tmp_path / "n").symlink_to("data/n")
    watched = _watched(tmp_path / "n", clock, WarningLog())
    (tmp_path / "next").symlink_to("2")
    (tmp_path / "next").replace(tmp_path / "data")
    clock.now += 1
    assert watched.current() == 2


@pytest.mark.parametrize(
    ("kind", "message"),
    [
        ("none", "cannot read"),
        ("directory", "not a regular file"),
        ("pipe", "not a regular file"),
        ("large", "the file is larger than 1 MiB"),
        ("open", "world-writable"),
    ],
)
def test_rejects_unsafe_file(tmp_path: Path, kind: str, message: str) -> None:
    path = tmp_path / "n"
    if kind == "directory":
        path.mkdir()
    elif kind == "pipe":
        os.mkfifo(path)
    elif kind == "large":
        path.write_bytes(b"1" * ((1 << 20) + 1))
    elif kind == "open":
        replace_file(path, "1", 0o602)
    with pytest.raises(InvalidFileError, match=message):
        _watched(path, FakeClock(), WarningLog())


def test_accepts_file_of_the_largest_size(tmp_path: Path) -> None:
    path = replace_file(tmp_path / "n", "1".ljust(1 << 20))
    assert _watched(path, FakeClock(), WarningLog()).current() == 1


def test_readers_do_not_wait_for_reload(tmp_path: Path) -> None:
    clock, path = FakeClock(), replace_file(tmp_path / "n", "1")
    reading, go_on = threading.Event(), threading.Event()

    def slow(path: str, data: bytes) -> int:
        if data == b"2":
            reading.set()
            assert go_on.wait(60)
        return _number(path, data)

    watched = WatchedFile(str(path), slow, WarningLog(), clock, private=False)
    replace_file(path, "2")
    clock.now += 1
    reader = threading.Thread(target=watched.current)
    reader.start()
    assert reading.wait(60)
    clock.now += 1
    assert watched.current() == 1
    go_on.set()
    reader.join()
    assert watched.current() == 2
