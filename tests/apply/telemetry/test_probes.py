"""Test readiness checks and the probe server, including hostile clients."""

from __future__ import annotations

import contextlib
import http.client
import json
import logging
import socket
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

import pytest
from prometheus_client.openmetrics import parser as openmetrics

from kagent_apply.telemetry import probes
from kagent_apply.telemetry.metrics import PairMetrics
from kagent_apply.telemetry.probes import (
    MAX_CONNECTIONS,
    MAX_REPORTED_PAIRS,
    ProbeResponse,
    ProbeServer,
    ReadinessCheck,
    ReadinessChecker,
    probe_pages,
)
from tests.apply.server.serving import wait_until
from tests.apply.telemetry.pairs import Index, pair
from tests.apply.telemetry.scraping import new_metrics, parse_metrics, value


def _raise() -> str:
    raise RuntimeError("hunter2")


@pytest.mark.parametrize(
    ("checks", "ready", "missing", "problems"),
    [
        ([], True, {}, {}),
        ([ReadinessCheck("store", lambda: "")], True, {}, {}),
        ([ReadinessCheck("store", lambda: "no answer")], False, {"store": "no answer"}, {}),
        (
            [ReadinessCheck("substrate", lambda: "no answer", required=False)],
            True,
            {},
            {"substrate": "no answer"},
        ),
        (
            [
                ReadinessCheck("store", lambda: "no answer"),
                ReadinessCheck("ref", lambda: "gone", required=False),
            ],
            False,
            {"store": "no answer"},
            {"ref": "gone"},
        ),
        ([ReadinessCheck("store", _raise)], False, {"store": "the check failed with `RuntimeError`"}, {}),
        ([ReadinessCheck("ref", lambda: "at https://u:p@host/x")], False, {"ref": "at https://host/x"}, {}),
    ],
)
def test_only_required_checks_affect_readiness(
    checks: list[ReadinessCheck], ready: bool, missing: dict[str, str], problems: dict[str, str]
) -> None:
    found = ReadinessChecker(checks).run()
    assert (found.ready, found.missing, found.problems) == (ready, missing, problems)


def test_hanging_check_times_out_and_is_not_restarted() -> None:
    released = threading.Event()
    calls: list[int] = []

    def hang() -> str:
        calls.append(1)
        released.wait(120)
        return ""

    checks = ReadinessChecker(
        [ReadinessCheck("store", hang), ReadinessCheck("substrate", lambda: "")], timeout=0.05
    )
    for _ in range(3):
        assert checks.run().missing["store"] == "timed out after 0.05 s"
    wait_until(lambda: calls and "substrate" not in checks.run().missing)
    assert len(calls) == 1
    released.set()
    patient = ReadinessChecker(checks.checks, timeout=10)
    assert patient.run().ready


def test_checks_run_on_every_probe() -> None:
    answers = ["", "gone", ""]
    checks = ReadinessChecker([ReadinessCheck("ref", lambda: answers.pop(0))])
    assert [checks.run().ready for _ in range(3)] == [True, False, True]


def test_persistent_failure_is_logged_once(caplog: pytest.LogCaptureFixture) -> None:
    answers = ["gone", "gone", "gone", "other", "", ""]
    checks = ReadinessChecker([ReadinessCheck("ref", lambda: answers.pop(0))])
    with caplog.at_level(logging.INFO, "kagent_apply"):
        for _ in range(6):
            checks.run()
    assert [(record.levelname, record.problem) for record in caplog.records] == [  # type: ignore[attr-defined]
        ("WARNING", "gone"),
        ("WARNING", "other"),
        ("INFO", ""),
    ]


