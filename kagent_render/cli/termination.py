"""Handle SIGTERM in `generate` without truncating its output.

On a timeout, Argo CD sends SIGTERM and then SIGKILL 5 seconds later. The handler exits directly instead of
raising an exception, because cleanup code could delay the exit.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Final, NoReturn

from kagent_render.errors import RenderError

_STDOUT_GRACE_SECONDS: Final = 2.0
"""How long a write to stdout may continue after SIGTERM."""

_STDERR_GRACE_SECONDS: Final = 1
"""How long to wait, after SIGTERM, for the exit message to be written to stderr."""

_STDERR: Final = 2


class SigtermHandler:
    """Exits on SIGTERM, after letting a write to stdout finish if one is in progress."""

    def __init__(self) -> None:
        self._writing = False
        self._signalled = False

    def write_output(self, data: bytes) -> None:
        """Write `data` to stdout. If SIGTERM arrives, allow 2 seconds to finish before exiting.

        Raises:
            RenderError: stdout is closed or cannot be written.
        """
        self._writing = True
        try:
            _write_stdout(data)
        finally:
            self._writing = False
            if self._signalled:
                _terminate("terminated: the output was written")

    def handle(self, _number: int, _frame: FrameType | None) -> None:
        """Exit on SIGTERM. If stdout is being written, first give the write a short time to finish."""
        if not self._writing:
            _terminate("terminated: nothing was written")
        if not self._signalled:
            self._signalled = True
            signal.signal(signal.SIGALRM, _on_grace_expired)
            signal.setitimer(signal.ITIMER_REAL, _STDOUT_GRACE_SECONDS)


@contextmanager
def handle_sigterm() -> Iterator[SigtermHandler]:
    """Install a `SigtermHandler` for the block. This has no effect outside the main thread."""
    handler = SigtermHandler()
    if threading.current_thread() is not threading.main_thread():
        yield handler
        return
    previous = signal.signal(signal.SIGTERM, handler.handle)
    try:
        yield handler
    finally:
        signal.signal(signal.SIGTERM, previous)


def _write_stdout(data: bytes) -> None:
    # Python sets sys.stdout to None if the descriptor was closed at startup.
    if sys.stdout is None:
        raise RenderError("stdout is closed", "redirect stdout to a file or a pipe")
    try:
        sys.stdout.buffer.write(data)
        sys.stdout.buffer.flush()
    except BrokenPipeError:
        raise
    except OSError as error:
        cause = (error.strerror or "unknown error").lower()
        raise RenderError(f"cannot write to stdout: {cause}") from None


def _on_grace_expired(_number: int, _frame: FrameType | None) -> None:
    _terminate("terminated: the output is incomplete because stdout was read too slowly")


def _terminate(line: str) -> NoReturn:
    """Print `line` to stderr and exit by SIGTERM, so that the parent process sees that signal."""
    signal.signal(signal.SIGALRM, signal.SIG_DFL)
    signal.alarm(_STDERR_GRACE_SECONDS)
    with contextlib.suppress(OSError):
        os.write(_STDERR, f"{line}\n".encode())
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    os.kill(os.getpid(), signal.SIGTERM)
    os._exit(128 + signal.SIGTERM)  # reached only as PID 1, which ignores unhandled signals
