"""Test that a hostile Substrate cannot cause false results, duplicate actors or memory exhaustion."""

from __future__ import annotations

import contextlib
import json
import re
import signal
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc
import pytest
import trustme

from kagent_render.target.messages import ateapi_v1_pb2 as api
from tests.apply.cli.real_server import AGENT, V1_EXAMPLE, ServerProcess, commit, running, wait_for
from tests.apply.cli.test_substrates import is_serving
from tests.apply.substrate.fake_v1 import V1Control
from tests.apply.substrate.serving import Served, serve

pytestmark = pytest.mark.process

MIB = 1 << 20
MAX_MEMORY = 350 * MIB
"""The memory limit. The server's baseline is about 100 MiB."""
FLOOD_BYTES = 16 * MIB

Speak = Callable[[socket.socket], None]
"""Handles a connection in place of Substrate."""


class Switch:
    """A TCP proxy for Substrate that can hand connections to a hostile handler instead."""

    def __init__(self, target: int) -> None:
        self._honest = self.to(target)
        self._speak = self._honest
        self._open: list[socket.socket] = []
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        self.accepted = 0
        threading.Thread(target=self._accept, daemon=True).start()

    def route(self, speak: Speak | None) -> None:
        """Close all connections and use `speak` for new ones. None restores Substrate."""
        self._speak, self.accepted = speak or self._honest, 0
        ended, self._open = self._open, []
        for end in ended:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._listener.close()
        self.route(None)

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                near, _ = self._listener.accept()
                self.accepted += 1
                self._open.append(near)
                threading.Thread(target=self._serve, args=(near,), daemon=True).start()

    def to(self, port: int) -> Speak:
        """Return a handler that forwards to a port."""

        def speak(near: socket.socket) -> None:
            with socket.create_connection(("127.0.0.1", port)) as far:
                self._open.append(far)
                back = threading.Thread(target=_forward, args=(far, near), daemon=True)
                back.start()
                _forward(near, far)
                back.join()

        return speak

    def _serve(self, near: socket.socket) -> None:
        with near, contextlib.suppress(OSError):
            self._speak(near)


