"""Test deadlines, health, draining and protection against idle clients."""

from __future__ import annotations

import asyncio
import socket
import threading
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from functools import partial
from typing import Any
from unittest.mock import Mock

import grpc
import pytest
from grpc_health.v1 import health_pb2
from opentelemetry.trace import NoOpTracer, get_current_span
from starlette.responses import Response

from kagent_apply.api.v1alpha1.agent_instances_pb2 import CreateAgentInstanceRequest
from kagent_apply.common.loop import run_on_loop
from kagent_apply.server.dispatch import Dispatcher, ServerLimits
from kagent_apply.server.http_listener import ListenError, serve_http
from kagent_apply.server.listener import INSTANCES, REVISIONS, build_server
from kagent_apply.server.telemetry.instrumentation import measure_rpc
from kagent_apply.settings.model import Settings
from tests.apply.server.fakes import STORE_DOWN, Fakes, succeed
from tests.apply.server.serving import Client, Reply, serving
from tests.apply.server.telemetry.scraping import new_metrics, scrape, value
from tests.polling import wait_until

CREATE: dict[str, Any] = {
    "namespace": "payments",
    "harness": "python-runtime",
    "agent_template": "triage",
    "request_id": "once",
}


STATUS = health_pb2.HealthCheckResponse.ServingStatus

HEALTH = "/grpc.health.v1.Health/Check"
GET = "/kagent.api.v1alpha1.AgentInstanceService/GetAgentInstance"
CREATE_PATH = "/kagent.api.v1alpha1.AgentInstanceService/CreateAgentInstance"
UNSERVED = "/kagent.api.v1alpha1.CheckpointService/RenameCheckpoint"
WATCH = "/grpc.health.v1.Health/Watch"
REFLECTION = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"


@pytest.mark.parametrize(("requested", "expected"), [(None, 300), (150, 150), (4_000, 300)])
def test_operation_gets_remaining_time(
    fakes: Fakes, client: Client, requested: float | None, expected: float
) -> None:
    client.call("CreateAgentInstance", timeout=requested, **CREATE)
    ((*_, given),) = fakes.operations.calls
    assert expected - 60 < given < expected + 1  # gRPC rounds deadlines.


def test_rpc_that_expires_in_queue_is_not_run() -> None:
    fakes, entered, release = Fakes(), threading.Event(), threading.Event()

    def act(*args: Any) -> Any:
        entered.set()
        assert release.wait(300)
        return succeed(*args)

    fakes.operations.act = act
    metrics = new_metrics()
    measure = partial(measure_rpc, metrics, NoOpTracer())
    with serving(fakes, ServerLimits(max_waiting_operations=1), measure=measure) as (_, client):
        first = threading.Thread(target=client.call, args=("CreateAgentInstance",), kwargs=CREATE)
        first.start()
        assert entered.wait(60)
        late = client.call("CreateAgentInstance", timeout=0.2, **CREATE)
        assert late.code == "DEADLINE_EXCEEDED"
        # The client times out first. Wait until the server has received the RPC and has given up on it too.
        assert_responsive(client)
        wait_until(lambda: value(scrape(metrics.registry), "rpcs_in_flight"), lambda seen: seen == 1)
        release.set()
        first.join(60)
        assert client.call("CreateAgentInstance", **CREATE).code == "OK"
    assert len(fakes.operations.calls) == 2  # the first and the last


def test_expired_rpc_is_recorded_with_peer(monkeypatch: pytest.MonkeyPatch) -> None:
    # With this slack, a canceled RPC counts as expired, and the test need not race a deadline.
    monkeypatch.setattr("kagent_apply.server.grpc_listener._DEADLINE_SLACK_SECONDS", 3600)
    fakes, entered, release = Fakes(), threading.Event(), threading.Event()

    def act(*args: Any) -> Any:
        entered.set()
        assert release.wait(300)
        return succeed(*args)

    fakes.operations.act = act
    metrics = new_metrics()
    labels = {"service": INSTANCES.full_name, "method": "CreateAgentInstance", "code": "DEADLINE_EXCEEDED"}
    with serving(fakes, measure=partial(measure_rpc, metrics, NoOpTracer())) as (_, client):
        request = CreateAgentInstanceRequest(**CREATE).SerializeToString()
        create = client.channel.unary_unary(f"/{INSTANCES.full_name}/CreateAgentInstance")
        leaving = create.future(request, timeout=600)
        assert entered.wait(60)
        assert leaving.cancel()
        wait_until(lambda: value(scrape(metrics.registry), "rpcs_total", **labels))
        release.set()
        assert fakes.records.wait(1).peer.startswith("ipv4:127.0.0.1:")


