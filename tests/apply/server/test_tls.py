"""TLS of the server: certificates of clients, and certificates that are replaced while it runs."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import grpc
import pytest
import trustme

from kagent_apply.auth.model import PeerCertificate
from kagent_apply.server.listener import Server, ServerTls, build_server
from tests.apply.server.parts import World
from tests.apply.server.serving import Client



def write_certificate(directory: Path, name: str, issued: trustme.LeafCert) -> tuple[Path, Path]:
    """Write a certificate and its key atomically."""
    paths = directory / f"{name}.crt", directory / f"{name}.key"
    for path, pem in zip(paths, (issued.cert_chain_pems[0], issued.private_key_pem), strict=True):
        pem.write_to_path(str(partial := path.with_suffix(".new")))
        partial.replace(path)
    return paths


@contextmanager
def serving(world: World, tls: ServerTls) -> Iterator[Server]:
    server = build_server(world.parts(), "127.0.0.1:0", tls)
    server.start()
    try:
        yield server
    finally:
        server.drain(0)


def call_status(server: Server, ca: trustme.CA, client: trustme.LeafCert | None = None) -> str:
    """Make an RPC on a new connection and return its status."""
    pem = (client.private_key_pem.bytes(), client.cert_chain_pems[0].bytes()) if client else (None, None)
    credentials = grpc.ssl_channel_credentials(ca.cert_pem.bytes(), *pem)
    with grpc.secure_channel(f"localhost:{server.port}", credentials) as channel:
        return Client(channel).call("ListAgentInstances", namespace="payments", timeout=3).code


def test_mutual_tls(tmp_path: Path) -> None:
    world, server_ca, client_ca = World(), trustme.CA(), trustme.CA()
    certificate, key = write_certificate(tmp_path, "server", server_ca.issue_cert("localhost"))
    client_ca.cert_pem.write_to_path(str(tmp_path / "clients.crt"))
    with serving(world, ServerTls(certificate, key, tmp_path / "clients.crt")) as server:
        assert call_status(server, server_ca) == "UNAVAILABLE"
        assert call_status(server, server_ca, server_ca.issue_cert("ann@example.com")) == "UNAVAILABLE"
        assert world.tokens.seen == []
        assert (
            call_status(server, server_ca, client_ca.issue_cert("ann@example.com", common_name="ann")) == "OK"
        )
    assert world.tokens.seen[0].certificate == PeerCertificate("ann")


def test_no_client_certificate_without_client_ca(tmp_path: Path) -> None:
    world, server_ca = World(), trustme.CA()
    with serving(
        world, ServerTls(*write_certificate(tmp_path, "server", server_ca.issue_cert("localhost")))
    ) as server:
        assert call_status(server, server_ca) == "OK"
    assert world.tokens.seen[0].certificate is None


def test_certificate_rotation(tmp_path: Path) -> None:
    first, second = trustme.CA(), trustme.CA()
    tls = ServerTls(*write_certificate(tmp_path, "server", first.issue_cert("localhost")))
    with serving(World(), tls) as server:
        assert (call_status(server, first), call_status(server, second)) == ("OK", "UNAVAILABLE")
        write_certificate(tmp_path, "server", second.issue_cert("localhost"))
        assert (call_status(server, first), call_status(server, second)) == ("UNAVAILABLE", "OK")
        tls.key.unlink()
        assert call_status(server, second) == "OK"
        tls.key.write_text("no key")
        assert call_status(server, second) == "OK"