def _forward(one: socket.socket, other: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while content := one.recv(65536):
            other.sendall(content)
        other.shutdown(socket.SHUT_WR)


@dataclass
class Scene:
    """A server connected to a fake Substrate through the proxy."""

    server: ServerProcess
    control: V1Control
    served: Served
    switch: Switch

    def create(self, request: str, seconds: float = 90) -> Any:
        """Run `create`, and return the instance or the error output."""
        done = self.server.call(
            "create", *AGENT, "--request-id", request, "--timeout", str(seconds), "-o", "json"
        )
        return done.err if done.status else json.loads(done.out)["agentInstance"]

    def peak_memory(self) -> int:
        """Return the server's peak memory use during this test, in bytes."""
        status = Path(f"/proc/{self.server.process.pid}/status").read_text()
        match = re.search(r"VmHWM:\s+(\d+) kB", status)
        assert match is not None
        return int(match[1]) << 10

    def heal(self) -> None:
        """Remove all injected faults."""
        self.control.changed.clear()
        self.control.faults.clear()
        self.control.ends.update(ResumeActor=api.ACTOR_STATE_RUNNING, SuspendActor=api.ACTOR_STATE_SUSPENDED)
        self.served.raw.clear()
        self.served.packed = False
        self.switch.route(None)


@contextmanager
def _scene(directory: Path, credentials: Any, *flags: str) -> Iterator[Scene]:
    control = V1Control()
    repository = commit(directory / "repository", V1_EXAMPLE)
    with serve(control, credentials) as (served, port), contextlib.closing(Switch(port)) as switch:
        args = ("--repo", str(repository), "--substrate", f"dns:///localhost:{switch.port}", *flags)
        with running(directory / "run", *args) as server:
            yield Scene(server, control, served, switch)
            assert "Traceback" not in server.log_text
            assert '"level":"error"' not in server.log_text.replace(" ", "")


@pytest.fixture(scope="module")
def shared_scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    with _scene(tmp_path_factory.mktemp("hostile"), None, "--substrate-plaintext") as result:
        wait_for(lambda: is_serving(result.server))
        yield result


@pytest.fixture
def scene(shared_scene: Scene) -> Iterator[Scene]:
    """Reset the peak memory counter before the test, and remove its faults even if it fails."""
    Path(f"/proc/{shared_scene.server.process.pid}/clear_refs").write_text("5")
    yield shared_scene
    shared_scene.heal()


def frame(kind: int, flags: int, stream: int, content: bytes = b"") -> bytes:
    """Encode an HTTP/2 frame (RFC 9113, section 4.1)."""
    return len(content).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + content


HEADERS, SETTINGS, PING, GOAWAY, CONTINUATION = 1, 4, 6, 7, 9
SETTLED = frame(SETTINGS, 0, 0) + frame(SETTINGS, 1, 0)
FIELD = b"\x00\x04name\x64" + b"x" * 100
"""A literal header field without indexing (RFC 7541, section 6.2.2)."""


def goes_away(near: socket.socket) -> None:
    near.recv(65536)
    near.sendall(SETTLED + frame(GOAWAY, 0, 0, bytes(4) + (11).to_bytes(4, "big") + b"too_many_pings"))


def silence(near: socket.socket) -> None:
    while near.recv(65536):
        pass


def _flood(near: socket.socket, piece: bytes) -> None:
    """Send `piece` repeatedly, up to `FLOOD_BYTES`, and then keep the connection open."""
    for _ in range(FLOOD_BYTES // len(piece)):
        near.sendall(piece)
    silence(near)


def header_flood(near: socket.socket) -> None:
    near.recv(65536)
    near.sendall(SETTLED + frame(HEADERS, 0, 1, b"\x88" + FIELD * 100))
    _flood(near, frame(CONTINUATION, 0, 1, FIELD * 100))


def ping_flood(near: socket.socket) -> None:
    """Send pings without reading the acknowledgements."""
    near.recv(65536)
    near.sendall(SETTLED)
    _flood(near, frame(PING, 0, 0, bytes(8)) * 1000)


def settings_flood(near: socket.socket) -> None:
    near.recv(65536)
    _flood(near, frame(SETTINGS, 0, 0) * 1000)


def noise(near: socket.socket) -> None:
    near.recv(65536)
    _flood(near, b"HTTP/1.1 200 OK\r\n\r\n" * 1000)


ATTACKS = [
    goes_away,
    silence,
    header_flood,
    ping_flood,
    settings_flood,
    noise,
]


@pytest.mark.parametrize("speak", ATTACKS)
def test_survives_protocol_abuse(scene: Scene, speak: Speak) -> None:
    # Memory is not checked: how much of a flood gRPC buffers depends on how its threads are scheduled.
    scene.switch.route(speak)
    assert isinstance(scene.create(speak.__name__, 3), str)
    assert scene.switch.accepted < 100
    scene.heal()
    assert_creates(scene, speak.__name__)


def assert_creates(scene: Scene, request: str) -> None:
    """Check that a create request yields exactly two actors, then delete the instance."""
    result = scene.create(request)
    assert result["state"].endswith("READY"), result
    assert _actors(scene, result) == {f"ai-{result['id']}", f"ai-{result['id']}-1"}
    assert_deletes(scene, result)


def assert_deletes(scene: Scene, result: Any) -> None:
    """Delete an instance and check that no actors remain."""
    deleted = scene.server.reply("delete", "-n", "agent-team", result["id"])
    assert deleted["agentInstance"]["state"].endswith("DELETED")
    assert _actors(scene, result) == set()


def _actors(scene: Scene, result: Any) -> set[str]:
    return {name for _, name in scene.control.actors if result["id"] in name}


def _raw(method: str, size: int, *, packed: bool = False) -> Callable[[Scene], None]:
    def route(scene: Scene) -> None:
        scene.served.raw[method], scene.served.packed = bytes(size), packed

    return route


def _changed(method: str, change: Callable[[Any], None]) -> Callable[[Scene], None]:
    def route(scene: Scene) -> None:
        scene.control.changed[method] = change

    return route


def _name(reply: Any) -> None:
    reply.metadata.name = "somebody-else"


def _no_uid(reply: Any) -> None:
    reply.metadata.uid = ""


def _odd_uid(reply: Any) -> None:
    reply.metadata.uid = "a\x1b[31m\nlevel=error"


def _another_uid(reply: Any) -> None:
    reply.actor.metadata.uid = "uid-of-another"


def _template(reply: Any) -> None:
    reply.actor_template.name = "another-template"


def _state(reply: Any) -> None:
    (reply.actor if hasattr(reply, "actor") else reply).status.state = 99


BAD_READS: dict[str, Callable[[Scene], None]] = {
    "a reply of 100 MiB": _raw("GetActorTemplate", 100 * MIB),
    "a reply that expands": _raw("GetActorTemplate", 256 * MIB, packed=True),
    "an unknown state": _changed("GetActor", _state),
    "the name of another template": _changed("GetActorTemplate", _name),
}
"""Invalid responses to reads, which the server must retry."""


@pytest.mark.parametrize("case", BAD_READS)
def test_invalid_read_is_retried(scene: Scene, case: str) -> None:
    BAD_READS[case](scene)
    assert isinstance(scene.create(case, 3), str)
    assert scene.peak_memory() < MAX_MEMORY
    scene.heal()
    assert_creates(scene, case)


BAD_MUTATIONS: dict[str, Callable[[Scene], None]] = {
    "a reply of 100 MiB": _raw("CreateActor", 100 * MIB),
    "a reply that expands": _raw("ResumeActor", 256 * MIB, packed=True),
    "an unknown state of a new Actor": _changed("CreateActor", _state),
    "unknown state after resume": _changed("ResumeActor", _state),
    "wrong UID after resume": _changed("ResumeActor", _another_uid),
    "the name of another Actor": _changed("CreateActor", _name),
    "no UID": _changed("CreateActor", _no_uid),
    "invalid UID": _changed("CreateActor", _odd_uid),
}
"""Invalid responses to mutations, after which the server must read the state back."""


@pytest.mark.parametrize("case", BAD_MUTATIONS)
def test_invalid_mutation_response_is_read_back(scene: Scene, case: str) -> None:
    BAD_MUTATIONS[case](scene)
    assert_creates(scene, f"looked-at {case}")
    assert scene.peak_memory() < MAX_MEMORY


MISMATCHES: dict[str, Callable[[Scene], None]] = {
    "an Actor of another template": _changed("CreateActor", _template),
}
"""Responses that must fail the instance."""


@pytest.mark.parametrize("case", MISMATCHES)
def test_mismatched_actor_fails_instance(scene: Scene, case: str) -> None:
    MISMATCHES[case](scene)
    refused = scene.create(case)
    assert isinstance(refused, str)
    assert all(line.isprintable() for line in refused.splitlines())
    (result,) = scene.server.reply("list", "-n", "agent-team")["agentInstances"]
    assert result["state"].endswith("FAILED")
    scene.heal()
    assert "`FAILED`" in scene.create(case)  # The failure is permanent.
    assert_deletes(scene, result)


def _credentials(ca: trustme.CA, name: str) -> grpc.ServerCredentials:
    issued = ca.issue_cert(name)
    pair = (issued.private_key_pem.bytes(), issued.cert_chain_pems[0].bytes())
    return grpc.ssl_server_credentials([pair], ca.cert_pem.bytes(), require_client_auth=True)


def _authority(directory: Path) -> tuple[trustme.CA, tuple[str, ...]]:
    """Create a CA, and the flags for a client certificate that it issued."""
    ca = trustme.CA()
    ours = ca.issue_cert("apply.example")
    ca.cert_pem.write_to_path(str(directory / "ca.pem"))
    ours.private_key_and_cert_chain_pem.write_to_path(str(directory / "own.pem"))
    own = str(directory / "own.pem")
    return ca, (
        *("--substrate-ca", str(directory / "ca.pem")),
        *("--substrate-cert", own, "--substrate-key", own),
    )


def test_impostor_receives_no_requests(tmp_path: Path) -> None:
    ca, flags = _authority(tmp_path)
    impostor = V1Control()
    with (
        _scene(tmp_path, _credentials(ca, "localhost"), "--drain", "1", *flags) as scene,
        serve(impostor, _credentials(ca, "other.example")) as (_, port),
    ):
        wait_for(lambda: is_serving(scene.server))
        for at, speak in enumerate((silence, noise, scene.switch.to(port))):
            scene.switch.route(speak)
            assert isinstance(scene.create(f"r{at}", 3), str)
            scene.heal()
            assert_creates(scene, f"r{at}")
        assert not impostor.calls
        scene.switch.route(silence)
        assert isinstance(scene.create("last", 3), str)
        assert scene.server.end(signal.SIGTERM) == 0
