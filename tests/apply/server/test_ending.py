"""How a server ends: health first, then the calls under way, then everything."""

from __future__ import annotations

import threading
from typing import Any

import grpc
import pytest
from grpc_health.v1 import health_pb2

from kagent_apply.server.listener import INSTANCES, REVISIONS
from kagent_apply.server.rpc import InFlightCounter
from tests.apply.server.parts import STORE_DOWN, World, done
from tests.apply.server.serving import Client, Reply, serving


STATUS = health_pb2.HealthCheckResponse.ServingStatus
CREATE: dict[str, Any] = {
    "namespace": "payments",
    "harness": "python-runtime",
    "agent_template": "triage",
    "request_id": "once",
}


def watch(client: Client, service: str = "") -> Any:
    """Stream the health status of a service."""
    stream = client.channel.unary_stream(
        "/grpc.health.v1.Health/Watch",
        request_serializer=health_pb2.HealthCheckRequest.SerializeToString,
        response_deserializer=health_pb2.HealthCheckResponse.FromString,
    )
    return stream(health_pb2.HealthCheckRequest(service=service), timeout=30)


@pytest.mark.parametrize("service", ["", INSTANCES.full_name, REVISIONS.full_name, "grpc.health.v1.Health"])
def test_health_follows_the_store(service: str) -> None:
    world = World()
    with serving(world) as (_, client):
        found = (STATUS.Name(reply.status) for reply in watch(client, service))
        assert next(found) == "SERVING"
        for error in (STORE_DOWN, ValueError("a bug")):
            world.store.down = error
            assert next(found) == "NOT_SERVING"
            world.store.down = None
            assert next(found) == "SERVING"


def test_unknown_service_health() -> None:
    with serving(World()) as (_, client):
        assert (
            STATUS.Name(next(watch(client, "kagent.api.v1alpha1.CheckpointService")).status)
            == "SERVICE_UNKNOWN"
        )


def test_drain_reports_not_serving_and_finishes_rpcs() -> None:
    world, going, go = World(), threading.Event(), threading.Event()
    replies: list[Reply] = []

    def act(*asked: Any) -> Any:
        going.set()
        assert go.wait(30)
        return done(*asked)

    world.operations.act = act
    with serving(world) as (server, client):
        health = watch(client)
        assert next(health).status == STATUS.SERVING
        called = threading.Thread(target=lambda: replies.append(client.call("CreateAgentInstance", **CREATE)))
        called.start()
        assert going.wait(10)
        ended: list[bool] = []
        draining = threading.Thread(target=lambda: ended.append(server.drain(30)))
        draining.start()
        assert next(health).status == STATUS.NOT_SERVING
        with grpc.insecure_channel(f"127.0.0.1:{server.port}") as other:
            while Client(other).call("ListAgentInstances", namespace="payments").code != "UNAVAILABLE":
                pass
        go.set()
        called.join(10)
        draining.join(10)  # The open health stream must not block the drain.
        assert ended == [True]
    assert replies[0].code == "OK"


def test_drain_waits_for_undispatched_rpc(monkeypatch: pytest.MonkeyPatch) -> None:
    taken, drains, replies = threading.Event(), threading.Event(), list[Reply]()
    enter, wait = InFlightCounter.enter, InFlightCounter.wait_idle

    def late(counted: InFlightCounter, context: Any) -> None:
        taken.set()
        assert drains.wait(30)
        enter(counted, context)

    def waited(counted: InFlightCounter, timeout: float) -> bool:
        idle = wait(counted, timeout)
        drains.set()
        return idle

    monkeypatch.setattr(InFlightCounter, "enter", late)
    monkeypatch.setattr(InFlightCounter, "wait_idle", waited)
    with serving(World()) as (server, client):
        called = threading.Thread(target=lambda: replies.append(client.call("CreateAgentInstance", **CREATE)))
        called.start()
        assert taken.wait(10)
        assert server.drain(30) is True
        called.join(10)
    assert replies[0].code == "OK"


def test_drain_cancels_rpcs_after_grace_period() -> None:
    world, going, go = World(), threading.Event(), threading.Event()
    replies: list[Reply] = []

    def act(*asked: Any) -> Any:
        going.set()
        assert go.wait(30)
        return done(*asked)

    world.operations.act = act
    with serving(world) as (server, client):
        called = threading.Thread(target=lambda: replies.append(client.call("CreateAgentInstance", **CREATE)))
        called.start()
        assert going.wait(10)
        assert server.drain(0.2) is False
        go.set()
        called.join(10)
    assert replies[0].code in ("UNAVAILABLE", "CANCELLED")
