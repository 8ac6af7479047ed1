"""Run programs in a pseudo-terminal."""

from __future__ import annotations

import codecs
import os
import pty
import re
import select
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

_MAX_SILENCE_SECONDS = 180
_QUESTION_WITH_DEFAULT = re.compile(r" \[\S+\]: \Z")  # as in `target [ateapi/v1]: `
_APPROVAL_QUESTION = "? [y / n / n REASON] "


@dataclass
class TerminalProcess:
    """A running program and its output so far."""

    process: subprocess.Popen[bytes]
    terminal: int
    shown: str = ""
    decoder: codecs.IncrementalDecoder = field(
        default_factory=lambda: codecs.getincrementaldecoder("utf-8")(errors="replace")
    )

    def until_line(self, text: str, start: int = 0) -> int:
        """Read until a complete line after the offset `start` contains `text`, and return where it ends.

        Fail if the program exits first.
        """
        while "\n" not in self.shown[start:].partition(text)[2]:
            assert self._read(), self.shown
        return self.shown.index("\n", self.shown.index(text, start)) + 1

    def until(self, text: str) -> None:
        """Read until the output contains `text`. Fail if the program exits first."""
        while text not in self.shown:
            assert self._read(), self.shown

    def rest(self) -> str:
        """Read until the program exits and return all output. Accept defaults, and approve tool calls."""
        while self._read():
            if _QUESTION_WITH_DEFAULT.search(self.shown):
                os.write(self.terminal, b"\n")
            elif self.shown.endswith(_APPROVAL_QUESTION):
                os.write(self.terminal, b"y\n")
        return self.shown

    def _read(self) -> bool:
        readable, _, _ = select.select([self.terminal], [], [], _MAX_SILENCE_SECONDS)
        assert readable, f"the program has printed nothing more after this:\n{self.shown}"
        try:
            data = os.read(self.terminal, 1 << 16)
        except OSError:  # Linux returns EIO after the program closes the terminal
            return False
        # A read can end in the middle of a character, or between a carriage return and its line feed.
        self.shown = (self.shown + self.decoder.decode(data)).replace("\r\n", "\n")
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
