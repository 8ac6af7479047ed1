"""Test a real server with fifty concurrent clients."""

from __future__ import annotations

import json
import sqlite3
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from bench.instance_service import EXAMPLE, Server, run_server
from kagent_apply.api.v1alpha1 import agent_instances_pb2 as api
from tests.apply.load.callers import Client, client_of, each_with_a_connection
from tests.apply.local.calls import python
from tests.apply.local.processes import PROGRAM, living, until
from tests.postgresql import PostgreSQL

pytestmark = pytest.mark.server

CLIENTS = 50
EACH = 3


@pytest.fixture(params=["sqlite", "postgresql"])
def server(request: pytest.FixtureRequest, tmp_path: Path, postgresql_server: PostgreSQL) -> Iterator[Server]:
    flags = ["--store", postgresql_server.fresh_database()] if request.param == "postgresql" else []
    with run_server(tmp_path, *flags) as running:
        yield running


def _request(client: int, number: int) -> str:
    """Return a request ID. Each pair of clients shares its first one."""
    return f"shared-{client // 2}" if number == 0 else f"own-{client}-{number}"


def _actors(server: Server) -> int:
    with sqlite3.connect(f"file:{server.state}/substrate/control.sqlite?mode=ro", uri=True) as records:
        (count,) = records.execute("SELECT count(*) FROM resource WHERE kind = 'actor'").fetchone()
    return int(count)


def test_duplicate_requests_create_one_instance(server: Server) -> None:
    def work(client: Client, number: int) -> list[api.AgentInstance]:
        return [client.create(_request(number, place)) for place in range(EACH)]

    instances = each_with_a_connection(server.address, CLIENTS, work)
    requests = [_request(client, number) for client in range(CLIENTS) for number in range(EACH)]
    assert {instance.state for instance in instances} == {api.AGENT_INSTANCE_STATE_READY}
    of_request: dict[str, set[str]] = {}
    for request, instance in zip(requests, instances, strict=True):
        of_request.setdefault(request, set()).add(instance.id)
    assert Counter(map(len, of_request.values())) == {1: CLIENTS // 2 + CLIENTS * (EACH - 1)}
    with client_of(server.address) as client:
        assert sorted(client.ids()) == sorted({instance.id for instance in instances})
    assert _actors(server) == len(of_request)


def _commands(directory: Path) -> Path:
    """Write a commands file that maps every image to a small test program."""
    images = {
        container["image"]
        for path in EXAMPLE.glob("rendered/**/actortemplates/*.yaml")
        for container in yaml.safe_load(path.read_text())["containers"]
    }
    (directory / "lives").mkdir()
    entry = {"command": [*python(PROGRAM, "serve")], "env": {"LIVES": str(directory / "lives")}}
    place = directory / "commands.yaml"
    place.write_text(json.dumps(dict.fromkeys(sorted(images), entry)))
    return place


def test_actor_processes_exit_when_instances_are_deleted(tmp_path: Path) -> None:
    flags = ["--commands", str(_commands(tmp_path))]
    with run_server(tmp_path, *flags, echo=False) as server:
        made = each_with_a_connection(server.address, CLIENTS, lambda client, n: [client.create(str(n))])
        assert {instance.state for instance in made} == {api.AGENT_INSTANCE_STATE_READY}
        assert len(living(tmp_path)) == CLIENTS

        def delete(client: Client, number: int) -> list[api.AgentInstance]:
            client.delete(made[number].id)
            return []

        each_with_a_connection(server.address, CLIENTS, delete)
        assert until(lambda: not living(tmp_path))
