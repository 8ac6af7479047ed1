"""Test fetching keys over HTTP from working, slow and hostile issuers."""

from __future__ import annotations

import json
import socket
import ssl
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
import trustme

from kagent_apply.auth.authn import INVALID_TOKEN
from kagent_apply.auth.files import InvalidFileError
from kagent_apply.auth.jwks import HttpLimits, KeyCache, KeyCacheOptions, KeyFetchError, fetch_document
from kagent_apply.auth.model import AuthenticationUnavailableError, Caller, Credentials
from kagent_apply.auth.oidc import Issuer, KeyFetcher, OidcAuth, open_issuer
from kagent_render.net import create_tls_context
from tests.apply.auth.helpers import FakeClock, WarningLog
from tests.apply.auth.jwts import AUDIENCE, current_claims, jwk, key_set, sign_token
from tests.servers import Answer, Request, ScriptedServer, drip, serving, stall

ALICE = Caller("alice", (), "oidc")
SMALL = HttpLimits(connect=10, total=30, size=4096)
TIGHT = HttpLimits(connect=10, total=0.5, size=4096)
MAX_SECONDS = 9
"""Far more than `TIGHT.total`, but less than the time after which a slow response would end anyway."""
DISCOVERY = "/.well-known/openid-configuration"


@dataclass
class Publisher:
    """Serves a discovery document and a key set, which a test may change."""

    keys: bytes = field(default_factory=lambda: key_set(jwk("RS256")))
    discovery: dict[str, Any] = field(default_factory=dict)

    def __call__(self, request: Request) -> None:
        server = request.server
        assert isinstance(server, ScriptedServer)
        if request.path == DISCOVERY:
            document = {"issuer": server.url, "jwks_uri": f"{server.url}/jwks", **self.discovery}
            request.reply(json.dumps(document).encode())
        elif request.path == "/jwks":
            request.reply(self.keys)
        else:
            request.reply(status=404)


@pytest.fixture(scope="module")
def authority() -> trustme.CA:
    return trustme.CA()


@pytest.fixture
def secure(authority: trustme.CA) -> Iterator[ScriptedServer]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    with serving(Publisher(), context) as server:
        yield server


def _method(issuer: Issuer, clock: FakeClock | None = None) -> tuple[OidcAuth, KeyCache]:
    method, cache = open_issuer(issuer, WarningLog(), clock or time.monotonic)
    assert isinstance(cache, KeyCache)
    return method, cache


def _fetch(issuer: Issuer, limits: HttpLimits = SMALL) -> list[str]:
    return [key.id for key in KeyFetcher(issuer, create_tls_context(issuer.ca_file), limits).fetch()]


def test_verifies_token_with_discovered_keys(
    secure: ScriptedServer, authority: trustme.CA, tmp_path: Path
) -> None:
    authority.cert_pem.write_to_path(str(tmp_path / "ca.pem"))
    method, _ = _method(Issuer(secure.url, (AUDIENCE,), ca_file=str(tmp_path / "ca.pem")))
    assert method.identify(Credentials(sign_token(current_claims(secure.url)))) == ALICE
    assert method.identify(Credentials(sign_token(current_claims(secure.url), number=1))) == INVALID_TOKEN
    assert [request.path for request in secure.requests] == [DISCOVERY, "/jwks"]
    assert not any(request.headers["Authorization"] for request in secure.requests)


def test_rejects_untrusted_certificate(secure: ScriptedServer) -> None:
    with pytest.raises(KeyFetchError, match="cannot verify"):
        _fetch(Issuer(secure.url, (AUDIENCE,)))


def test_rejects_certificate_for_other_host(authority: trustme.CA, tmp_path: Path) -> None:
    authority.cert_pem.write_to_path(str(tmp_path / "ca.pem"))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("issuer.example").configure_cert(context)
    with serving(Publisher(), context) as server, pytest.raises(KeyFetchError, match="cannot verify"):
        _fetch(Issuer(server.url, (AUDIENCE,), ca_file=str(tmp_path / "ca.pem")))


