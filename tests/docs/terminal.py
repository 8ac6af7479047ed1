"""Run programs in a pseudo-terminal."""

from __future__ import annotations

import os
import pty
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path


@dataclass
class TerminalProcess:
    """A running program and its output so far."""

    process: subprocess.Popen[bytes]
    terminal: int
    shown: str = ""

    def until_line(self, text: str) -> None:
        """Read until a complete line contains `text`. Fail if the program exits first."""
        while "\n" not in self.shown.partition(text)[2]:
            assert self._read(), self.shown

    def until(self, text: str) -> None:
        """Read until the output contains `text`. Fail if the program exits first."""
        while text not in self.shown:
            assert self._read(), self.shown

    def rest(self) -> str:
        """Read until the program exits and return all output."""
        while self._read():
            pass
        return self.shown

    def _read(self) -> bool:
        try:
            data = os.read(self.terminal, 1 << 16)
        except OSError:  # Linux returns EIO after the program closes the terminal
            return False
        self.shown += data.decode(errors="replace").replace("\r\n", "\n")
        return bool(data)


@contextmanager
def run_in_terminal(
    command: Sequence[str], directory: Path, env: Mapping[str, str]
) -> Iterator[TerminalProcess]:
    """Run a program in a terminal with 120 columns and no color."""
    primary, secondary = pty.openpty()
    given = {"PATH": os.environ["PATH"], "COLUMNS": "120", "NO_COLOR": "1", **env}
    with subprocess.Popen(
        command, stdin=secondary, stdout=secondary, stderr=secondary, cwd=directory, env=given
    ) as process:
        os.close(secondary)
        try:
            yield TerminalProcess(process, primary)
        finally:
            process.terminate()
            process.wait()
            os.close(primary)
