from __future__ import annotations

import errno
import fcntl
import shutil
import subprocess
import sys
import threading
from typing import TYPE_CHECKING, Any

import pytest

from kagent_render.fs import OutputError
from kagent_render.output.disk import DiskOutput, lock_output
from tests.support import REPOSITORY

if TYPE_CHECKING:
    from pathlib import Path


def fail_on_wait() -> None:
    pytest.fail("the lock should have been free")


def test_lock_creates_no_files(tmp_path: Path) -> None:
    with DiskOutput(tmp_path, "rendered") as output:
        for _ in range(2):
            with lock_output(output, fail_on_wait):
                assert list(tmp_path.rglob("*")) == [tmp_path / "rendered"]


def test_second_lock_waits_then_times_out(tmp_path: Path) -> None:
    waits: list[str] = []
    with DiskOutput(tmp_path, "rendered") as first, DiskOutput(tmp_path, "rendered") as second:
        with (
            lock_output(first, fail_on_wait),
            pytest.raises(OutputError, match="locked by another kagent-render") as caught,
            lock_output(second, lambda: waits.append("waiting"), timeout=0.1),
        ):
            pytest.fail("both runs acquired the lock")
        assert waits == ["waiting"]
        assert caught.value.hint
        with lock_output(second, fail_on_wait):
            assert waits == ["waiting"]


def test_second_lock_succeeds_after_release(tmp_path: Path) -> None:
    order: list[str] = []
    with DiskOutput(tmp_path, "rendered") as first, DiskOutput(tmp_path, "rendered") as second:
        waiting = threading.Event()

        def follow() -> None:
            with lock_output(second, waiting.set):
                order.append("second")

        thread = threading.Thread(target=follow)
        with lock_output(first, fail_on_wait):
            thread.start()
            assert waiting.wait(30)
            order.append("first")
        thread.join(30)
    assert order == ["first", "second"]


def test_different_directories_lock_independently(tmp_path: Path) -> None:
    with (
        DiskOutput(tmp_path, "one") as one,
        DiskOutput(tmp_path, "two") as two,
        lock_output(one, fail_on_wait),
        lock_output(two, fail_on_wait),
    ):
        assert (tmp_path / "one").is_dir()


HOLDER = """
import sys
from kagent_render.output.disk import DiskOutput, lock_output
with DiskOutput(sys.argv[1], "rendered") as output, lock_output(output, lambda: None):
    print("held", flush=True)
    sys.stdin.read()
"""


def test_lock_is_released_when_process_is_killed(tmp_path: Path) -> None:
    with subprocess.Popen(
        [sys.executable, "-c", HOLDER, str(tmp_path)],
        cwd=REPOSITORY,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as holder:
        assert holder.stdout is not None
        assert holder.stdout.readline() == b"held\n"
        with DiskOutput(tmp_path, "rendered") as output:
            with pytest.raises(OutputError), lock_output(output, lambda: None, timeout=0):
                pytest.fail("both processes acquired the lock")
            holder.kill()
            holder.wait()
            with lock_output(output, fail_on_wait):
                assert holder.returncode


def test_replaced_directory_is_locked_again(tmp_path: Path) -> None:
    with DiskOutput(tmp_path, "rendered") as first, DiskOutput(tmp_path, "rendered") as second:

        def replace() -> None:
            shutil.rmtree(tmp_path / "rendered")

        with lock_output(first, fail_on_wait), lock_output(second, replace):
            assert (tmp_path / "rendered").is_dir()


@pytest.mark.parametrize("number", [errno.EBADF, errno.ENOLCK, errno.ENOTSUP])
def test_unsupported_flock_is_ignored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, number: int) -> None:
    def flock(*_: Any) -> None:
        raise OSError(number, "no")

    monkeypatch.setattr(fcntl, "flock", flock)
    with DiskOutput(tmp_path, "rendered") as output, lock_output(output, fail_on_wait):
        assert (tmp_path / "rendered").is_dir()