def test_slow_operations_do_not_block_reads_or_health() -> None:
    fakes, release = Fakes(), threading.Event()

    def act(*args: Any) -> Any:
        assert release.wait(300)
        return succeed(*args)

    fakes.operations.act = act
    with serving(fakes, ServerLimits(max_waiting_operations=2)) as (_, client):
        waiting = [
            threading.Thread(target=client.call, args=("CreateAgentInstance",), kwargs=CREATE)
            for _ in range(40)
        ]
        for thread in waiting:
            thread.start()
        assert client.call("ListAgentInstances", namespace="payments").code == "OK"
        check = client.channel.unary_unary("/grpc.health.v1.Health/Check")
        assert check(b"", timeout=60) == b"\x08\x01"
        release.set()
        for thread in waiting:
            thread.join(60)


def test_rejects_rpcs_over_limit() -> None:
    fakes, entered, release = Fakes(), threading.Event(), threading.Event()

    def act(*args: Any) -> Any:
        entered.set()
        assert release.wait(300)
        return succeed(*args)

    fakes.operations.act = act
    with serving(fakes, ServerLimits(max_concurrent_rpcs=1)) as (_, client):
        first = threading.Thread(target=client.call, args=("CreateAgentInstance",), kwargs=CREATE)
        first.start()
        assert entered.wait(60)
        assert client.call("ListAgentInstances", namespace="payments").code == "RESOURCE_EXHAUSTED"
        release.set()
        first.join(60)


@pytest.mark.parametrize("setting", ["listen", "http_listen"])
def test_two_servers_do_not_share_a_port(setting: str) -> None:
    with serving(Fakes()) as (server, _):
        address = f"127.0.0.1:{server.port}"
        with pytest.raises(ListenError, match=f"cannot listen on `{address}`") as caught:
            build_server(Fakes().dependencies(), Settings.model_validate({setting: address}))
    assert f"`--{setting.replace('_', '-')}`" in str(caught.value.hint)


def test_counted_status_matches_client_status() -> None:
    metrics = new_metrics()

    def count(service: str, method: str, code: str) -> float | None:
        return value(scrape(metrics.registry), "rpcs_total", service=service, method=method, code=code)

    with serving(Fakes(), measure=partial(measure_rpc, metrics, NoOpTracer())) as (_, client):
        for namespace in ("payments", "Not a namespace"):
            code = client.call("ListAgentInstances", namespace=namespace).code
            assert count(INSTANCES.full_name, "ListAgentInstances", code) == 1
        for number in range(5):
            with pytest.raises(grpc.RpcError):
                client.channel.unary_unary(f"{UNSERVED}{number}")(b"", timeout=60)
        assert count("other", "other", "UNIMPLEMENTED") == 5
        stream = watch(client)
        next(stream)
        stream.cancel()
        wait_until(lambda: count("grpc.health.v1.Health", "Watch", "CANCELLED"))
        wait_until(lambda: value(scrape(metrics.registry), "rpcs_in_flight"), lambda seen: seen == 0)


def test_trace_context_reaches_handler_thread() -> None:
    fakes, seen = Fakes(), []

    def act(*args: Any) -> Any:
        seen.append(get_current_span().get_span_context().trace_id)
        return succeed(*args)

    fakes.operations.act = act
    request = CreateAgentInstanceRequest(**CREATE).SerializeToString()
    with serving(fakes, measure=partial(measure_rpc, new_metrics(), NoOpTracer())) as (_, client):
        client.send("CreateAgentInstance", request, metadata=(("traceparent", f"00-{7:032x}-{9:016x}-01"),))
    assert seen == [7]


def watch(client: Client, service: str = "") -> Any:
    """Stream the health status of a service."""
    stream = client.channel.unary_stream(
        "/grpc.health.v1.Health/Watch",
        request_serializer=health_pb2.HealthCheckRequest.SerializeToString,
        response_deserializer=health_pb2.HealthCheckResponse.FromString,
    )
    return stream(health_pb2.HealthCheckRequest(service=service), timeout=60)


@pytest.mark.parametrize("service", ["", INSTANCES.full_name, REVISIONS.full_name, "grpc.health.v1.Health"])
def test_health_follows_the_store(service: str) -> None:
    fakes = Fakes()
    with serving(fakes) as (_, client):
        found = (STATUS.Name(reply.status) for reply in watch(client, service))
        assert next(found) == "SERVING"
        for error in (STORE_DOWN, ValueError("a bug")):
            fakes.store.down = error
            assert next(found) == "NOT_SERVING"
            fakes.store.down = None
            assert next(found) == "SERVING"


