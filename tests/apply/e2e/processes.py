"""Run the server as a subprocess."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from tests.support import REPOSITORY

TIMEOUT = 60.0


@dataclass
class Process:
    """A subprocess, its address and its output."""

    running: subprocess.Popen[str]
    address: str = ""
    lines: list[str] = field(default_factory=list)

    def until_ready(self) -> Process:
        """Wait for the address in the output, then keep draining the pipe in the background."""
        stream = self.running.stderr
        assert stream is not None
        for line in stream:
            self.lines.append(line)
            if "ready on " in line:
                self.address = line.split()[-1]
                threading.Thread(target=lambda: self.lines.extend(stream), daemon=True).start()
                return self
        raise AssertionError(f"the process exited: {self.lines}")

    def end(self) -> None:
        """Stop the process with SIGTERM and assert a clean exit."""
        self.running.send_signal(signal.SIGTERM)
        assert self.running.wait(TIMEOUT) == 0, self.lines

    def kill(self) -> None:
        """Kill the process."""
        self.running.kill()
        self.running.wait(TIMEOUT)


@contextmanager
def serving(state: Path, *args: str) -> Iterator[Process]:
    """Run `kagent-apply serve` on a free port."""
    command = [sys.executable, "-m", "kagent_apply.cli.main", "serve", "--listen", "127.0.0.1:0"]
    command += ["--state", str(state), "--log-format", "text", *args]
    own = {name: value for name, value in os.environ.items() if not name.startswith("KAGENT_APPLY_")}
    env = {**own, "PYTHONPATH": str(REPOSITORY)}
    with subprocess.Popen(command, text=True, cwd=REPOSITORY, env=env, stderr=subprocess.PIPE) as running:
        try:
            yield Process(running).until_ready()
        finally:
            running.kill()
