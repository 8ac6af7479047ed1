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
    from collections.abc import Iterator, Mapping, Sequence


Timer = Callable[[], float]
"""Does the work once and returns the elapsed seconds."""

_MIN_ROUNDS = 3
_ENOUGH_SECONDS = 15

PYTHON = sys.executable
PROGRAM = str(Path(sys.executable).with_name("kagent-render"))
KUBECTL = str(Path(sys.executable).with_name("kubectl"))


@dataclass(frozen=True, slots=True)
class Ratio:
    """The median ratio of paired measurements, and the baseline's median in seconds."""

    value: float
    baseline_seconds: float


def take_rounds(rounds: int) -> Iterator[int]:
    """Count up to `rounds`. A slow measurement ends early, so that the whole run stays short."""
    started = time.monotonic()
    for number in range(rounds):
        if number >= _MIN_ROUNDS and time.monotonic() - started > _ENOUGH_SECONDS:
            return
        yield number


def alternate(subject: Timer, baseline: Timer, rounds: int) -> Ratio:
    """Time both sides alternately, so that background load affects both. The first round is a warm-up."""
    return alternate_all([subject], baseline, rounds)[0]


def alternate_all(subjects: Sequence[Timer], baseline: Timer, rounds: int) -> list[Ratio]:
    """Compare each subject as `alternate` does, but time their common baseline only once per round."""
    for timer in (*subjects, baseline):
        timer()
    references, ratios = [], []
    for _ in take_rounds(rounds):
        measured = [subject() for subject in subjects]
        references.append(baseline())
        ratios.append([seconds / references[-1] for seconds in measured])
    reference = statistics.median(references)
    return [Ratio(statistics.median(column), reference) for column in zip(*ratios, strict=True)]


@dataclass(frozen=True, slots=True)
class Size:
    """The workload size. Budgets apply to the defaults."""

    templates: int = 1000
    factor: int = 10
    rounds: int = 7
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
    """The wall time of a process, and the CPU time of it and its children."""

    seconds: float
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
    return ProcessUsage(seconds, usage.ru_utime + usage.ru_stime)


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


_MEASURE_CHILD = """
import resource, subprocess, sys, time
start = time.perf_counter()
subprocess.run(sys.argv[1:], check=True, capture_output=True)
print(time.perf_counter() - start, resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)
"""


def measure_peak(*command: str, environment: Mapping[str, str]) -> tuple[float, int]:
    """Return the wall time of a command in seconds, and its peak memory in bytes.

    On Linux, a process inherits the peak of its parent, so a small process in between starts the command.
    """
    variables = {**_environment(), **environment}
    output = subprocess.check_output([PYTHON, "-c", _MEASURE_CHILD, *command], env=variables)
    seconds, kibibytes = output.split()
    return float(seconds), int(kibibytes) * 1024
