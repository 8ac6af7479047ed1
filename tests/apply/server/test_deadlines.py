"""How long a call may take: what the client says, and never longer than the server allows."""

from __future__ import annotations

import threading
from typing import Any

import grpc
import pytest

from kagent_apply.api.v1alpha1.agent_instances_pb2 import CreateAgentInstanceRequest
from kagent_apply.server.listener import INSTANCES, ServerLimits
from tests.apply.server.parts import World, done
from tests.apply.server.serving import Client, serving


CREATE: dict[str, Any] = {
    "namespace": "payments",
    "harness": "python-runtime",
    "agent_template": "triage",
    "request_id": "once",
}


@pytest.mark.parametrize(("requested", "expected"), [(None, 300), (40, 40), (4_000, 300)])
def test_operation_gets_remaining_time(
    world: World, client: Client, requested: float | None, expected: float
) -> None:
    client.call("CreateAgentInstance", timeout=requested, **CREATE)
    ((*_, given),) = world.operations.asked
    assert expected - 10 < given < expected + 1  # gRPC rounds deadlines.


def test_rpc_that_expires_in_queue_is_not_run() -> None:
    world, going, go = World(), threading.Event(), threading.Event()

    def act(*asked: Any) -> Any:
        going.set()
        assert go.wait(30)
        return done(*asked)

    world.operations.act = act
    with serving(world, ServerLimits(max_waiting_operations=1)) as (_, client):
        first = threading.Thread(target=client.call, args=("CreateAgentInstance",), kwargs=CREATE)
        first.start()
        assert going.wait(10)
        late = client.call("CreateAgentInstance", timeout=0.2, **CREATE)
        assert late.code == "DEADLINE_EXCEEDED"
        go.set()
        first.join(10)
        assert client.call("CreateAgentInstance", **CREATE).code == "OK"
    assert len(world.operations.asked) == 2  # the first and the last


def test_expired_rpc_is_recorded_with_peer() -> None:
    world, going, go = World(), threading.Event(), threading.Event()

    def act(*asked: Any) -> Any:
        going.set()
        assert go.wait(30)
        return done(*asked)

    world.operations.act = act
    with serving(world) as (server, client):
        request = CreateAgentInstanceRequest(**CREATE).SerializeToString()
        create = client.channel.unary_unary(f"/{INSTANCES.full_name}/CreateAgentInstance")
        leaving = create.future(request, timeout=1.5)
        assert going.wait(10)
        assert leaving.code() is grpc.StatusCode.DEADLINE_EXCEEDED
        assert server._in_flight.wait_idle(10)  # Wait until the server has seen the expiry.
        go.set()
        assert world.records.wait(1).peer.startswith("ipv4:127.0.0.1:")


def test_slow_operations_do_not_block_reads_or_health() -> None:
    world, go = World(), threading.Event()

    def act(*asked: Any) -> Any:
        assert go.wait(30)
        return done(*asked)

    world.operations.act = act
    with serving(world, ServerLimits(max_waiting_operations=2)) as (_, client):
        waiting = [
            threading.Thread(target=client.call, args=("CreateAgentInstance",), kwargs=CREATE)
            for _ in range(40)
        ]
        for thread in waiting:
            thread.start()
        assert client.call("ListAgentInstances", namespace="payments").code == "OK"
        check = client.channel.unary_unary("/grpc.health.v1.Health/Check")
        assert check(b"", timeout=10) == b"\x08\x01"
        go.set()
        for thread in waiting:
            thread.join(30)


def test_rejects_rpcs_over_limit() -> None:
    world, going, go = World(), threading.Event(), threading.Event()

    def act(*asked: Any) -> Any:
        going.set()
        assert go.wait(30)
        return done(*asked)

    world.operations.act = act
    with serving(world, ServerLimits(max_concurrent_rpcs=1)) as (_, client):
        first = threading.Thread(target=client.call, args=("CreateAgentInstance",), kwargs=CREATE)
        first.start()
        assert going.wait(10)
        assert client.call("ListAgentInstances", namespace="payments").code == "RESOURCE_EXHAUSTED"
        go.set()
        first.join(10)


def test_two_servers_do_not_share_a_port() -> None:
    from kagent_apply.server.listener import ListenError, build_server

    with serving(World()) as (server, _):
        address = f"127.0.0.1:{server.port}"
        with pytest.raises(ListenError, match=f"cannot listen on `{address}`"):
            build_server(World().parts(), address, None)
        assert grpc.insecure_channel(address) is not None
