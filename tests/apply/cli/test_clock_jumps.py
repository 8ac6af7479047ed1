"""Test that the server tolerates wall clock jumps of several hours in either direction."""

from __future__ import annotations

import shutil
import signal
import subprocess
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from tests.apply.backends.substrate.fake_control import HANG
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.serving import Served, serve
from tests.apply.cli.real_server import AGENT, TIMEOUT, ServerProcess, commit
from tests.apply.cli.substrates import is_serving
from tests.apply.e2e.client import Client
from tests.apply.shipped import ShippedSettings
from tests.apply.store.conftest import BOTH
from tests.polling import wait_until
from tests.running import EXAMPLE
from tests.support import skip_or_fail

pytestmark = [pytest.mark.process, pytest.mark.server]

HOUR = 3600
HERE = ("-n", "agent-team")


@dataclass(frozen=True)
class Scene:
    """A server with an adjustable wall clock, and its fake Substrate."""

    server: ServerProcess
    control: V1Control
    served: Served
    clock: Path
    shipped: ShippedSettings

    def jump(self, hours: int) -> None:
        """Set the server's clock offset."""
        with self.clock.open("r+b") as file:
            file.write((hours * HOUR).to_bytes(8, "little", signed=True))

    def reply(self, command: str, *args: str) -> Any:
        return self.server.reply(command, *HERE, *args)


@pytest.fixture(scope="module")
def clock_library(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Compile the library that offsets the clock."""
    compiler = shutil.which("cc")
    if compiler is None:
        skip_or_fail("no C compiler on PATH")
    built = tmp_path_factory.mktemp("clock") / "shifted_clock.so"
    source = Path(__file__).with_name("shifted_clock.c")
    subprocess.run([str(compiler), "-O1", "-fPIC", "-shared", "-o", str(built), str(source)], check=True)
    return built


@pytest.fixture(scope="module", params=BOTH)
def scene(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, clock_library: Path
) -> Iterator[Scene]:
    """Run a server on SQLite, whose clock jumps with it, or on PostgreSQL, whose clock does not."""
    store = "" if request.param == "sqlite" else request.getfixturevalue("postgresql_server").fresh_database()
    place = tmp_path_factory.mktemp("jumps")
    clock, shipped = place / "clock", ShippedSettings(place / "run")
    clock.write_bytes(bytes(8))
    repository, control = commit(place / "repository", EXAMPLE), V1Control()
    env = {"LD_PRELOAD": str(clock_library), "SHIFTED_CLOCK": str(clock)}
    with serve(control) as (served, port):
        flags = ("--substrate", f"dns:///127.0.0.1:{port}", "--substrate-plaintext")
        with shipped.serve_on(store, "--repo", str(repository), *flags, env=env) as server:
            wait_until(lambda: is_serving(server))
            yield Scene(server, control, served, clock, shipped)
            assert server.end(signal.SIGTERM) == 0
            assert "Traceback" not in server.log_text


@pytest.fixture(autouse=True)
def _reset_clock(scene: Scene) -> Iterator[None]:
    scene.jump(0)
    yield
    scene.jump(0)


def _times(made: Any) -> tuple[datetime, datetime]:
    created, updated = (datetime.fromisoformat(made[name]) for name in ("createdAt", "updatedAt"))
    return created, updated


def test_timestamps_never_decrease(scene: Scene) -> None:
    made = scene.reply("create", *AGENT[2:], "--request-id", "times")["agentInstance"]
    seen = [_times(made)]
    for hours, command in ((-5, "suspend"), (5, "resume"), (-5, "suspend"), (0, "resume"), (3, "delete")):
        scene.jump(hours)
        seen.append(_times(scene.reply(command, made["id"])["agentInstance"]))
    assert len({created for created, _ in seen}) == 1
    updated = [updated for _, updated in seen]
    assert updated == sorted(updated)
    assert all(created <= updated for created, updated in seen)
    assert (updated[2] - updated[0]).total_seconds() >= 5 * HOUR


def test_pagination_is_unaffected(scene: Scene) -> None:
    made = []
    for number, hours in enumerate((0, 7, -7, 2, -2)):
        scene.jump(hours)
        made.append(
            scene.reply("create", *AGENT[2:], "--request-id", f"page-{number}")["agentInstance"]["id"]
        )
    listed, token = list[str](), ""
    client = Client(scene.server.address, scene.shipped.token, scene.shipped.ca_file)
    for hours in (9, -9, 4, -4, 0):
        scene.jump(hours)
        page = {"limit": 1, "page_token": token}
        reply = client.call("ListAgentInstances", namespace="agent-team", page=page).message
        listed += [found.id for found in reply.agent_instances]
        token = reply.page.next_page_token
    client.close()
    assert (listed, token) == (sorted(made), "")
    for number in made:
        scene.reply("delete", number)


@pytest.mark.parametrize("hours", [6, -6])
def test_operation_in_progress_runs_once(scene: Scene, hours: int) -> None:
    """With SQLite, the jump makes the lease appear either expired or valid for hours."""
    scene.served.release.clear()
    scene.control.fail("CreateActorEgressPolicy", HANG)
    args = ("create", *AGENT, "--request-id", f"held{hours}", "-o", "json")
    thread = threading.Thread(target=scene.server.call, args=args)
    thread.start()
    assert scene.served.hanging.acquire(timeout=TIMEOUT)
    before = len(scene.control.actors)
    scene.jump(hours)
    scene.served.release.set()
    thread.join(TIMEOUT)
    made = scene.reply("create", *AGENT[2:], "--request-id", f"held{hours}")["agentInstance"]
    assert made["state"].endswith("READY")
    assert len(scene.control.actors) == before == 2
    scene.reply("delete", made["id"])
    assert not scene.control.actors
