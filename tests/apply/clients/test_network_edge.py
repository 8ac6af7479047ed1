"""Test a server process with the shipped settings, alone and behind `examples/proxy/nginx.conf`."""

from __future__ import annotations

import random
import re
import ssl
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from http.client import HTTPSConnection
from pathlib import Path

import httpx
import pytest

from kagent_apply import RunningServer
from tests.apply.agents.harness import agent, commit_agents
from tests.apply.cli.real_server import ServerProcess, get_probe
from tests.apply.clients.flood import GET_TASK, connect_in_a_burst, renew_under_load, send_hostile_request
from tests.apply.clients.service import NGINX_EXAMPLE, behind_nginx, port_of
from tests.apply.server.a2a_calls import BINDINGS, Caller, message
from tests.apply.server.fakes import Fakes
from tests.apply.server.serving import Client, serving
from tests.apply.shipped import SERVICE_HOST, ShippedSettings, read_http_url
from tests.docs.markdown import code_blocks, read_page, sections
from tests.links import Link
from tests.ports import free_port

pytestmark = [pytest.mark.process, pytest.mark.server]

AGENT = "agent-team/assistant"


@dataclass(frozen=True)
class Pod:
    shipped: ShippedSettings
    server: ServerProcess
    ports: dict[str, int]

    def call(self, address: str = "") -> str:
        """Return the status of a call on a new connection."""
        with self.shipped.channel(address or self.server.address) as channel:
            return Client(channel).call("ListRevisions").code


@pytest.fixture(scope="module")
def pod(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pod]:
    directory = tmp_path_factory.mktemp("pod")
    commit_agents(directory, "https://model.example.com/v1", agent("assistant"))
    shipped = ShippedSettings(directory)
    ports = {name: free_port() for name in ("listen", "http-listen", "tools-listen", "metrics-listen")}
    flags = [f"--{name}=127.0.0.1:{port}" for name, port in ports.items()]
    few_files = "sh", "-c", 'ulimit -Sn 256; exec "$@"', "sh"
    with shipped.serve("--repo=repo", "--echo", *flags, wrapper=few_files) as server:
        server.until("ready on")
        yield Pod(shipped, server, ports)


def point_at_service(ca_file: Path) -> str:
    """Edit the example as the guide says, with the usual loopback addresses standing for the Service."""
    section = sections(read_page("docs/guides/proxy.md"), 2)["Point nginx at the Service"]
    config = NGINX_EXAMPLE
    for old, new in re.findall(r"^\| `(.+)` \| `(.+)` \|$", section, re.MULTILINE):
        assert old in config
        config = config.replace(old, new.replace(f"{SERVICE_HOST}:8", "127.0.0.1:9"))
    (added,) = code_blocks(section, "nginx")
    return config.replace("http {", "http {\n" + added.text.replace("/etc/kagent-apply/ca.crt", str(ca_file)))


