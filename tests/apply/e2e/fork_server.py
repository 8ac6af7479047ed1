"""Kill and restart servers quickly, by forking them from a process that has already imported everything."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tests.apply.e2e import actors
from tests.apply.e2e.agents import BOUNDARIES
from tests.apply.e2e.client import Client, until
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
    """A server and its Substrate, which keep their state and addresses across restarts."""

    forker: ForkServer
    directory: Path
    settings: dict[str, Any]
    socket: bool
    pid: int = 0
    address: str = ""
    control: str = ""
    control_pid: int = 0

    def start(self) -> None:
        """Start the server, and Substrate too if it is needed and not running."""
        if self.socket and not self.control_pid:
            self.start_control()
        listen = self.address or f"127.0.0.1:{free_port()}"
        child = self.forker.start(
            directory=str(self.directory), settings={**self.settings, "listen": listen, **self._substrate()}
        )
        self.pid, self.address = child["pid"], f"127.0.0.1:{child['port']}"
        if not self.socket:
            self.control = f"127.0.0.1:{child['control']}"

    def start_control(self) -> None:
        """Start Substrate, at the same address if there was one before."""
        address = self.control or f"127.0.0.1:{free_port()}"
        child = self.forker.start(directory=str(self.directory), address=address)
        self.control_pid, self.control = child["pid"], f"127.0.0.1:{child['port']}"

    def until_serving(self, client: Client) -> None:
        """Wait until all agents are served, so that only requests cause further steps."""
        until(lambda: self._problems(client) == [""] * len(BOUNDARIES))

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

    def kill_control(self) -> None:
        """Kill Substrate."""
        self.forker.kill(self.control_pid)

    def actors(self) -> dict[str, actors.ActorStatus]:
        """Return all actors in Substrate."""
        return dict(actors.list_actors(actors.from_server(self.control)))

    def _substrate(self) -> dict[str, Any]:
        if not self.socket:
            return {"echo": True}
        return {"substrate": f"dns:///{self.control}", "substrate_plaintext": True}

    def _problems(self, client: Client) -> list[str]:
        reply = client.call("ListRevisions")
        return [pair.problem for pair in reply.message.pairs] if reply.code == "OK" else []
