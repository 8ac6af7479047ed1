from __future__ import annotations

import os
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

PYTHON = sys.executable
PROGRAM = str(Path(sys.executable).with_name("kagent-render"))
SERVICE_PROGRAM = (PYTHON, "-m", "kagent_apply.cli.main")
KUBECTL = str(Path(sys.executable).with_name("kubectl"))


@dataclass(frozen=True, slots=True)
class Taken:
    """The wall time and peak memory of a process."""

    seconds: float
    bytes: int


def run(*command: str, status: int = 0, environment: Mapping[str, str] | None = None) -> Taken:
    """Run and measure a command. Raise RuntimeError if its exit code is not `status`."""
    start = time.perf_counter()
    process = subprocess.Popen(
        command,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        env={**_environment(), **(environment or {})},
    )
    assert process.stderr is not None
    with process.stderr:
        stderr = process.stderr.read().decode()
    _, wait_status, usage = os.wait4(process.pid, 0)
    seconds = time.perf_counter() - start
    process.returncode = os.waitstatus_to_exitcode(wait_status)
    if process.returncode != status:
        raise RuntimeError(
            f"`{' '.join(command)}` ended with {process.returncode} instead of {status}: {stderr}"
        )
    return Taken(seconds, usage.ru_maxrss * 1024)


def _environment() -> dict[str, str]:
    """Return the environment with bytecode caching enabled, as for an installed program."""
    return {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}


def printed(*command: str) -> str:
    """Run a command and return its stdout."""
    return subprocess.run(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, check=True, text=True
    ).stdout