def test_rejects_unreadable_ca_bundle(tmp_path: Path) -> None:
    (tmp_path / "ca.pem").write_text("no certificate")
    for name in ("ca.pem", "none.pem"):
        with pytest.raises(InvalidFileError, match="cannot read a certificate"):
            _method(Issuer("https://issuer.example", (AUDIENCE,), ca_file=str(tmp_path / name)))


def test_jwks_url_skips_discovery() -> None:
    with serving(Publisher()) as server:
        assert _fetch(Issuer("https://issuer.example", (AUDIENCE,), jwks_url=f"{server.url}/jwks")) == ["k1"]
        assert [request.path for request in server.requests] == ["/jwks"]


def test_key_rotation() -> None:
    publisher, clock = Publisher(), FakeClock()
    with serving(publisher) as server:
        method, _ = _method(Issuer(server.url, (AUDIENCE,)), clock)
        assert method.identify(Credentials(sign_token(current_claims(server.url)))) == ALICE
        publisher.keys = key_set(jwk("RS256", "k2", number=1))
        clock.now += 10
        assert (
            method.identify(Credentials(sign_token(current_claims(server.url), kid="k2", number=1))) == ALICE
        )
        assert method.identify(Credentials(sign_token(current_claims(server.url)))) == INVALID_TOKEN


def test_many_unknown_keys_cause_one_fetch() -> None:
    with serving(Publisher()) as server:
        method, _ = _method(Issuer(server.url, (AUDIENCE,), jwks_url=f"{server.url}/jwks"), FakeClock())
        for number in range(50):
            token = sign_token(current_claims(server.url), kid=f"guess {number}")
            assert method.identify(Credentials(token)) == INVALID_TOKEN
        assert len(server.requests) == 1


def test_cached_keys_work_during_outage() -> None:
    clock = FakeClock()
    with serving(Publisher()) as server:
        method, cache = _method(Issuer(server.url, (AUDIENCE,)), clock)
        assert method.identify(Credentials(sign_token(current_claims(server.url)))) == ALICE
    clock.now += 700
    assert method.identify(Credentials(sign_token(current_claims(server.url)))) == ALICE
    with pytest.raises(AuthenticationUnavailableError):
        method.identify(Credentials(sign_token(current_claims(server.url), kid="new", number=1)))
    assert cache.problem


def test_issuer_down_at_startup_is_unavailable() -> None:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    clock, url = FakeClock(), f"http://127.0.0.1:{port}"
    method, _ = _method(Issuer(url, (AUDIENCE,)), clock)
    with pytest.raises(AuthenticationUnavailableError):
        method.identify(Credentials(sign_token(current_claims(url))))


def _redirect(request: Request) -> None:
    assert isinstance(request.server, ScriptedServer)
    request.reply(status=302, Location=f"{request.server.url}/elsewhere")


