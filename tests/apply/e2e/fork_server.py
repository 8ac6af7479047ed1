"""Kill and restart servers quickly, by forking them from a process that has already imported everything."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.e2e import actors
from tests.apply.e2e.agents import BOUNDARIES
from tests.apply.e2e.client import Client
from tests.polling import wait_until
from tests.ports import free_port
from tests.support import REPOSITORY


@dataclass
class ForkServer:
    """A thread-safe handle on the fork server."""

    running: subprocess.Popen[str]
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def order(self, **order: Any) -> dict[str, Any]:
        """Send a command and return the response."""
        assert self.running.stdin is not None
        assert self.running.stdout is not None
        with self._lock:
            self.running.stdin.write(json.dumps(order) + "\n")
            self.running.stdin.flush()
            reply: dict[str, Any] = json.loads(self.running.stdout.readline())
        return reply

    def start(self, **order: Any) -> dict[str, Any]:
        """Fork a child and wait until it is ready."""
        reply = self.order(start=order)
        assert "port" in reply, (Path(order["directory"]) / "log").read_text()[-3000:]
        return reply

    def kill(self, pid: int) -> None:
        """Kill a child with SIGKILL and reap it."""
        os.kill(pid, signal.SIGKILL)
        self.reap(pid)

    def reap(self, pid: int) -> None:
        """Wait for a child that was killed."""
        assert self.order(wait=pid)["status"] == -signal.SIGKILL


@contextmanager
def run_fork_server(module: str = "tests.apply.e2e.fork_server_program") -> Iterator[ForkServer]:
    """Run the fork server for the duration of the block."""
    command = [sys.executable, "-m", module]
    env = {**os.environ, "PYTHONPATH": str(REPOSITORY), "PYDANTIC_DISABLE_PLUGINS": "__all__"}
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, cwd=REPOSITORY, env=env) as running:
        try:
            yield ForkServer(running)
        finally:
            running.kill()


@dataclass
class KillableServer:
    """A server and its backend, which keep their state and addresses across restarts.

    `control` is the fake Substrate, or None for the local backend.
    """

    forker: ForkServer
    directory: Path
    settings: dict[str, Any]
    control: V1Control | None = None
    ca_file: Path | None = None
    pid: int = 0
    address: str = ""
    _control_port: int = field(default_factory=free_port)
    _connection: ExitStack = field(default_factory=ExitStack)

    def __post_init__(self) -> None:
        if self.control:
            self.restart_substrate()
        else:
            self.settings["echo"] = True

    def start(self) -> None:
        """Start the server."""
        settings = {**self.settings, "listen": self.address or f"127.0.0.1:{free_port()}"}
        child = self.forker.start(directory=str(self.directory), settings=settings)
        self.pid, self.address = child["pid"], f"127.0.0.1:{child['port']}"

    def restart_substrate(self) -> None:
        """Break Substrate's connections and open calls, and serve it again at the same address."""
        assert self.control
        self._connection.close()
        address = self._connection.enter_context(actors.substrate(self.control, self._control_port))
        self.settings |= {"substrate": address, "substrate_plaintext": True}

    def until_serving(self, client: Client) -> None:
        """Wait until all agents are served."""
        wait_until(lambda: self._problems(client) == [""] * len(BOUNDARIES))

    def arm(self, at: int) -> None:
        """Make the server kill itself after `at` more steps."""
        partial = self.directory / "arming"
        partial.write_text(str(at))
        partial.replace(self.directory / "armed")

    def disarm(self) -> None:
        """Cancel the scheduled kill."""
        (self.directory / "armed").unlink()

    def died(self) -> None:
        """Wait until the server has killed itself, then disarm its successor."""
        self.forker.reap(self.pid)
        self.disarm()

    def kill(self) -> None:
        """Kill the server."""
        self.forker.kill(self.pid)

    def close(self) -> None:
        """Kill the server and stop Substrate."""
        self.kill()
        self._connection.close()

    def actors(self) -> dict[str, actors.ActorStatus]:
        """Return all actors by name."""
        return (
            actors.in_substrate(self.control)
            if self.control
            else actors.in_directory(self.directory / "state")
        )

    def _problems(self, client: Client) -> list[str]:
        reply = client.call("ListRevisions")
        return [pair.problem for pair in reply.message.pairs] if reply.code == "OK" else []
