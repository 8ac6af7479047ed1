"""Measure the time and memory of processes."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

_MIN_ROUNDS = 3
_ENOUGH_SECONDS = 20
_MEMORY = Path("/dev/shm")


@dataclass(frozen=True, slots=True)
class Cost:
    """The elapsed time of some work, and the CPU time that it used."""

    seconds: float
    cpu_seconds: float

    def __add__(self, other: Cost) -> Cost:
        return Cost(self.seconds + other.seconds, self.cpu_seconds + other.cpu_seconds)


def take_rounds(rounds: int) -> Iterator[int]:
    """Count up to `rounds`. A slow measurement ends early, so that the whole run stays short."""
    started = time.monotonic()
    for number in range(rounds):
        if number >= _MIN_ROUNDS and time.monotonic() - started > _ENOUGH_SECONDS:
            return
        yield number


def run(
    *command: str | Path,
    status: int = 0,
    error: str = "",
    environment: Mapping[str, str] | None = None,
    directory: Path | None = None,
) -> Cost:
    """Run a command, and return its cost with that of its children.

    Raises:
        RuntimeError: The exit code is not `status`, or standard error does not contain `error`.
    """
    start = time.perf_counter()
    process = subprocess.Popen(
        command,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        env={**user_environment(), **(environment or {})},
        cwd=directory,
    )
    assert process.stderr is not None
    with process.stderr:
        stderr = process.stderr.read().decode()
    cpu_seconds = wait(process)
    words = " ".join(map(str, command))
    if process.returncode != status:
        raise RuntimeError(f"`{words}` ended with {process.returncode} instead of {status}: {stderr}")
    if error not in stderr:
        raise RuntimeError(f"`{words}` did not say `{error}`: {stderr}")
    return Cost(time.perf_counter() - start, cpu_seconds)


def wait(process: subprocess.Popen[bytes]) -> float:
    """Wait for a process to exit, and return the CPU seconds of it and its children."""
    _, wait_status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(wait_status)
    return usage.ru_utime + usage.ru_stime


def user_environment() -> dict[str, str]:
    """Return the environment with bytecode caching enabled, as for an installed program."""
    return {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}


def read_cpu_seconds(pid: int) -> float:
    """Return the CPU time of a running process. Its clock is more precise than the ticks in /proc."""
    return time.clock_gettime(~pid << 3 | 2)  # Linux's `clock_getcpuclockid(pid)`


def read_memory(pid: int) -> int:
    """Return the resident memory of a running process, in bytes."""
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE")


def read_peak_memory(pid: int) -> int:
    """Return the most resident memory that a running process has had, in bytes."""
    return int(Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0]) << 10


_MEASURE_CHILD = """
import resource, subprocess, sys, time
start = time.perf_counter()
subprocess.run(sys.argv[1:], check=True, capture_output=True)
print(time.perf_counter() - start, resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)
"""


def measure_peak(*command: str | Path, environment: Mapping[str, str]) -> tuple[float, int]:
    """Return the wall time of a command in seconds, and its peak memory in bytes.

    On Linux, a process inherits the peak of its parent, so a small process in between starts the command.
    """
    variables = {**user_environment(), **environment}
    output = subprocess.check_output([sys.executable, "-c", _MEASURE_CHILD, *command], env=variables)
    seconds, kibibytes = output.split()
    return float(seconds), int(kibibytes) * 1024


@contextmanager
def temporary_directory() -> Iterator[Path]:
    """Create a temporary directory, in memory if possible, so that disk speed does not affect results."""
    memory = _MEMORY if os.access(_MEMORY, os.W_OK) else None
    with tempfile.TemporaryDirectory(prefix="kagent-bench-", dir=memory) as directory:
        yield Path(directory)
