"""Test deadlines, health, draining and protection against idle clients."""

from __future__ import annotations

import asyncio
import socket
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from functools import partial
from typing import Any

import grpc
import pytest
from grpc_health.v1 import health_pb2
from grpc_reflection.v1alpha.reflection_pb2 import ServerReflectionRequest
from opentelemetry.trace import NoOpTracer, get_current_span

from kagent_apply.api.v1alpha1.agent_instances_pb2 import CreateAgentInstanceRequest
from kagent_apply.server.anonymous_calls import CALL_BYTES
from kagent_apply.server.dispatch import Dispatcher, ServerLimits
from kagent_apply.server.http_listener import ListenError
from kagent_apply.server.listener import INSTANCES, REVISIONS, build_server
from kagent_apply.server.telemetry.instrumentation import measure_rpc
from kagent_apply.settings.model import Settings
from tests.apply.clients.flood import AnonymousClient
from tests.apply.server.fakes import STORE_DOWN, Fakes, succeed
from tests.apply.server.serving import Client, Reply, serving, wait_until
from tests.apply.server.telemetry.scraping import new_metrics, scrape, value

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
        wait_until(lambda: value(scrape(metrics.registry), "rpcs_in_flight") == 1)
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
        wait_until(lambda: value(scrape(metrics.registry), "rpcs_in_flight") == 0)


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
            wait_until(lambda: sum(call.done() for call in started) == ended)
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


@pytest.mark.parametrize("path", [HEALTH, WATCH, REFLECTION])
def test_unread_calls_without_credentials_are_bounded(path: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kagent_apply.server.anonymous_calls._MAX_BYTES", 500_000)
    request = ServerReflectionRequest(list_services="").SerializeToString() if path == REFLECTION else b""
    no_window = [("grpc.http2.bdp_probe", 0), ("grpc.http2.lookahead_bytes", 0)]
    with (
        serving(Fakes()) as (server, client),
        grpc.insecure_channel(f"127.0.0.1:{server.port}", no_window) as hostile,
    ):
        unread = [hostile.unary_stream(path)(request, 60, [("x-padding", "x" * 15_000)]) for _ in range(10)]
        assert unread[0].code() is grpc.StatusCode.UNAVAILABLE
        assert_responsive(client)


@pytest.mark.parametrize("has_other_connection", [True, False])
def test_connection_with_an_authenticated_call_is_closed_last(
    has_other_connection: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kagent_apply.server.anonymous_calls._MAX_BYTES", 16 * CALL_BYTES)
    fakes, entered, release = Fakes(), threading.Event(), threading.Event()

    def act(*args: Any) -> Any:
        entered.set()
        assert release.wait(300)
        return succeed(*args)

    fakes.operations.act = act
    with (
        serving(fakes) as (server, proxy),
        grpc.insecure_channel(f"127.0.0.1:{server.port}", [("grpc.use_local_subchannel_pool", 1)]) as other,
        ThreadPoolExecutor(1) as thread,
    ):
        created = thread.submit(lambda: proxy.call("CreateAgentInstance", **CREATE))
        assert entered.wait(60)
        most = [watch(proxy) for _ in range(10)]
        assert all(next(stream) for stream in most)
        rest = [watch(Client(other) if has_other_connection else proxy) for _ in range(6)]
        with pytest.raises(grpc.RpcError):
            list(rest[0])
        release.set()
        assert created.result().code == ("OK" if has_other_connection else "UNAVAILABLE")


@pytest.mark.parametrize(
    ("path", "headers"),
    [
        pytest.param(GET, {"authorization": "Bearer nobody"}, id="refused by us"),
        pytest.param(
            GET, {"authorization": "Bearer nobody", "x-padding": "x" * 17_000}, id="refused by gRPC"
        ),
    ],
)
def test_anonymous_client_that_does_not_read_is_disconnected(
    path: str, headers: dict[str, str], refusals: Callable[[], list[str]], monkeypatch: pytest.MonkeyPatch
) -> None:
    for other_limit in "sockets._MAX_RECEIVED_BYTES", "anonymous_calls._MAX_BYTES":
        monkeypatch.setattr(f"kagent_apply.server.{other_limit}", 1 << 40)
    with (
        serving(Fakes()) as (server, client),
        closing(AnonymousClient(server.port, small_buffers=True)) as deaf,
    ):
        wait_until(lambda: not deaf.call(10, path, headers))
        assert any("does not read" in line for line in refusals())
        assert_responsive(client)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux counts the bytes that a socket has received")
def test_anonymous_client_that_ignores_the_limit_on_headers_is_disconnected(
    monkeypatch: pytest.MonkeyPatch, refusals: Callable[[], list[str]]
) -> None:
    monkeypatch.setattr("kagent_apply.server.sockets._MAX_RECEIVED_BYTES", 500_000)
    with (
        serving(Fakes()) as (server, client),
        closing(AnonymousClient(server.port, small_buffers=False, acknowledges_settings=False)) as hostile,
    ):
        hostile.call(1, GET, {"authorization": "Bearer nobody", "x-padding": "x" * 700_000})
        wait_until(lambda: any("sent too much" in line for line in refusals()))
        assert_responsive(client)


@pytest.mark.parametrize("listener", ["gRPC", "HTTP"])
def test_oldest_anonymous_connection_makes_room(
    listener: str, monkeypatch: pytest.MonkeyPatch, refusals: Callable[[], list[str]]
) -> None:
    monkeypatch.setattr("kagent_apply.server.sockets._MAX_ANONYMOUS", 1)
    fakes = Fakes()
    with serving(fakes) as (server, client):
        assert_responsive(client)
        address = "127.0.0.1", server.port if listener == "gRPC" else int(server.http_url.rpartition(":")[2])
        with socket.create_connection(address), socket.create_connection(address):
            wait_until(lambda: any("too many connections" in line for line in refusals()))
        assert_responsive(client)
    assert len({seen.peer for seen in fakes.tokens.seen}) == 1  # The authenticated one was older, and stayed.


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


def test_listener_survives_a_method_name_that_is_not_utf8() -> None:
    fakes = Fakes()
    with serving(fakes) as (server, client):
        stream = watch(client)
        next(stream)
        for _ in range(2):
            crashed = server._grpc._server
            with closing(AnonymousClient(server.port, small_buffers=False)) as hostile:
                hostile.call(1, "/\xff\xfe", {})
                wait_until(lambda: server._grpc._server is not crashed)  # noqa: B023
            wait_until(lambda: client.call("ListAgentInstances", namespace="payments").code == "OK")
        fakes.store.down = STORE_DOWN
        assert next(stream).status == STATUS.NOT_SERVING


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
