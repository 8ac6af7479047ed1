"""Clients that begin calls and send no message, and streams that never end: nobody else waits for them."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from typing import Any

import grpc
import pytest

from kagent_apply.server.listener import EvictingLimiter, ServerLimits
from tests.apply.server.parts import World
from tests.apply.server.serving import Client, serving

HEALTH = "/grpc.health.v1.Health/Check"
GET = "/kagent.api.v1alpha1.AgentInstanceService/GetAgentInstance"
CREATE = "/kagent.api.v1alpha1.AgentInstanceService/CreateAgentInstance"
UNSERVED = "/kagent.api.v1alpha1.CheckpointService/GetCheckpoint"
WATCH = "/grpc.health.v1.Health/Watch"
REFLECTION = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"


class FakeContext:
    """An RPC context that records cancellation."""

    def __init__(self) -> None:
        self.cancelled = False

    def cancel(self) -> None:
        self.cancelled = True


def half_open(channel: grpc.Channel, path: str, count: int, never: threading.Event) -> list[Any]:
    """Start RPCs that send headers but no message."""

    def silent() -> Iterator[bytes]:
        never.wait()
        yield b""

    begin = channel.stream_stream(path) if "Reflection" in path else channel.stream_unary(path).future
    return [begin(silent()) for _ in range(count)]


def assert_responsive(client: Client) -> None:
    """Assert that a health check and a normal RPC succeed."""
    assert client.channel.unary_unary(HEALTH)(b"", timeout=20) == b"\x08\x01"
    assert client.call("ListAgentInstances", namespace="payments", timeout=20).code == "OK"


@pytest.mark.parametrize("path", [HEALTH, GET, CREATE, UNSERVED, WATCH, REFLECTION])
def test_half_open_rpcs_do_not_block_others(path: str) -> None:
    never = threading.Event()
    with serving(World(), ServerLimits(max_concurrent_rpcs=200)) as (server, client):
        with grpc.insecure_channel(f"127.0.0.1:{server.port}") as hostile:
            begun = half_open(hostile, path, 100, never)
            assert_responsive(client)
            assert begun
        never.set()


@pytest.mark.parametrize("path", [GET, WATCH, REFLECTION])
def test_half_open_rpcs_are_evicted_at_limit(path: str) -> None:
    never, waited = threading.Event(), threading.Event()
    with serving(World(), ServerLimits(max_concurrent_rpcs=8)) as (server, client):
        with grpc.insecure_channel(f"127.0.0.1:{server.port}") as hostile:
            begun = half_open(hostile, path, 8, never)
            while client.call("ListAgentInstances", namespace="payments").code == "RESOURCE_EXHAUSTED":
                waited.wait(0.05)
            assert_responsive(client)
            assert len(begun) == 8
        never.set()


def test_excess_connections_are_closed() -> None:
    with serving(World(), ServerLimits(max_connections=4)) as (server, client), ExitStack() as held:
        assert_responsive(client)
        address = ("127.0.0.1", server.port)
        turned_away = 0
        for _ in range(8):
            silent = held.enter_context(socket.create_connection(address, 10))
            with suppress(TimeoutError, ConnectionResetError):
                silent.settimeout(0.5)
                while silent.recv(1 << 10):  # Skip the server's HTTP/2 preface.
                    pass
                turned_away += 1
        assert turned_away >= 4
        assert_responsive(client)


def test_rejects_rpc_without_message(client: Client) -> None:
    with pytest.raises(grpc.RpcError) as caught:
        client.channel.stream_unary(GET)(iter(()), timeout=10)
    assert caught.value.code() is grpc.StatusCode.INVALID_ARGUMENT


def test_evicts_oldest_after_grace_period() -> None:
    now = [0.0]
    limiter = EvictingLimiter(2, lambda: now[0])
    callers = [FakeContext() for _ in range(5)]
    for caller in callers[:3]:
        limiter.enter(caller)
    assert not any(caller.cancelled for caller in callers)
    now[0] = 3.0
    limiter.leave(callers[1])
    limiter.enter(callers[3])
    assert [caller.cancelled for caller in callers] == [True, False, False, False, False]
    limiter.enter(callers[4])
    assert [caller.cancelled for caller in callers] == [True, False, True, False, False]
