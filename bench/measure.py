"""Timing, process measurement and result types."""

from __future__ import annotations

import os
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping


Timer = Callable[[], float]
"""Does the work once and returns the elapsed seconds."""

PYTHON = sys.executable
PROGRAM = str(Path(sys.executable).with_name("kagent-render"))
KUBECTL = str(Path(sys.executable).with_name("kubectl"))


@dataclass(frozen=True, slots=True)
class Ratio:
    """The median ratio of paired measurements, and the baseline's median in seconds."""

    value: float
    baseline_seconds: float


def alternate(subject: Timer, baseline: Timer, rounds: int) -> Ratio:
    """Time both sides alternately, so that background load affects both. The first round is a warm-up."""
    subject(), baseline()
    pairs = [(subject(), baseline()) for _ in range(rounds)]
    return Ratio(
        statistics.median(measured / reference for measured, reference in pairs),
        statistics.median(reference for _, reference in pairs),
    )


@dataclass(frozen=True, slots=True)
class Size:
    """The workload size. Budgets apply to the defaults."""

    templates: int = 1000
    factor: int = 10
    rounds: int = 5
    plugins: int = 50


@dataclass(frozen=True, slots=True)
class Result:
    """One benchmark result, with a description of its baseline."""

    name: str
    ratio: float
    budget: float
    baseline: str


def ratio_result(name: str, ratio: Ratio, budget: float, baseline: str) -> Result:
    """Build a result from a paired measurement."""
    return Result(name, ratio.value, budget, f"{baseline}, {ratio.baseline_seconds:.3f} s")


SERVICE_PROGRAM = (PYTHON, "-m", "kagent_apply.cli.main")


@dataclass(frozen=True, slots=True)
class ProcessUsage:
    """The wall time and peak memory of a process, and the CPU time of it and its children."""

    seconds: float
    bytes: int
    cpu_seconds: float


def kustomize_command() -> tuple[str, str]:
    """Return the program and subcommand that build a kustomization."""
    return (program, "build") if (program := shutil.which("kustomize")) else (KUBECTL, "kustomize")


def run(*command: str, status: int = 0, environment: Mapping[str, str] | None = None) -> ProcessUsage:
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
    return ProcessUsage(seconds, usage.ru_maxrss * 1024, usage.ru_utime + usage.ru_stime)


def _environment() -> dict[str, str]:
    """Return the environment with bytecode caching enabled, as for an installed program."""
    return {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}


def collector_script(thresholds: tuple[int, ...]) -> str:
    """Return Python code that gives a baseline the garbage collector settings of one of our commands."""
    return f"import atexit, gc\ngc.set_threshold(*{thresholds})\natexit.register(gc.freeze)\n"


def capture_output(*command: str) -> str:
    """Run a command and return its stdout."""
    return subprocess.run(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, check=True, text=True
    ).stdout
