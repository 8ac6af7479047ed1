"""Test the server against a separate fake Substrate of each API version, with and without TLS."""

from __future__ import annotations

import shutil
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.apply.backends.substrate.fake_control import HANG, FakeControl
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.fake_v1alpha1 import V1Alpha1Control
from tests.apply.backends.substrate.serving import Served, serve
from tests.apply.cli.real_server import (
    AGENT,
    TIMEOUT,
    V1_EXAMPLE,
    V1ALPHA1_EXAMPLE,
    ServerProcess,
    commit,
    running,
    wait_for,
)
from tests.apply.cli.substrates import certificates, is_serving, run_lifecycle
from tests.apply.e2e.client import Client

pytestmark = pytest.mark.process


@dataclass(frozen=True)
class Version:
    """An API version, an example that targets it, and one that does not."""

    target: str
    right: Path
    wrong: Path


VERSIONS = {
    "v1-TLS": Version("ateapi/v1", V1_EXAMPLE, V1ALPHA1_EXAMPLE),
    "v1alpha1": Version("ate.dev/v1alpha1", V1ALPHA1_EXAMPLE, V1_EXAMPLE),
}


@contextmanager
def _substrate(name: str, directory: Path) -> Iterator[tuple[str, ...]]:
    """Start a Substrate and yield the flags that connect to it."""
    fake: FakeControl = V1Alpha1Control() if "v1alpha1" in name else V1Control()
    if "TLS" not in name:
        with serve(fake) as (_, port):
            yield ("--substrate", f"dns:///127.0.0.1:{port}", "--substrate-plaintext")
        return
    credentials, files = certificates(directory)
    with serve(fake, credentials) as (served, port):
        yield ("--substrate", f"dns:///localhost:{port}", *files)
    assert set(served.peers) == {"apply.example"}


@pytest.mark.parametrize("name", VERSIONS)
def test_serves_only_matching_target(tmp_path: Path, name: str) -> None:
    """The repository starts with the wrong target, and a later commit corrects it."""
    version, repository = VERSIONS[name], commit(tmp_path / "repository", VERSIONS[name].wrong)
    with _substrate(name, tmp_path) as flags:
        args = ("--repo", str(repository), "--target", version.target, "--poll", "3600", *flags)
        with running(tmp_path / "run", *args) as server:
            server.until("cannot serve the committed revision of some agents")
            pairs = server.pairs()
            (problem,) = {pair["problem"] for pair in pairs.values()}
            mismatch = f"the server's `--target` is `{version.target}`"
            assert mismatch in problem
            assert not [pair for pair in pairs.values() if pair.get("serving")]
            done = server.call("create", *AGENT)
            assert (done.status, mismatch in done.err) == (1, True)
            for kept in ("agents", "rendered"):
                shutil.rmtree(repository / kept)
            commit(repository, version.right)
            server.process.send_signal(signal.SIGHUP)
            wait_for(lambda: is_serving(server))
            run_lifecycle(server)
            assert server.end(signal.SIGTERM) == 0


def test_detects_wrong_api_version(tmp_path: Path) -> None:
    repository = commit(tmp_path / "repository", V1_EXAMPLE)
    control = V1Alpha1Control()
    with serve(control) as (_, port):
        flags = ("--substrate", f"dns:///127.0.0.1:{port}", "--substrate-plaintext")
        with running(tmp_path / "run", "--repo", str(repository), *flags) as server:
            server.until("does not implement the API")
            assert not [pair for pair in server.pairs().values() if pair.get("serving")]
            assert server.call("create", *AGENT).status == 1
    assert not control.atespaces


def test_interrupted_creation_resumes_after_restart(tmp_path: Path) -> None:
    repository = commit(tmp_path / "repository", V1_EXAMPLE)
    control = V1Control()
    with serve(control) as (served, port):
        flags = ("--substrate", f"dns:///127.0.0.1:{port}", "--substrate-plaintext")
        args = ("--repo", str(repository), "--state", str(tmp_path / "state"), "--drain", "1", *flags)
        with running(tmp_path / "first", *args) as server:
            wait_for(lambda: is_serving(server))
            _stop_during_creation(server, control, served)
            assert "unfinished operations" in server.log_text
        served.release.set()
        with running(tmp_path / "second", *args) as server:
            server.until("resuming an interrupted operation")
            wait_for(lambda: "READY" in str(server.reply("list", "-n", "agent-team")))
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
