"""Test how the cause of a failed turn reaches a PreparedRevision's status."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
import yaml

from kagent_apply import Client
from kagent_apply.revisions.outages import LastFailure
from kagent_runtime.engine import TurnError, TurnState
from kagent_runtime.protocol import read_failure
from tests.apply.controller.cluster import Cluster, Replica, objects
from tests.apply.revisions.harness import HARNESS, NAMESPACE, agent, edition
from tests.apply.server.pool import Pool, open_pool
from tests.polling import wait_until

pytestmark = pytest.mark.server


@pytest.fixture
def pool(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Pool]:
    with open_pool(tmp_path, monkeypatch) as opened:
        yield opened


@pytest.fixture
def client(cluster: Cluster, pool: Pool) -> Client:
    """Apply the pool's agents, and connect to a server that reads them from the cluster."""
    paths = (pool.directory / "source/rendered").rglob("*.yaml")
    cluster.apply(
        yaml.safe_load(path.read_text())
        for path in paths
        if path.stem not in ("kustomization", "harness.lock")
    )
    server = pool.replica(cluster=True, kubeconfig=cluster.kubeconfig, poll=1).server
    return pool.stack.enter_context(Client(server.address))


def _wait_for_failure(cluster: Cluster) -> Any:
    def read_status() -> Any:
        return cluster.get("PreparedRevision", f"assistant-{HARNESS}")["status"]

    wait_until(lambda: read_status(), lambda seen: "lastFailure" in seen)
    assert {condition["status"] for condition in read_status()["conditions"]} == {"True"}
    assert "lastFailure" not in cluster.get("PreparedRevision", "elsewhere-other")["status"]
    return read_status()["lastFailure"]


def test_crash_is_named_without_its_instance(cluster: Cluster, pool: Pool, client: Client) -> None:
    instance = client.start("assistant").instance_id
    pool.control.crashes["ResumeActor"] = f"restoring ai-{instance}: killed by signal 4"
    client.send(NAMESPACE, instance, "hello")
    failure = _wait_for_failure(cluster)
    assert failure["reason"] == "SANDBOX_UNAVAILABLE"
    assert failure["revision"] == client.get(NAMESPACE, instance).prepared_revision
    assert "signal 4" in failure["message"]
    assert instance not in failure["message"]


def test_runtime_cannot_put_text_into_the_status(cluster: Cluster, client: Client) -> None:
    def fail_turn(reason: str) -> str:
        error = TurnError(reason, "gooseberry (HTTP 403)", "gooseberry")
        with patch.object(TurnState, "count_request", side_effect=error):
            failure = read_failure(client.send(NAMESPACE, instance, "gooseberry").status)
        assert failure is not None
        return failure.reason

    instance = client.start("assistant").instance_id
    assert fail_turn("SANDBOX_UNAVAILABLE") == fail_turn("NOT_DELIVERED") == "SANDBOX_PROTOCOL_ERROR"
    fail_turn("MODEL_AUTHENTICATION_FAILED")
    message = _wait_for_failure(cluster)["message"]
    assert "HTTP 403" in message
    assert "gooseberry" not in message


def test_replicas_agree_on_the_latest_failure(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.apply(objects(edition(1), "reviewer"))
    replicas = [Replica(cluster, tmp_path / "without-failures").run()]
    for name, day in {"early": 1, "late": 2, "simultaneous": 2}.items():
        replica = Replica(cluster, tmp_path / name)
        failure = LastFailure(datetime(2026, 1, day, tzinfo=UTC), "sha256:1", "SANDBOX_UNAVAILABLE", name)
        monkeypatch.setattr(replica.outages, "list_last_failures", {agent("reviewer"): failure}.copy)
        replicas.append(replica.run())
    for replica in replicas:
        replica.events.clear()
        assert not replica.run().events
    assert cluster.revision("reviewer")["status"]["lastFailure"]["message"] == "late"
