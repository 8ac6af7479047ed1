"""Test mutual TLS and the rotation of certificates."""

from __future__ import annotations

import threading
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc
import pytest
import trustme

from kagent_apply.backends.driver import ClientTLS
from kagent_apply.backends.substrate.transport import GrpcTransport
from kagent_apply.backends.substrate.v1 import V1Driver
from kagent_apply.model.errors import DriverUnavailableError
from tests.apply.backends.substrate.fake_control import HANG, FakeClock
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.harness import NAME
from tests.apply.backends.substrate.serving import serve
from tests.links import Link

pytestmark = pytest.mark.server

TIMEOUT = 60.0


@dataclass
class Authority:
    """A test CA that writes its certificates to a directory."""

    ca: trustme.CA
    directory: Path

    def server(self, *names: str) -> Any:
        """Return server credentials that require a client certificate from this CA."""
        issued = self.ca.issue_cert(*names)
        pair = (issued.private_key_pem.bytes(), b"".join(pem.bytes() for pem in issued.cert_chain_pems))
        return grpc.ssl_server_credentials([pair], self.ca.cert_pem.bytes(), require_client_auth=True)

    def write_client(self, name: str) -> None:
        """Rotate the client certificate and key, replacing each file atomically."""
        issued = self.ca.issue_cert(name)
        self._replace("client.pem", b"".join(pem.bytes() for pem in issued.cert_chain_pems))
        self._replace("client-key.pem", issued.private_key_pem.bytes())

    def _replace(self, name: str, content: bytes) -> None:
        partial = self.directory / f"{name}.partial"
        partial.write_bytes(content)
        partial.replace(self.directory / name)

    def tls(self, **fields: Any) -> ClientTLS:
        self.ca.cert_pem.write_to_path(str(self.directory / "ca.pem"))
        files = {
            "certificate": self.directory / "client.pem",
            "key": self.directory / "client-key.pem",
            **fields,
        }
        return ClientTLS(self.directory / "ca.pem", **files)


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    created = Authority(trustme.CA(), tmp_path)
    created.write_client("first.clients.example")
    return created


def test_mutual_tls(authority: Authority) -> None:
    with serve(V1Control(), authority.server("localhost")) as (served, port):
        driver = V1Driver(GrpcTransport(f"dns:///localhost:{port}", authority.tls()))
        driver.ping(TIMEOUT)
        driver.close()
    assert served.peers == ["first.clients.example"]


def test_certificate_and_key_can_share_file(authority: Authority) -> None:
    both = authority.directory / "both.pem"
    authority.ca.issue_cert("bundle.clients.example").private_key_and_cert_chain_pem.write_to_path(str(both))
    with serve(V1Control(), authority.server("localhost")) as (served, port):
        driver = V1Driver(GrpcTransport(f"localhost:{port}", authority.tls(certificate=both, key=None)))
        driver.ping(TIMEOUT)
        driver.close()
    assert served.peers == ["bundle.clients.example"]


def test_rejects_certificate_for_another_name(authority: Authority) -> None:
    with serve(V1Control(), authority.server("api.ate-system.svc")) as (_, port):
        wrong = V1Driver(GrpcTransport(f"localhost:{port}", authority.tls()))
        with pytest.raises(DriverUnavailableError):
            wrong.ping(0.5)
        wrong.close()


@pytest.mark.parametrize("wrong", ["another authority", "no certificate", "another client", "clear text"])
def test_wrong_certificates_fail_to_connect(authority: Authority, wrong: str) -> None:
    tls: ClientTLS | None = authority.tls()
    other = Authority(trustme.CA(), authority.directory / "other")
    other.directory.mkdir()
    if wrong == "another authority":
        other.ca.cert_pem.write_to_path(str(authority.directory / "ca.pem"))
    elif wrong == "no certificate":
        tls = authority.tls(certificate=None, key=None)
    elif wrong == "another client":
        other.write_client("stranger.example")
        files = {"certificate": other.directory / "client.pem", "key": other.directory / "client-key.pem"}
        tls = authority.tls(**files)
    else:
        tls = None
    control = V1Control()
    with serve(control, authority.server("localhost")) as (_, port):
        driver = V1Driver(GrpcTransport(f"localhost:{port}", tls), FakeClock())  # Retries without sleeping.
        with pytest.raises(DriverUnavailableError, match="`UNAVAILABLE`") as caught:
            driver.ping(TIMEOUT)
        assert "certificates" in caught.value.hint
        driver.close()
    assert not control.calls


def test_rotated_certificate_is_used_on_next_call(authority: Authority) -> None:
    with serve(V1Control(), authority.server("localhost")) as (served, port):
        driver = V1Driver(GrpcTransport(f"localhost:{port}", authority.tls()))
        driver.ping(TIMEOUT)
        driver.ping(TIMEOUT)
        authority.write_client("second.clients.example")
        driver.ping(TIMEOUT)
        driver.close()
    assert served.peers == [*["first.clients.example"] * 2, "second.clients.example"]


def test_in_flight_call_survives_rotation(authority: Authority) -> None:
    control = V1Control()
    with serve(control, authority.server("localhost")) as (served, port), Link(port) as line:
        driver = V1Driver(GrpcTransport(f"localhost:{line.port}", authority.tls()))
        driver.ping(TIMEOUT)
        control.fail("GetActor", HANG)
        done: list[object] = []
        thread = threading.Thread(target=lambda: done.append(driver.actor(NAME, TIMEOUT)))
        thread.start()
        assert served.hanging.acquire(timeout=TIMEOUT)
        authority.write_client("second.clients.example")
        driver.ping(TIMEOUT)
        assert line.wait_for_open(2, TIMEOUT)
        control.fail("GetActor")
        served.release.set()
        thread.join(TIMEOUT)
        assert line.wait_for_open(1, TIMEOUT), "the old connection was not closed"
        driver.close()
        assert line.wait_for_open(0, TIMEOUT)
    assert len(done) == 1
    assert served.peers[-2:] == ["first.clients.example", "second.clients.example"]


@pytest.mark.parametrize("damage", ["gone", "no PEM"])
def test_invalid_files_keep_current_connection(authority: Authority, damage: str) -> None:
    with serve(V1Control(), authority.server("localhost")) as (served, port):
        driver = V1Driver(GrpcTransport(f"localhost:{port}", authority.tls()))
        driver.ping(TIMEOUT)
        key = authority.directory / "client-key.pem"
        if damage == "gone":
            key.unlink()
        else:
            key.write_text("half a k")
        driver.ping(TIMEOUT)
        authority.write_client("second.clients.example")
        driver.ping(TIMEOUT)
        driver.close()
    assert served.peers == [*["first.clients.example"] * 2, "second.clients.example"]


def test_recovers_when_key_is_rotated_after_certificate(authority: Authority) -> None:
    """The two files do not match during rotation, so connections fail briefly."""
    with serve(V1Control(), authority.server("localhost")) as (served, port):
        driver = V1Driver(GrpcTransport(f"localhost:{port}", authority.tls()))
        driver.ping(TIMEOUT)
        key = (authority.directory / "client-key.pem").read_bytes()
        authority.write_client("second.clients.example")
        newer = (authority.directory / "client-key.pem").read_bytes()
        (authority.directory / "client-key.pem").write_bytes(key)
        with pytest.raises(DriverUnavailableError):
            driver.ping(0.3)
        (authority.directory / "client-key.pem").write_bytes(newer)
        driver.ping(TIMEOUT)
        driver.close()
    assert served.peers[-1] == "second.clients.example"