@dataclass
class Probes:
    """A running probe server. Tests add entries to `failures` to make checks fail."""

    port: int
    index: Index
    failures: dict[str, str] = field(default_factory=dict)

    def get(self, path: str, method: str = "GET", **headers: str) -> tuple[int, str]:
        """Return the status and body of a request."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=30)
        with contextlib.closing(connection):
            connection.request(method, path, headers=headers)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()

    def send(self, data: bytes) -> bytes:
        """Send raw bytes and return the raw response."""
        with socket.create_connection(("127.0.0.1", self.port), timeout=30) as connection:
            connection.sendall(data)
            connection.shutdown(socket.SHUT_WR)
            return b"".join(iter(lambda: connection.recv(65536), b""))


@pytest.fixture
def served() -> Iterator[Probes]:
    index, failures = Index(), dict[str, str]()
    metrics = new_metrics()
    metrics.registry.register(PairMetrics(index))
    metrics.record_takeover()
    checks = ReadinessChecker(
        [
            ReadinessCheck("store", lambda: failures.get("store", "")),
            ReadinessCheck("substrate", lambda: failures.get("substrate", ""), required=False),
        ]
    )
    server = ProbeServer("127.0.0.1", 0, probe_pages(metrics.registry, checks, index))
    yield Probes(server.port, index, failures)
    server.close()


def test_metrics_in_both_formats(served: Probes) -> None:
    status, text = served.get("/metrics")
    assert status == 200
    assert value(parse_metrics(text), "leases_taken_over_total") == 1
    assert "_created" not in text
    status, text = served.get("/metrics", Accept="application/openmetrics-text; version=1.0.0")
    assert status == 200
    families = openmetrics.text_string_to_metric_families(text)  # type: ignore[no-untyped-call]
    assert "kagent_apply_leases_taken_over" in {family.name for family in families}


@pytest.mark.parametrize(
    ("failures", "status", "missing", "problems"),
    [
        ({}, 200, {}, {}),
        ({"substrate": "no answer"}, 200, {}, {"substrate": "no answer"}),
        ({"store": "no answer"}, 503, {"store": "no answer"}, {}),
    ],
)
def test_readyz_reports_failed_checks(
    served: Probes, failures: dict[str, str], status: int, missing: dict[str, str], problems: dict[str, str]
) -> None:
    served.failures |= failures
    found, body = served.get("/readyz")
    document = json.loads(body)
    assert found == status
    assert (document["ready"], document["missing"], document["problems"]) == (
        status == 200,
        missing,
        problems,
    )
    assert served.get("/livez") == (200, "ok\n")


def test_broken_pairs_do_not_affect_readiness(served: Probes) -> None:
    served.index.listed = [pair("a"), *(pair(f"b{number}", problem="in conflict") for number in range(150))]
    status, body = served.get("/readyz?verbose")
    document = json.loads(body)
    assert status == 200
    assert document["pairs"]["team/python/b0"] == "in conflict"
    assert "team/python/a" not in document["pairs"]
    assert (len(document["pairs"]), document["pairsLeftOut"]) == (
        MAX_REPORTED_PAIRS,
        150 - MAX_REPORTED_PAIRS,
    )


@pytest.mark.parametrize(
    ("method", "path", "status"),
    [
        ("GET", "/", 404),
        ("GET", "/metrics/", 404),
        ("GET", "/../metrics", 404),
        ("GET", "//host:x]/metrics", 404),
        ("POST", "/metrics", 501),
        ("HEAD", "/metrics", 501),
        ("DELETE", "/readyz", 501),
    ],
)
def test_rejects_other_paths_and_methods(served: Probes, method: str, path: str, status: int) -> None:
    assert served.get(path, method)[0] == status


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"\x16\x03\x01\x00\xa5\x01\x00\x00\xa1",
        b"GET /metrics HTTP/9.9\r\n\r\n",
        b"GET " + b"a" * 100_000 + b" HTTP/1.1\r\n\r\n",
        b"GET /livez HTTP/1.1\r\n" + b"A: b\r\n" * 1000 + b"\r\n",
        b"GET /livez HTTP/1.1\r\nA: " + b"b" * 100_000 + b"\r\n\r\n",
    ],
)
def test_survives_malformed_request(served: Probes, data: bytes) -> None:
    with contextlib.suppress(OSError):
        assert b" 200 " not in served.send(data)
    assert served.get("/livez") == (200, "ok\n")


def test_idle_connections_do_not_block_probes(served: Probes, monkeypatch: pytest.MonkeyPatch) -> None:
    # Disable the timeouts, so that only the connection limit can close connections.
    monkeypatch.setattr(probes, "MAX_CONNECTION_SECONDS", 3600.0)
    monkeypatch.setattr(probes._Handler, "timeout", 3600)
    others = _handler_threads()  # Threads left by other tests.
    with contextlib.ExitStack() as silent:
        for _ in range(40):
            silent.enter_context(socket.create_connection(("127.0.0.1", served.port), timeout=30))
        assert served.get("/livez") == (200, "ok\n")
        until = time.monotonic() + 30
        while len(_handler_threads() - others) > MAX_CONNECTIONS and time.monotonic() < until:
            time.sleep(0.01)
        assert len(_handler_threads() - others) <= MAX_CONNECTIONS


def test_slow_connection_is_closed(served: Probes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(probes, "MAX_CONNECTION_SECONDS", 0.2)
    monkeypatch.setattr(probes._Handler, "timeout", 3600)
    with socket.create_connection(("127.0.0.1", served.port), timeout=30) as slow:
        slow.sendall(b"GET /livez HTT")
        assert slow.recv(1) == b""


def _handler_threads() -> set[threading.Thread]:
    return {thread for thread in threading.enumerate() if "process_request_thread" in thread.name}


def test_handler_error_is_not_disclosed() -> None:
    def fail(accept: str) -> ProbeResponse:
        raise RuntimeError("hunter2")

    server = ProbeServer("127.0.0.1", 0, {"/metrics": fail})
    try:
        status, body = Probes(server.port, Index()).get("/metrics")
    finally:
        server.close()
    assert status == 500
    assert "hunter2" not in body


def test_port_is_exclusive_and_released_on_close() -> None:
    server = ProbeServer("127.0.0.1", 0, {})
    with pytest.raises(OSError, match="in use"):
        ProbeServer("127.0.0.1", server.port, {})
    server.close()
    ProbeServer("127.0.0.1", server.port, {}).close()


def test_listens_on_ipv6() -> None:
    try:
        server = ProbeServer("::1", 0, {"/livez": lambda _: ProbeResponse(b"ok", "text/plain")})
    except OSError:
        pytest.skip("this machine has no IPv6 loopback")
    with contextlib.closing(http.client.HTTPConnection("::1", server.port, timeout=30)) as connection:
        connection.request("GET", "/livez")
        assert connection.getresponse().read() == b"ok"
    server.close()
