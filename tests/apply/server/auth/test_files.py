"""Test reloading of configuration files."""

from __future__ import annotations

import os
import threading
from pathlib import Path

import pytest

from kagent_apply.server.auth.files import MAX_FILE_BYTES, FileProblem, InvalidFileError, WatchedFile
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


def test_reload_is_unconditional(tmp_path: Path) -> None:
    read: list[bytes] = []
    path = replace_file(tmp_path / "n", "1")
    watched = WatchedFile(
        str(path), lambda _, data: read.append(data), WarningLog(), FakeClock(), private=False
    )
    watched.reload()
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
        path.write_bytes(b"1" * (MAX_FILE_BYTES + 1))
    elif kind == "open":
        replace_file(path, "1", 0o666)
    with pytest.raises(InvalidFileError, match=message):
        _watched(path, FakeClock(), WarningLog())


def test_readers_do_not_wait_for_reload(tmp_path: Path) -> None:
    clock, path = FakeClock(), replace_file(tmp_path / "n", "1")
    reading, go_on = threading.Event(), threading.Event()

    def slow(path: str, data: bytes) -> int:
        if data == b"2":
            reading.set()
            assert go_on.wait(300)
        return _number(path, data)

    watched = WatchedFile(str(path), slow, WarningLog(), clock, private=False)
    replace_file(path, "2")
    clock.now += 1
    reader = threading.Thread(target=watched.current)
    reader.start()
    assert reading.wait(60)
    assert watched.current() == 1
    go_on.set()
    reader.join()
    assert watched.current() == 2