def test_unknown_service_health() -> None:
    with serving(Fakes()) as (_, client):
        assert (
            STATUS.Name(next(watch(client, "kagent.api.v1alpha1.SessionService")).status) == "SERVICE_UNKNOWN"
        )


def test_drain_reports_not_serving_and_finishes_rpcs() -> None:
    fakes, entered, release = Fakes(), threading.Event(), threading.Event()
    replies: list[Reply] = []

    def act(*args: Any) -> Any:
        entered.set()
        assert release.wait(300)
        return succeed(*args)

    fakes.operations.act = act
    with serving(fakes) as (server, client):
        health = watch(client)
        assert next(health).status == STATUS.SERVING
        called = threading.Thread(target=lambda: replies.append(client.call("CreateAgentInstance", **CREATE)))
        called.start()
        assert entered.wait(60)
        ended: list[bool] = []
        draining = threading.Thread(target=lambda: ended.append(server.drain(60)))
        draining.start()
        assert next(health).status == STATUS.NOT_SERVING
        with grpc.insecure_channel(f"127.0.0.1:{server.port}") as other:
            while Client(other).call("ListAgentInstances", namespace="payments").code != "UNAVAILABLE":
                pass
        release.set()
        called.join(60)
        draining.join(60)  # The open health stream must not block the drain.
        assert ended == [True]
    assert replies[0].code == "OK"


def test_drain_waits_for_undispatched_rpc(monkeypatch: pytest.MonkeyPatch) -> None:
    taken, drains, replies = threading.Event(), asyncio.Event(), list[Reply]()
    run, drain = Dispatcher.run, Dispatcher.drain

    async def late(*args: Any) -> Any:
        taken.set()
        await drains.wait()
        return await run(*args)

    async def drained(*args: Any) -> bool:
        idle = await drain(*args)
        drains.set()
        return idle

    monkeypatch.setattr(Dispatcher, "run", late)
    monkeypatch.setattr(Dispatcher, "drain", drained)
    with serving(Fakes()) as (server, client):
        called = threading.Thread(target=lambda: replies.append(client.call("CreateAgentInstance", **CREATE)))
        called.start()
        assert taken.wait(60)
        assert server.drain(60) is True
        called.join(60)
    assert replies[0].code == "OK"


def test_drain_cancels_rpcs_after_grace_period() -> None:
    fakes, entered, release = Fakes(), threading.Event(), threading.Event()
    replies: list[Reply] = []

    def act(*args: Any) -> Any:
        entered.set()
        assert release.wait(300)
        return succeed(*args)

    fakes.operations.act = act
    with serving(fakes) as (server, client):
        called = threading.Thread(target=lambda: replies.append(client.call("CreateAgentInstance", **CREATE)))
        called.start()
        assert entered.wait(60)
        assert server.drain(0.2) is False
        release.set()
        called.join(60)
    assert replies[0].code in ("UNAVAILABLE", "CANCELLED")


def half_open(
    channel: grpc.Channel, path: str, count: int, never: threading.Event, token: str = "eve"
) -> list[Any]:
    """Start RPCs that send headers but no message."""

    def silent() -> Iterator[bytes]:
        never.wait()
        yield b""

    begin = channel.stream_stream(path) if "Reflection" in path else channel.stream_unary(path).future
    return [begin(silent(), metadata=[("authorization", f"Bearer {token}")]) for _ in range(count)]


def assert_responsive(client: Client) -> None:
    """Assert that a health check and a normal RPC succeed."""
    assert client.channel.unary_unary(HEALTH)(b"", timeout=60) == b"\x08\x01"
    assert client.call("ListAgentInstances", namespace="payments", timeout=60).code == "OK"


@pytest.mark.parametrize("path", [HEALTH, GET, CREATE_PATH, UNSERVED, WATCH, REFLECTION])
def test_half_open_rpcs_do_not_block_others(path: str) -> None:
    never = threading.Event()
    with serving(Fakes(), ServerLimits(max_concurrent_rpcs=8)) as (server, client):
        with grpc.insecure_channel(f"127.0.0.1:{server.port}") as hostile:
            started = half_open(hostile, path, 100, never)
            assert_responsive(client)
            assert started
        never.set()


