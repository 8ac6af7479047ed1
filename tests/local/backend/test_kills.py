"""Kill the local backend with SIGKILL, and check that no actor is lost and no process is left behind."""

from __future__ import annotations

import itertools
import os
import random
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from kagent_apply.backends.driver import ActorName, ActorState
from kagent_apply.model.instance import Snapshot
from tests.local.backend.processes import PROGRAM, TIMEOUT, create, living, member, open_driver
from tests.polling import wait_until
from tests.support import REPOSITORY

pytestmark = pytest.mark.process


def work(directory: Path, behaviour: str, prefix: str) -> None:
    """Create, start, copy and delete actors until killed. Print what each call acknowledged."""
    driver = open_driver(directory, [*PROGRAM, behaviour])
    for number in itertools.count():
        actor = create(driver, name := f"{prefix}{number}")
        (directory / "backend/actors" / name / "data/note").write_text(name)
        driver.resume(actor, TIMEOUT)
        print("keep" if number % 2 == 0 else "temporary", name, actor.uid, flush=True)
        if behaviour != "serve":
            signal.pause()
        if number % 2:
            snapshot = driver.save_snapshot(driver.suspend(actor, TIMEOUT), name, TIMEOUT)
            print("snapshot", name, snapshot.uid, flush=True)
            driver.delete(actor, TIMEOUT)
            print("deleted", name, "-", flush=True)


@contextmanager
def _working(directory: Path, behaviour: str, prefix: str, lines: int) -> Iterator[list[list[str]]]:
    """Run `work` until it has printed `lines` lines and the block has ended. Collect all that it printed."""
    command = [
        sys.executable,
        "-m",
        "tests.local.backend.test_kills",
        str(directory),
        behaviour,
        prefix,
    ]
    env = {**os.environ, "PYTHONPATH": str(REPOSITORY)}
    with subprocess.Popen(command, cwd=REPOSITORY, stdout=subprocess.PIPE, text=True, env=env) as process:
        assert process.stdout is not None
        try:
            printed = [process.stdout.readline().split() for _ in range(lines)]
            yield printed
        finally:
            process.kill()
        printed += [line.split() for line in process.stdout if line.endswith("\n")]
    assert process.returncode == -signal.SIGKILL


@pytest.mark.parametrize("behaviour", ["stubborn", "generations"])
def test_reopening_waits_for_old_actors_to_exit(tmp_path: Path, behaviour: str) -> None:
    with _working(tmp_path, behaviour, "a", 1):
        assert living(tmp_path)
    with closing(open_driver(tmp_path, [*PROGRAM, "serve"])):
        assert living(tmp_path) == []


def test_acknowledged_changes_survive(tmp_path: Path) -> None:
    for round_number, prefix in enumerate("abcd"):
        with _working(tmp_path, "serve", prefix, 3 + round_number) as acknowledged:
            time.sleep(random.uniform(0, 0.05))  # Moves the kill between the calls.
        wait_until(lambda: not living(tmp_path))
        with closing(open_driver(tmp_path, [*PROGRAM, "serve"])) as driver:
            assert list(tmp_path.glob("backend/tmp/*")) == []
            for kind, name, uid in acknowledged:
                actor = driver.actor(ActorName("team", name), TIMEOUT)
                if kind == "deleted":
                    assert actor is None
                elif kind == "keep":
                    assert actor is not None
                    assert (actor.uid, actor.state) == (uid, ActorState.SUSPENDED)
                    assert (tmp_path / "backend/actors" / name / "data/note").read_text() == name
                elif kind == "snapshot":
                    driver.restore(ActorName("team", f"fork-{name}"), member(), Snapshot(name, uid), TIMEOUT)
                    assert (tmp_path / f"backend/actors/fork-{name}/data/note").read_text() == name


if __name__ == "__main__":
    work(Path(sys.argv[1]), *sys.argv[2:])


_KILLED_ECHO = """
import os, pathlib, signal, sys
from kagent_local.backend.directories import Directories
from kagent_local.backend.echo import EchoRunner
runner = EchoRunner(Directories(pathlib.Path(sys.argv[1]), 0))
os.kill(os.getpid(), signal.SIGKILL)
"""


def test_sockets_of_killed_echo_agents_do_not_pile_up(tmp_path: Path) -> None:
    state = tmp_path / ("too-long-for-a-socket" * 6)
    for _ in range(2):
        assert subprocess.call([sys.executable, "-c", _KILLED_ECHO, state]) == -signal.SIGKILL
        assert len(list(state.rglob("*.sock"))) == 1
