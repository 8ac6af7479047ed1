"""Test that the server stops even if a dependency hangs, and can restart afterwards."""

from __future__ import annotations

import contextlib
import json
import signal
import socket
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.apply.cli.real_server import AGENT, TIMEOUT, ServerProcess, commit
from tests.apply.shipped import ShippedSettings
from tests.polling import wait_until
from tests.postgresql import PostgreSQL
from tests.running import EXAMPLE

pytestmark = pytest.mark.process

EARLY = "stopped during startup"


@pytest.fixture(scope="module")
def repository(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return commit(tmp_path_factory.mktemp("repository"), EXAMPLE)


class BlackHole:
    """A server that accepts connections and never responds."""

    def __init__(self, listener: socket.socket) -> None:
        self._listener = listener
        self._connections: list[socket.socket] = []
        self.address = f"127.0.0.1:{listener.getsockname()[1]}"

    def wait_for_request(self) -> None:
        """Wait until a client connects and sends data."""
        connection, _ = self._listener.accept()
        self._connections.append(connection)
        connection.settimeout(TIMEOUT)
        assert connection.recv(1)

    def close(self) -> None:
        for connection in self._connections:
            connection.close()


@contextmanager
def black_hole() -> Iterator[BlackHole]:
    with socket.create_server(("127.0.0.1", 0), backlog=64) as listener:
        listener.settimeout(TIMEOUT)
        hole = BlackHole(listener)
        with contextlib.closing(hole):
            yield hole


def kubeconfig(directory: Path, address: str, **user: object) -> Path:
    """Write a kubeconfig for an API server at `address`."""
    path = directory / "kubeconfig"
    content = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "c", "cluster": {"server": f"http://{address}"}}],
        "users": [{"name": "u", "user": user or {"token": "t"}}],
        "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
        "current-context": "x",
    }
    path.write_text(json.dumps(content))
    return path


def in_cluster(directory: Path, address: str) -> tuple[str, ...]:
    file = kubeconfig(directory, address)
    return ("--cluster", "--kubeconfig", str(file))


def stop_during_startup(server: ServerProcess, number: int) -> None:
    """Send a signal, and check that the server exits cleanly before it is ready."""
    assert server.end(number) == 0, server.log_text
    assert "ready on" not in server.log_text
    name = signal.Signals(number).name
    assert server.log_text.count(f"{name}: {EARLY}") == 1
    assert "Traceback" not in server.log_text


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_stops_while_database_hangs(tmp_path: Path, repository: Path, number: int) -> None:
    with black_hole() as hole:
        store = f"postgresql://kagent@{hole.address}/kagent?connect_timeout=600"
        with ShippedSettings(tmp_path).serve_on(store, "--repo", str(repository), "--echo") as server:
            hole.wait_for_request()
            server.process.send_signal(signal.SIGHUP)  # SIGHUP must not stop the server.
            stop_during_startup(server, number)


@pytest.mark.server
def test_stops_during_blocked_postgresql_migration(
    tmp_path: Path, repository: Path, postgresql_server: PostgreSQL
) -> None:
    import psycopg

    url = postgresql_server.fresh_database()
    args = ("--repo", str(repository), "--echo")
    waiting = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"
    with psycopg.connect(url) as other:
        other.execute("SELECT pg_advisory_lock(%s)", [0x6B61_6765_6E74])
        with ShippedSettings(tmp_path / "first").serve_on(url, *args) as server:
            wait_until(lambda: postgresql_server.execute(waiting), lambda seen: seen != [(0,)])
            stop_during_startup(server, signal.SIGTERM)
    with ShippedSettings(tmp_path / "second").serve_on(url, *args) as server:
        assert server.reply("create", *AGENT)["agentInstance"]["state"].endswith("READY")


@pytest.mark.server
def test_stops_while_credential_plugin_hangs(
    tmp_path: Path, repository: Path, postgresql_server: PostgreSQL
) -> None:
    started = tmp_path / "started"
    plugin = {
        "apiVersion": "client.authentication.k8s.io/v1",
        "command": "sh",
        "args": ["-c", f"touch {started}; exec sleep 60"],
        "interactiveMode": "Never",
    }
    file = kubeconfig(tmp_path, "127.0.0.1:1", exec=plugin)
    args = ("--repo", str(repository), "--echo", "--cluster", "--kubeconfig", str(file))
    with ShippedSettings(tmp_path / "run").serve_on(postgresql_server.fresh_database(), *args) as server:
        wait_until(started.exists)
        stop_during_startup(server, signal.SIGTERM)


def _git(hole: BlackHole, _directory: Path) -> tuple[str, ...]:
    return ("--repo", f"http://{hole.address}/agents")


def _cluster(hole: BlackHole, directory: Path) -> tuple[str, ...]:
    return in_cluster(directory, hole.address)


def _substrate(hole: BlackHole, directory: Path) -> tuple[str, ...]:
    return ("--substrate", f"dns:///{hole.address}", "--substrate-plaintext")


@pytest.mark.server
@pytest.mark.parametrize("silent", [_git, _cluster, _substrate])
def test_hanging_dependency_does_not_prevent_shutdown(
    tmp_path: Path,
    repository: Path,
    postgresql_server: PostgreSQL,
    silent: Callable[[BlackHole, Path], tuple[str, ...]],
) -> None:
    with black_hole() as hole:
        echo = () if silent is _substrate else ("--echo",)
        args = ("--repo", str(repository), *echo, *silent(hole, tmp_path))
        with ShippedSettings(tmp_path / "run").serve_on(postgresql_server.fresh_database(), *args) as server:
            assert server.address
            hole.wait_for_request()
            assert server.end(signal.SIGTERM) == 0
            assert "all requests finished" in server.log_text
            assert "Traceback" not in server.log_text
