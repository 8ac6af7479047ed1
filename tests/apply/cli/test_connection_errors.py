"""Test that connection failures are reported with their cause."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import grpc  # type: ignore[import-untyped, unused-ignore]
import pytest
import trustme

from tests.apply.cli.calling import call
from tests.apply.cli.closed_port import closed_port

IN = ("-n", "payments", "--server")
CREATE = ("create", "payments/h/t", "--request-id", "once")


@pytest.mark.parametrize(
    "address",
    ["localhost", "http://127.0.0.1:8084", "8084", "127.0.0.1:", "[::1]", "a b:1", "user@host:1", ""],
)
def test_rejects_invalid_address(address: str) -> None:
    found = call("list", *IN, address)
    assert found.status == 2
    assert "Invalid value for '--server'" in found.err
    assert "`HOST:PORT`" in found.err


@pytest.mark.parametrize("seconds", ["2y", "soon"])
def test_rejects_non_numeric_timeout(seconds: str) -> None:
    found = call("list", *IN, "127.0.0.1:1", "--timeout", seconds)
    assert "must be a number of seconds, or a duration" in found.err


@contextmanager
def http_server() -> Iterator[str]:
    """Run a server that supports only HTTP/1.1."""
    with socket.create_server(("127.0.0.1", 0)) as listening:

        def answer() -> None:
            while True:
                try:
                    client, _ = listening.accept()
                except OSError:
                    return
                with client, suppress(OSError):
                    client.recv(64)
                    client.sendall(
                        b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
                    )
                    while client.recv(4096):  # Closing with unread data would reset the connection.
                        pass

        threading.Thread(target=answer, daemon=True).start()
        try:
            yield f"127.0.0.1:{listening.getsockname()[1]}"
        finally:
            listening.shutdown(socket.SHUT_RDWR)


@contextmanager
def grpc_server(authority: trustme.CA | None = None, *, mutual: bool = False) -> Iterator[str]:
    """Run an empty gRPC server. With a CA, it uses TLS with a certificate for `localhost`."""
    from concurrent.futures import ThreadPoolExecutor

    server = grpc.server(ThreadPoolExecutor(1))
    if authority is None:
        port = server.add_insecure_port("127.0.0.1:0")
    else:
        result = authority.issue_cert("localhost")
        chain = b"".join(part.bytes() for part in result.cert_chain_pems)
        pair = [(result.private_key_pem.bytes(), chain)]
        pem = authority.cert_pem.bytes()
        credentials = (
            grpc.ssl_server_credentials(pair, pem, True) if mutual else grpc.ssl_server_credentials(pair)
        )
        port = server.add_secure_port("127.0.0.1:0", credentials)
    server.start()
    try:
        yield f"127.0.0.1:{port}"
    finally:
        server.stop(None)


@pytest.fixture(scope="module")
def authority() -> trustme.CA:
    return trustme.CA()


def test_connection_error_causes(authority: trustme.CA, tmp_path: Path) -> None:
    authority.cert_pem.write_to_path(str(tmp_path / "ca.pem"))
    trustme.CA().cert_pem.write_to_path(str(tmp_path / "other.pem"))
    (tmp_path / "no.pem").write_text("no certificate")
    trusted, other, invalid = (("--tls-ca", str(tmp_path / f"{name}.pem")) for name in ("ca", "other", "no"))
    causes = {
        (closed_port, ()): "connection refused",
        (http_server, ()): "not a gRPC server",
        (http_server, ("--tls",)): "the server does not use TLS",
        (grpc_server, ("--tls",)): "the server does not use TLS",
    }
    for (peer, flags), cause in causes.items():
        with peer() as address:
            assert list_error(address, *flags) == f"error: cannot connect to `{address}`: {cause}"
    with grpc_server(authority) as address:
        assert list_error(address).endswith(": connection closed")
        assert list_error(address, *other).endswith(": untrusted certificate")
        assert list_error(address, *invalid).endswith(": invalid TLS files")
        assert list_error(address, *trusted).endswith(": host name mismatch")
        assert list_error(address, *trusted, "--tls-server-name", "other").endswith(": host name mismatch")
        assert "(UNIMPLEMENTED)" in list_error(address, *trusted, "--tls-server-name", "localhost")
        assert "(UNIMPLEMENTED)" in list_error(address.replace("127.0.0.1", "localhost"), *trusted)
    with grpc_server(authority, mutual=True) as address:
        assert list_error(address.replace("127.0.0.1", "localhost"), *trusted).endswith(
            (": client certificate required", ": connection closed")
        )
    assert list_error("nohost.invalid:1").endswith(": unknown host")


def list_error(address: str, *flags: str) -> str:
    """Run `list` and return the first line of its error."""
    return call("list", *IN, address, *flags, env={"NO_PROXY": "*", "no_proxy": "*"}).err.splitlines()[0]


def test_create_does_not_retry_tls_mismatch() -> None:
    with grpc_server() as address:
        result = call(*CREATE, "--server", address, "--tls", "--timeout", "60")
    error, _hint = result.err.splitlines()
    assert error.endswith("does not use TLS")