@pytest.fixture(scope="module")
def proxy(pod: Pod, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    directory, config = tmp_path_factory.mktemp("nginx"), point_at_service(pod.shipped.ca_file)
    upstreams = pod.server.address, read_http_url(pod.server)
    with behind_nginx(directory, *upstreams, pod.shipped.tls_directory, config) as nginx:
        yield nginx


def test_server_survives_simultaneous_connections(pod: Pod) -> None:
    for _ in range(100):
        connect_in_a_burst(pod.ports["listen"])
    assert pod.call() == "OK"


def test_renewals_under_load_fail_no_call(pod: Pod) -> None:
    renew_under_load(pod.shipped, pod.server.address, 10)


def test_server_survives_garbage_on_every_port(pod: Pod) -> None:
    for port in pod.ports.values():
        for start in b"", b"\x16\3\1\2\0", b"GET /\xff HTTP/1.1\r\n", b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n":
            connect_in_a_burst(port, start + random.Random(1).randbytes(2000))
    assert pod.call() == "OK"
    assert '"level":"error"' not in pod.server.log_text


def test_method_name_that_is_not_utf8_fails_no_other_call(pod: Pod) -> None:
    send_hostile_request(pod.shipped.ssl_context(), pod.ports["listen"], "/\xff\xfe")
    assert pod.call() == "OK"


def test_half_written_certificate_is_logged_once(pod: Pod) -> None:
    for _ in range(2):
        previous = pod.shipped.renew_certificate()
        assert pod.call() == "OK"
        logged = pod.server.log_text.count("cannot reload the TLS files")
        (pod.shipped.tls_directory / "tls.crt").write_text(previous[:200])
        for name in "listen", "http-listen":
            assert ssl.get_server_certificate(("127.0.0.1", pod.ports[name])) == previous
        assert get_probe(f"127.0.0.1:{pod.ports['metrics-listen']}", "/metrics")[0] == 200
        pod.shipped.renew_certificate()
        assert pod.server.log_text.count("cannot reload the TLS files") == logged + 1


@pytest.mark.parametrize("binding", BINDINGS)
def test_proxy_passes_large_messages_and_errors(pod: Pod, proxy: RunningServer, binding: str) -> None:
    caller = Caller(proxy, binding, AGENT, pod.shipped.headers, ca_file=pod.shipped.ca_file)
    events = caller.stream("SendStreamingMessage", message=message("Hello"), metadata={"a": "x" * 3_500_000})
    assert "TASK_STATE_COMPLETED" in str(list(events)[-1])
    assert caller.reason("GetTask", id="missing") == "TASK_NOT_FOUND"


def test_card_behind_the_proxy_names_the_proxy(pod: Pod, proxy: RunningServer) -> None:
    url = f"{proxy.http_url}/agents/{AGENT}"
    with httpx.Client(verify=pod.shipped.ssl_context(), trust_env=False, timeout=60) as http:
        card = http.get(f"{url}/.well-known/agent-card.json", headers=pod.shipped.headers).json()
    assert {interface["url"] for interface in card["supportedInterfaces"]} == {url}


def test_early_refusal_does_not_become_a_bad_gateway(pod: Pod, proxy: RunningServer) -> None:
    context = pod.shipped.ssl_context()
    for _ in range(20):
        with closing(HTTPSConnection("127.0.0.1", port_of(proxy.http_url), context=context)) as connection:
            connection.request(
                "POST", f"/agents/{AGENT}/", bytes(4 << 20), {"content-type": "application/json"}
            )
            assert connection.getresponse().status == 401


def test_streams_are_not_bound_by_the_soft_limit_on_files(pod: Pod, proxy: RunningServer) -> None:
    with pod.shipped.channel(proxy.address) as channel:
        streams = [channel.unary_stream("/grpc.health.v1.Health/Watch")(b"", 60) for _ in range(90)]
        assert all(next(stream) for stream in streams)


def test_proxy_serves_a_renewed_certificate(pod: Pod, proxy: RunningServer) -> None:
    renewed = pod.shipped.renew_certificate()
    assert ssl.get_server_certificate(("127.0.0.1", port_of(proxy.address))) == renewed


def test_proxy_verifies_the_server(pod: Pod, tmp_path: Path) -> None:
    config = point_at_service(ShippedSettings(tmp_path).ca_file)
    upstreams = pod.server.address, read_http_url(pod.server)
    with behind_nginx(tmp_path, *upstreams, pod.shipped.tls_directory, config) as nginx:
        assert pod.call(nginx.address) == "UNAVAILABLE"
        response = httpx.get(nginx.http_url, verify=pod.shipped.ssl_context(), trust_env=False, timeout=60)
        assert response.status_code == 502


@pytest.mark.parametrize(
    ("path", "headers"),
    [
        pytest.param("/\xff\xfe", b"", id="method name"),
        pytest.param(f"{GET_TASK}?\xff", b"", id="query"),
        pytest.param(GET_TASK, b"\x40\1a\1b" + b"\xbe" * 5000, id="repeated header"),
        pytest.param(GET_TASK, b"\0\x0econtent-length\4many", id="malformed header"),
    ],
)
def test_proxy_neither_forwards_nor_holds_a_hostile_request(
    path: str, headers: bytes, tmp_path: Path
) -> None:
    shipped, forwarded = ShippedSettings(tmp_path), []
    with (
        serving(Fakes()) as (server, _),
        Link(server.port) as upstream,
        behind_nginx(tmp_path, f":{upstream.port}", server.http_url, shipped.tls_directory) as nginx,
    ):
        upstream.watch = lambda _connection, data: forwarded.append(data)
        send_hostile_request(shipped.ssl_context(), port_of(nginx.address), path, headers)
        assert not forwarded
        send_hostile_request(shipped.ssl_context(), port_of(nginx.address), "/some.Service/Method")
        assert forwarded


def test_channel_through_the_proxy_outlasts_a_replica(tmp_path: Path) -> None:
    shipped = ShippedSettings(tmp_path)
    with (
        serving(Fakes()) as (first, _),
        serving(Fakes()) as (second, _),
        Link(first.port) as service,
        behind_nginx(tmp_path, f":{service.port}", first.http_url, shipped.tls_directory) as nginx,
        shipped.channel(nginx.address) as channel,
    ):
        check = channel.unary_unary("/grpc.health.v1.Health/Check")
        assert check(b"", 60)
        service.target = second.port
        first.drain(60)
        assert check(b"", 60)
        second.drain(60)
        assert check.future(b"", 60).code().name == "UNAVAILABLE"  # Clients may retry this status.
