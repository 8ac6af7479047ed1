"""Run `actor_program` in the local backend and inspect its processes."""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence
from pathlib import Path

from kagent_apply.backends.driver import ActorName, ObservedActor
from kagent_apply.model.instance import PreparedMember
from kagent_local.backend.commands import LocalCommand
from kagent_local.backend.directories import Directories
from kagent_local.backend.driver import LocalDriver, LocalOptions
from kagent_local.backend.processes import ProcessRunner
from tests.apply.backends.substrate import harness
from tests.local.backend import actor_program

PROGRAM = [sys.executable, actor_program.__file__]
IMAGE = f"registry.example.com/agent@sha256:{'0' * 64}"
TIMEOUT = 60.0


def member(**variables: str) -> PreparedMember:
    """Build a member with a readiness probe and the given variables."""
    env = [{"name": name, "value": value} for name, value in {"KAGENT_NAME": "agent", **variables}.items()]
    probe = {"httpGet": {"path": "/readyz"}, "timeoutSeconds": 300}
    return harness.member({"containers": [{"image": IMAGE, "env": env, "wakeupProbe": probe}]})


def open_driver(directory: Path, command: Sequence[str]) -> LocalDriver:
    """Open a backend whose actors run `command`. `PROGRAM` records its PIDs in `directory/lives`."""
    (directory / "lives").mkdir(exist_ok=True)
    directories = Directories(directory / "backend", TIMEOUT)
    commands = {IMAGE: LocalCommand(command, {"LIVES": str(directory / "lives")})}
    return LocalDriver(directories, ProcessRunner(directories, commands, os.environ), LocalOptions())


def create(driver: LocalDriver, name: str = "a", **variables: str) -> ObservedActor:
    """Create an actor that is ready to be resumed."""
    prepared = member(**variables)
    return driver.restrict(driver.create(ActorName("team", name), prepared, TIMEOUT), prepared, TIMEOUT)


def recorded_pids(directory: Path) -> list[int]:
    """Return every recorded PID."""
    return [int(path.name.rpartition(".")[2]) for path in (directory / "lives").iterdir()]


def living(directory: Path) -> list[int]:
    """Return the recorded PIDs that are still running, excluding zombies and reused PIDs."""
    return [pid for pid in recorded_pids(directory) if is_alive(pid) and _is_below(directory, pid)]


def daemons(directory: Path) -> list[int]:
    """Return the PIDs of running daemons."""
    return [
        pid
        for path in (directory / "lives").glob("daemon.*")
        if is_alive(pid := int(path.name.rpartition(".")[2])) and _is_below(directory, pid)
    ]


def is_alive(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] not in "ZX"
    except OSError:
        return False


def _is_below(directory: Path, pid: int) -> bool:
    """Return whether `pid` is a process, not a thread, with a working directory under `directory`."""
    try:
        leads = f"\nTgid:\t{pid}\n" in Path(f"/proc/{pid}/status").read_text()
        return leads and directory in Path(f"/proc/{pid}/cwd").readlink().parents
    except OSError:
        return False
