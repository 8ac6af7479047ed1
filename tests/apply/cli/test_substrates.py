"""Test the server against a separate fake Substrate."""

from __future__ import annotations

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.apply.backends.substrate.fake_control import HANG
from tests.apply.backends.substrate.fake_v1 import PreReleaseControl, V1Control
from tests.apply.backends.substrate.serving import Served, serve
from tests.apply.cli.real_server import AGENT, TIMEOUT, ServerProcess, commit, running
from tests.apply.cli.substrates import certificates, is_serving, run_lifecycle
from tests.apply.e2e.client import Client
from tests.polling import wait_until
from tests.running import EXAMPLE

pytestmark = pytest.mark.process


@contextmanager
def _substrate(directory: Path) -> Iterator[tuple[str, ...]]:
    """Start a Substrate with mutual TLS, and yield the flags that connect to it."""
    credentials, files = certificates(directory)
    with serve(V1Control(), credentials) as (served, port):
        yield ("--substrate", f"dns:///localhost:{port}", *files)
    assert set(served.peers) == {"apply.example"}


def test_serves_a_repository_on_substrate(tmp_path: Path) -> None:
    repository = commit(tmp_path / "repository", EXAMPLE)
    with _substrate(tmp_path) as flags:
        args = ("--repo", str(repository), "--poll", "3600", *flags)
        with running(tmp_path / "run", *args) as server:
            wait_until(lambda: is_serving(server))
            run_lifecycle(server)
            assert server.end(signal.SIGTERM) == 0


def test_detects_wrong_api_version(tmp_path: Path) -> None:
    repository = commit(tmp_path / "repository", EXAMPLE)
    control = PreReleaseControl()
    with serve(control) as (_, port):
        flags = ("--substrate", f"dns:///127.0.0.1:{port}", "--substrate-plaintext")
        with running(tmp_path / "run", "--repo", str(repository), *flags) as server:
            server.until("does not implement the API")
            assert not [pair for pair in server.pairs().values() if pair.get("serving")]
            assert server.call("create", *AGENT, "--timeout", "1").status == 1
    assert not control.atespaces


def test_interrupted_creation_resumes_after_restart(tmp_path: Path) -> None:
    repository = commit(tmp_path / "repository", EXAMPLE)
    control = V1Control()
    with serve(control) as (served, port):
        flags = ("--substrate", f"dns:///127.0.0.1:{port}", "--substrate-plaintext")
        args = ("--repo", str(repository), "--state", str(tmp_path / "state"), "--drain", "1", *flags)
        with running(tmp_path / "first", *args) as server:
            wait_until(lambda: is_serving(server))
            _stop_during_creation(server, control, served)
            assert "unfinished operations" in server.log_text
        served.release.set()
        with running(tmp_path / "second", *args) as server:
            server.until("resuming an interrupted operation")
            wait_until(lambda: str(server.reply("list", "-n", "agent-team")), lambda seen: "READY" in seen)
    assert control.calls.count("CreateActor") == len(control.actors)


def _stop_during_creation(server: ServerProcess, control: V1Control, served: Served) -> None:
    control.fail("CreateActorEgressPolicy", HANG, forever=True)
    client = Client(server.address)
    thread = threading.Thread(target=client.create, args=("coordinator", "first"))
    thread.start()
    assert served.hanging.acquire(timeout=TIMEOUT)
    assert server.end(signal.SIGTERM) == 0
    control.faults.clear()
    thread.join(TIMEOUT)
    client.close()
