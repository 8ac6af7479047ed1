"""Test that killing the server at any step loses no acknowledged change and duplicates no actor."""

from __future__ import annotations

import random
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

import kagent_apply
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.e2e import agents
from tests.apply.e2e.actors import in_state, start_actors
from tests.apply.e2e.agents import BOUNDARIES
from tests.apply.e2e.client import Client, actor_names, actors_of, retrying, state
from tests.apply.e2e.conftest import token, tokens_file
from tests.apply.e2e.fork_server import ForkServer, KillableServer, run_fork_server
from tests.apply.e2e.workload import run_workload
from tests.apply.revisions.harness import NAMESPACE
from tests.apply.server.serving import Reply
from tests.apply.shipped import ShippedSettings
from tests.support import long_cases, repeats

pytestmark = pytest.mark.process

BEFORE: Mapping[str, tuple[str, ...]] = {
    "Create": (),
    "Suspend": ("Create",),
    "Resume": ("Create", "Suspend"),
    "Delete": ("Create",),
}
"""The operations that prepare an instance for the one under test."""

ENDS = {"Create": "READY", "Suspend": "SUSPENDED", "Resume": "READY", "Delete": "DELETED"}
ALREADY_DONE = {"Suspend": "ABORTED", "Resume": "ABORTED", "Delete": "NOT_FOUND"}
"""The status of a retry if the operation had already finished."""

MIN_KILLS = 6
"""The minimum number of kill points: three store writes, a change to each of two actors, and the end."""


@pytest.fixture(scope="module")
def forking() -> Iterator[ForkServer]:
    with run_fork_server() as running:
        yield running


@pytest.fixture(
    params=[
        *long_cases(["sqlite-embedded", "sqlite-socket"]),
        pytest.param("postgresql-socket", marks=pytest.mark.server),
    ]
)
def configuration(request: pytest.FixtureRequest) -> str:
    """Select the store and the Substrate connection."""
    return str(request.param)


@pytest.fixture
def start_server(
    configuration: str, request: pytest.FixtureRequest, forking: ForkServer, tmp_path: Path
) -> Iterator[Any]:
    """Yield a factory for servers with separate state."""
    store, _, substrate = configuration.partition("-")
    upstream = agents.upstream(tmp_path / "repository")
    tokens = tokens_file(tmp_path / "tokens.yaml")
    created: list[KillableServer] = []

    def begin(name: str) -> KillableServer:
        directory = tmp_path / name
        shipped = ShippedSettings(directory)
        settings = shipped.values | {"repo": str(upstream.directory), "ref": "main", "tokens": str(tokens)}
        if store == "postgresql":
            settings["store"] = request.getfixturevalue("postgresql_server").fresh_database()
        created.append(
            KillableServer(
                forking, directory, settings, V1Control() if substrate == "socket" else None, shipped.ca_file
            )
        )
        created[-1].start()
        return created[-1]

    yield begin
    for one in created:
        one.close()