@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        (_redirect, "redirects are not followed"),
        (lambda request: request.reply(status=503), "status 503"),
        (lambda request: request.reply(b"x" * 4097), "larger than 4 KiB"),
        (drip(b"HTTP/1.1 200 OK\r\n\r\n", b"x" * 1000, 0, 10_000), "larger than 4 KiB"),
        (
            drip(b"HTTP/1.1 200 OK\r\nContent-Length: 99999999999\r\n\r\n", b"x" * 1000, 0, 1000),
            "larger than",
        ),
        (lambda request: request.reply(b"{", length=100), "failed|truncated"),
        (lambda request: request.reply(b"<html>"), "the key set is not JSON"),
        (lambda request: request.reply(b"{}"), "at most 100"),
        (drip(b"nonsense\r\n\r\n", b"", 0, 1), "failed"),
        (drip(b"HTTP/1.1 200 OK\r\n" + b"A: b\r\n" * 200, b"\r\n", 0, 1), "failed"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_rejects_invalid_response(answer: Answer, expected: str) -> None:
    with serving(answer) as server:
        with pytest.raises(KeyFetchError, match=expected):
            _fetch(Issuer("https://issuer.example", (AUDIENCE,), jwks_url=f"{server.url}/jwks"))
        assert [request.path for request in server.requests] == ["/jwks"]


@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        (stall(20), "timed out"),
        (drip(b"HTTP/1.1 200 OK\r\n", b"A: b\r\n", 0.1, 200), "timed out"),
        (
            drip(b"HTTP/1.1 200 OK\r\nContent-Length: 3000\r\n\r\n", b" ", 0.1, 200),
            "timed out|truncated",
        ),
        (drip(b'HTTP/1.1 200 OK\r\n\r\n{"keys": []}', b" ", 0.1, 200), "timed out"),
    ],
)
def test_slow_response_times_out(answer: Answer, expected: str) -> None:
    earlier_threads = set(threading.enumerate())
    with serving(answer) as server:
        started = time.monotonic()
        with pytest.raises(KeyFetchError, match=expected):
            _fetch(Issuer("https://issuer.example", (AUDIENCE,), jwks_url=f"{server.url}/jwks"), TIGHT)
        assert time.monotonic() - started < MAX_SECONDS
    for timer in set(threading.enumerate()) - earlier_threads:
        if isinstance(timer, threading.Timer):
            timer.join(10)
            assert not timer.is_alive()


def test_stalled_handshake_times_out() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        started = time.monotonic()
        with pytest.raises(KeyFetchError, match="timed out"):
            fetch_document(f"https://127.0.0.1:{silent.getsockname()[1]}/", create_tls_context(""), TIGHT)
        assert time.monotonic() - started < MAX_SECONDS


@pytest.mark.parametrize(
    ("discovery", "expected"),
    [
        ({"issuer": "https://evil.example"}, "different issuer"),
        ({"issuer": None}, "different issuer"),
        ({"jwks_uri": "http://169.254.169.254/latest"}, "jwks_uri"),
        ({"jwks_uri": "file:///etc/passwd"}, "jwks_uri"),
        ({"jwks_uri": None}, "jwks_uri"),
        ({"jwks_uri": ["https://a"]}, "jwks_uri"),
        ({"padding": "x" * 5000}, "larger than 4 KiB"),
    ],
)
def test_rejects_invalid_discovery_document(discovery: dict[str, Any], expected: str) -> None:
    with serving(Publisher(discovery=discovery)) as server, pytest.raises(KeyFetchError, match=expected):
        _fetch(Issuer(server.url, (AUDIENCE,)))


def test_https_issuer_cannot_point_to_local_http(
    secure: ScriptedServer, authority: trustme.CA, tmp_path: Path
) -> None:
    authority.cert_pem.write_to_path(str(tmp_path / "ca.pem"))
    with serving(Publisher()) as inner:
        publisher = secure.answer
        assert isinstance(publisher, Publisher)
        publisher.discovery["jwks_uri"] = f"{inner.url}/jwks"
        with pytest.raises(KeyFetchError, match="jwks_uri"):
            _fetch(Issuer(secure.url, (AUDIENCE,), ca_file=str(tmp_path / "ca.pem")))
        assert inner.requests == []


def test_slow_issuer_does_not_exceed_wait_timeout() -> None:
    ended = threading.Event()

    def hang(request: Request) -> None:
        ended.wait(60)
        request.close_connection = True

    with serving(hang) as server:
        published = KeyFetcher(Issuer(server.url, (AUDIENCE,)), create_tls_context(""), SMALL)
        cache = KeyCache(published.fetch, WarningLog(), time.monotonic, KeyCacheOptions(wait_timeout=0.1))
        with pytest.raises(AuthenticationUnavailableError):
            cache.find_keys("k1")
        assert not cache.problem  # The download has not timed out yet.
        ended.set()


def test_ignores_proxy_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    with serving(Publisher()) as proxy, serving(Publisher()) as server:
        for name in ("http_proxy", "HTTP_PROXY", "all_proxy"):
            monkeypatch.setenv(name, proxy.url)
        assert _fetch(Issuer(server.url, (AUDIENCE,))) == ["k1"]
        assert proxy.requests == []
