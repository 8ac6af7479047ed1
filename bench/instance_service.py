"""Start the servers for the service benchmarks."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.measure import PYTHON, SERVICE_PROGRAM, run
from bench.workspace import IDENTITY

EXAMPLE = Path(__file__).parents[1] / "examples" / "incident"
_READY = re.compile(rb"ready on 127\.0\.0\.1:(\d+)")


@dataclass(frozen=True, slots=True)
class Server:
    """A running kagent-apply server and its state directory."""

    address: str
    pid: int
    state: Path


@contextmanager
def run_server(directory: Path, *flags: str, echo: bool = True) -> Iterator[Server]:
    """Serve examples/incident in a separate process, by default with echo actors."""
    repository, state = commit_example(directory / "repository"), directory / "state"
    command = [*SERVICE_PROGRAM, "serve", "--listen", "127.0.0.1:0", *(["--echo"] if echo else [])]
    command += ["--repo", str(repository), "--state", str(state), *flags]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE) as server:
        try:
            yield Server(f"127.0.0.1:{_port(server)}", server.pid, state)
        finally:
            server.send_signal(signal.SIGTERM)
            server.wait()


@contextmanager
def one_row_server(url: str) -> Iterator[str]:
    """Start the baseline server and yield its address."""
    command = [PYTHON, "-m", "bench.one_row_server", url]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
        assert server.stdin is not None
        assert server.stdout is not None
        try:
            yield f"127.0.0.1:{int(server.stdout.readline())}"
        finally:
            server.stdin.close()


def commit_example(directory: Path) -> Path:
    """Create a Git repository from the example, unless it already exists."""
    if not directory.exists():
        shutil.copytree(EXAMPLE, directory)
        for command in (
            ["init", "--quiet"],
            ["add", "."],
            [*IDENTITY, "commit", "--quiet", "--message", "all"],
        ):
            run("git", "-C", str(directory), *command)
    return directory


def _port(server: subprocess.Popen[bytes]) -> int:
    """Read the port from the server's log and discard the rest of the log."""
    assert server.stderr is not None
    seen = b""
    for line in server.stderr:
        seen += line
        if found := _READY.search(line):
            threading.Thread(target=server.stderr.read, daemon=True).start()
            return int(found[1])
    raise RuntimeError(f"the server did not start: {seen.decode()}")
