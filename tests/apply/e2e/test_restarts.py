"""Test that clients that retry get correct results across graceful restarts."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from kagent_apply.settings.model import Settings
from tests.apply.e2e import actors, agents
from tests.apply.e2e.client import Client
from tests.apply.e2e.composition import run_in_process
from tests.apply.e2e.conftest import token, tokens_file
from tests.apply.e2e.workload import run_workload
from tests.apply.shipped import ShippedSettings
from tests.ports import free_port
from tests.postgresql import PostgreSQL

pytestmark = [pytest.mark.process, pytest.mark.server]

CLIENTS = 8
RESTARTS = 6


def test_concurrent_clients_survive_restarts(postgresql_server: PostgreSQL, tmp_path: Path) -> None:
    upstream = agents.upstream(tmp_path / "repository")
    tokens, state = tokens_file(tmp_path / "tokens.yaml"), tmp_path / "state"
    address = f"127.0.0.1:{free_port()}"
    shipped = ShippedSettings(tmp_path)
    values: dict[str, Any] = shipped.values | {"listen": address, "store": postgresql_server.fresh_database()}
    settings = Settings(**values, repo=str(upstream.directory), ref="main", echo=True, tokens=tokens)
    clients = [Client(address, token(place), shipped.ca_file) for place in range(CLIENTS)]
    with run_workload(clients, seed=3) as working:
        for _ in range(RESTARTS):
            with run_in_process(settings, state):
                working.until_each(lambda member: member.done, 2)
        with run_in_process(settings, state):
            working.until_each(lambda member: member.done, 1)
            working.stop()
            working.verify(lambda: actors.in_directory(state))
