"""Run `actor_program` in the local backend and inspect its processes."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from kagent_apply.local.commands import parse_commands
from kagent_apply.local.control import LocalControl
from kagent_apply.local.driver import open_processes
from kagent_apply.local.processes import Crash
from tests.apply.local import actor_program
from tests.apply.local.calls import IMAGE, python

PROGRAM = actor_program.__file__


def open_program(
    directory: Path,
    *behaviour: str,
    env: Mapping[str, str] | None = None,
    grace: float = 5.0,
    on_crash: Callable[[Crash], None] = lambda _crash: None,
) -> LocalControl:
    """Open a backend whose actors record their PIDs in `directory/lives`."""
    lives = directory / "lives"
    lives.mkdir(parents=True, exist_ok=True)
    entry: dict[str, Any] = {
        "command": python(PROGRAM, *behaviour),
        "env": {"LIVES": str(lives), **(env or {})},
    }
    commands, inherited = parse_commands({IMAGE: entry}), {"PATH": os.environ["PATH"]}
    return open_processes(directory / "control", commands, inherited, grace=grace, on_crash=on_crash)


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


def until(holds: Callable[[], bool], seconds: float = 15.0) -> bool:
    """Poll a condition and return whether it became true in time."""
    end = time.monotonic() + seconds
    while not (held := holds()) and time.monotonic() < end:
        time.sleep(0.01)
    return held