class KillSweep:
    """Repeats one operation, killing the server at a later step each time."""

    def __init__(self, server: KillableServer, operation: str) -> None:
        self.server, self.operation, self.name = server, operation, "coordinator"
        self.client = Client(server.address, token(0), server.ca_file)
        self.expected: dict[str, str] = {}
        self.kills = 0

    def run(self) -> int:
        """Run until the operation finishes before the kill point, and return the number of kills."""
        self.server.until_serving(self.client)
        while self._is_killed():
            self._restart()
            self._retry()
            self._verify()
            self.kills += 1
        self.server.disarm()
        self._verify()
        self.client.close()
        return self.kills

    def _is_killed(self) -> bool:
        """Run the operation on a new instance, and return whether the server died."""
        self.request, self.instance_id = f"r{self.kills}", ""
        for before in BEFORE[self.operation]:
            self._record(self._send(before), ENDS[before])
            if before == "Create":
                self._start_actors()
        self.original_actors = actors_of(self.instance_id, self.server.actors()) if self.instance_id else []
        self.server.arm(self.kills)
        reply = self._send(self.operation)
        if reply.code == "OK":
            self._record(reply, ENDS[self.operation])
            return False
        assert reply.code == "UNAVAILABLE", reply
        return True

    def _start_actors(self) -> None:
        """Make the kills hit running actors."""
        if self.server.control:
            start_actors(self.server.control, self.instance_id)
            return
        (token_file := self.server.directory / "token").write_text(token(0))
        with kagent_apply.Client(
            self.server.address, token_file=token_file, tls_ca=self.server.ca_file
        ) as client:
            assert client.send(NAMESPACE, self.instance_id, "hello").artifacts

    def _send(self, operation: str) -> Reply:
        if operation == "Create":
            return self.client.create(self.name, self.request)
        return self.client.act(operation, self.instance_id)

    def _record(self, reply: Reply, ends: str) -> None:
        assert reply.code == "OK", reply
        self.instance_id = reply.message.agent_instance.id
        assert state(reply.message.agent_instance) == ends
        self.expected[self.instance_id] = ends

    def _restart(self) -> None:
        self.server.died()
        self.server.start()
        self.server.until_serving(self.client)

    def _retry(self) -> None:
        """Retry the operation. Every second time, first let the server recover by itself."""
        if self.kills % 2:
            self._verify_recovery()
        for reply in retrying(lambda: self._send(self.operation)):
            if self.operation in ALREADY_DONE and reply.code == ALREADY_DONE[self.operation]:
                self.expected[self.instance_id] = ENDS[self.operation]
            else:
                self._record(reply, ENDS[self.operation])

    def _verify_recovery(self) -> None:
        now = self.client.settled()
        lifecycle = state(now[self.instance_id]) if self.instance_id in now else "DELETED"
        if self.instance_id:
            assert lifecycle in {self.expected[self.instance_id], ENDS[self.operation]}
        else:
            new = now.keys() - self.expected.keys()
            assert len(new) <= 1
            assert {state(now[instance_id]) for instance_id in new} <= {"READY"}

    def _verify(self) -> None:
        """Assert that instances and actors match exactly what the server acknowledged."""
        context = f"killed at {self.kills} of {self.operation}"
        left = {
            instance_id: lifecycle
            for instance_id, lifecycle in self.expected.items()
            if lifecycle != "DELETED"
        }
        assert {instance_id: state(found) for instance_id, found in self.client.settled().items()} == left, (
            context
        )
        seen = self.server.actors()
        members = BOUNDARIES[self.name]
        wanted = {name for instance_id in left for name in actor_names(instance_id, members)}
        assert seen.keys() == wanted, context
        assert in_state(seen.values(), "SUSPENDED"), context  # No operation leaves an actor on a worker.
        now = actors_of(self.instance_id, seen)
        assert (
            not self.original_actors
            or not now
            or [one.uid for one in now] == [one.uid for one in self.original_actors]
        ), context


def test_operation_survives_kill_at_every_step(start_server: Any) -> None:
    sweeps = [KillSweep(start_server(operation), operation) for operation in BEFORE]
    with ThreadPoolExecutor(len(sweeps)) as pool:
        kills = list(pool.map(KillSweep.run, sweeps))
    for operation, count in zip(BEFORE, kills, strict=True):
        # On Substrate, a resume only reads the two actors and their egress policies.
        assert count >= (MIN_KILLS - 2 if operation == "Resume" else MIN_KILLS), operation


CLIENTS = 8
ROUNDS = repeats(3, long=8)


def _kill_randomly(server: KillableServer, rng: random.Random) -> None:
    """Kill and restart the server, Substrate or both after a random delay."""
    time.sleep(rng.uniform(0.0, 0.3))
    victim = rng.choice(("server", "server", "server", "both", "substrate")) if server.control else "server"
    if victim != "substrate":
        server.kill()
    if victim != "server":
        server.restart_substrate()
    if victim != "substrate":
        server.start()


def test_concurrent_clients_survive_random_kills(start_server: Any, configuration: str) -> None:
    rng = random.Random(configuration)
    server: KillableServer = start_server("crowd")
    clients = [Client(server.address, token(place), server.ca_file) for place in range(CLIENTS)]
    server.until_serving(clients[0])
    with run_workload(clients, seed=len(configuration), control=server.control) as working:
        for _ in range(ROUNDS):
            _kill_randomly(server, rng)
            working.until_each(lambda member: member.done, 1)
            assert not working.failed()
    working.verify(server.actors)
    assert sum(member.retries for member in working.members) >= ROUNDS