@pytest.mark.parametrize(
    ("path", "token", "code", "ended"),
    [
        (GET, "nobody", "UNAUTHENTICATED", 20),
        (GET, "eve", "DEADLINE_EXCEEDED", 20),
        (HEALTH, "", "OK", 18),
        (REFLECTION, "", "DEADLINE_EXCEEDED", 12),
    ],
)
def test_half_open_rpcs_are_bounded(
    path: str, token: str, code: str, ended: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    if token == "eve":
        monkeypatch.setattr("kagent_apply.server.dispatch.UPLOAD_SECONDS", 0.1)
    never = threading.Event()
    with serving(Fakes()) as (server, _):
        with grpc.insecure_channel(f"127.0.0.1:{server.port}") as hostile:
            started = half_open(hostile, path, 20, never, token)
            wait_until(lambda: sum(call.done() for call in started), lambda seen: seen == ended)
            assert {call.code().name for call in started if call.done()} == {code}
        never.set()


def test_rejects_new_streams_at_limit_and_keeps_running_ones() -> None:
    fakes = Fakes()
    with serving(fakes, ServerLimits(max_streams=300, health_interval=0.05)) as (_, client):
        streams = [watch(client) for _ in range(300)]
        assert {next(stream).status for stream in streams} == {STATUS.SERVING}
        assert watch(client).code() is grpc.StatusCode.RESOURCE_EXHAUSTED
        assert_responsive(client)
        fakes.store.down = STORE_DOWN
        assert {next(stream).status for stream in streams} == {STATUS.NOT_SERVING}


def test_excess_connections_are_closed() -> None:
    with serving(Fakes(), ServerLimits(max_connections=4)) as (server, client), ExitStack() as held:
        assert_responsive(client)
        address = ("127.0.0.1", server.port)
        accepted = 0
        for _ in range(8):
            silent = held.enter_context(socket.create_connection(address, 60))
            with suppress(ConnectionResetError):
                accepted += len(silent.recv(1))  # Only an accepted connection gets the HTTP/2 preface.
        assert 0 < accepted <= 4
        assert_responsive(client)


def test_rejects_rpc_without_message(client: Client) -> None:
    with pytest.raises(grpc.RpcError) as caught:
        client.channel.stream_unary(GET)(iter(()), timeout=60)
    assert caught.value.code() is grpc.StatusCode.INVALID_ARGUMENT


@pytest.mark.parametrize("has_crashed", [True, False])
def test_process_exits_if_grpc_stops(has_crashed: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    statuses: list[int] = []
    monkeypatch.setattr("kagent_apply.server.grpc_listener.os", Mock(_exit=statuses.append))
    monkeypatch.setattr("kagent_apply.server.grpc_listener._CRASH_CHECK_SECONDS", 0.01)
    with serving(Fakes()) as (server, client):
        assert_responsive(client)
        assert not statuses
        if has_crashed:
            monkeypatch.setattr(server._grpc._server, "wait_for_termination", Mock(side_effect=RuntimeError))
        else:
            run_on_loop(server._grpc._server.stop(None))
        wait_until(lambda: statuses, lambda seen: seen == [3])


@pytest.mark.parametrize(
    "rest", [b"a:\r\n" * 101 + b"\r\n", b"Transfer-Encoding: chunked\r\n\r\nzz\r\n"], ids=["headers", "chunk"]
)
@pytest.mark.parametrize("method", [b"GET", b"HEAD"])
def test_bad_http_request_logs_no_error(method: bytes, rest: bytes, caplog: pytest.LogCaptureFixture) -> None:
    with (
        serving(Fakes()) as (server, _),
        socket.create_connection(("127.0.0.1", int(server.http_url.rpartition(":")[2])), 60) as connection,
    ):
        connection.sendall(method + b" / HTTP/1.1\r\nHost: localhost\r\n" + rest)
        assert connection.recv(12) == b"HTTP/1.1 400"
    assert "ProtocolError" not in caplog.text


@pytest.mark.parametrize("sent", [b"", b"POST /", b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"])
def test_idle_http_connection_is_closed(sent: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    for timeout in "http_protocol._REQUEST_TIMEOUT_SECONDS", "http_listener._IDLE_SECONDS":
        monkeypatch.setattr(f"kagent_apply.server.{timeout}", 0.05)
    with (
        serve_http(Response(), "127.0.0.1:0", "--tools-listen") as url,
        socket.create_connection(("127.0.0.1", int(url.rpartition(":")[2])), 60) as connection,
        suppress(ConnectionError),
    ):
        connection.sendall(sent)
        while connection.recv(4096):  # This raises TimeoutError if the connection stays open.
            pass
