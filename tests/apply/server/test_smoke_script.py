"""Test that `examples/cluster/smoke.sh` cleans up after an interrupt."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from signal import SIGHUP, SIGINT, SIGTERM, Signals
from typing import Any

import pytest

from kagent_apply import Client
from kagent_apply.instances.checkpoints import Checkpoints
from kagent_apply.instances.service import Operations
from kagent_runtime.engine import TurnState
from tests.apply.server.pool import Pool
from tests.support import REPOSITORY

pytestmark = pytest.mark.process

_INTERRUPTS: dict[str, tuple[type, str, Signals]] = {
    "create": (Operations, "create", SIGINT),
    "talk": (TurnState, "count_request", SIGINT),
    "checkpoint": (Checkpoints, "create", SIGTERM),
    "fork": (Checkpoints, "fork", SIGHUP),
    "delete": (Operations, "delete", SIGINT),
}
"""Each step, a method that runs while the script waits for that step, and the signal to send from there."""


@pytest.mark.long
@pytest.mark.parametrize("step", _INTERRUPTS)
def test_interrupt_leaves_nothing_behind(step: str, pool: Pool, monkeypatch: pytest.MonkeyPatch) -> None:
    owner, name, signal = _INTERRUPTS[step]
    method = getattr(owner, name)
    sent: list[Signals] = []

    def interrupt(*arguments: Any, **options: Any) -> Any:
        os.killpg(script.pid, signal)  # A terminal signals the whole process group.
        sent.append(signal)
        return method(*arguments, **options)

    monkeypatch.setattr(owner, name, interrupt)
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), os.pathsep)
    address = pool.replica().server.address
    # A shell cannot trap a signal that its parent ignores, as under `nohup`.
    command = ["env", "--default-signal", str(REPOSITORY / "examples/cluster/smoke.sh"), "assistant"]
    script = subprocess.Popen(
        [*command, "--server", address], stderr=subprocess.PIPE, text=True, start_new_session=True
    )
    _, errors = script.communicate()
    assert sent
    with Client(address) as client:
        assert not client.list_instances().agent_instances, errors
        assert not client.list_checkpoints().checkpoints, errors
    assert not pool.control.actors
    if step == "delete":
        assert script.returncode == 0, errors
    else:
        assert script.returncode == 1
        assert f"FAILED at the step '{step}'" in errors
