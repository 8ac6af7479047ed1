"""SIGTERM, as Argo CD sends it when time is up: one line and out, never half an output.

Argo CD sends SIGKILL 5 seconds later. Nothing here unwinds the stack: code in between could hold it up.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final, NoReturn

from kagent_render.errors import RenderError

if TYPE_CHECKING:
    from types import FrameType


_STDOUT_GRACE_SECONDS: Final = 2.0
"""Seconds that an output gets to its reader when the signal comes while it is being written."""

_STDERR_GRACE_SECONDS: Final = 1
"""Seconds for the line on stderr, whose reader may be as slow."""

_STDERR: Final = 2


class SigtermHandler:
    """What SIGTERM does: ends the program at once, or once what is being written has been."""

    def __init__(self) -> None:
        self._writing = False
        self._signalled = False

    def write_output(self, data: bytes) -> None:
        """Write to stdout; the signal waits until all of it is, but not long. Raises EnvironmentFailure."""
        self._writing = True
        try:
            _write_stdout(data)
        finally:
            self._writing = False
            if self._signalled:
                _terminate("terminated: the output was written")

    def handle(self, _number: int, _frame: FrameType | None) -> None:
        """The handler of SIGTERM."""
        if not self._writing:
            _terminate("terminated: nothing was written")
        if not self._signalled:
            self._signalled = True
            signal.signal(signal.SIGALRM, _on_grace_expired)
            signal.setitimer(signal.ITIMER_REAL, _STDOUT_GRACE_SECONDS)


@contextmanager
def handle_sigterm() -> Iterator[SigtermHandler]:
    """Handle SIGTERM as above; off the main thread, where no handler can be set, it stays as it is."""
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
    # A stream that was closed before the program began is None.
    if sys.stdout is None:
        raise RenderError("stdout is closed", "pass a file or a pipe to write to")
    try:
        sys.stdout.buffer.write(data)
        sys.stdout.buffer.flush()
    except BrokenPipeError:
        raise
    except OSError as error:
        cause = (error.strerror or "it failed").lower()
        raise RenderError(f"stdout cannot be written: {cause}") from None


def _on_grace_expired(_number: int, _frame: FrameType | None) -> None:
    _terminate("terminated: the reader of the output was too slow and has a part of it")


def _terminate(line: str) -> NoReturn:
    """Say why on stderr and die of the signal, for the parent to know; a first process cannot, and exits."""
    signal.signal(signal.SIGALRM, signal.SIG_DFL)
    signal.alarm(_STDERR_GRACE_SECONDS)
    with contextlib.suppress(OSError):
        os.write(_STDERR, f"{line}\n".encode())
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    os.kill(os.getpid(), signal.SIGTERM)
    os._exit(128 + signal.SIGTERM)
