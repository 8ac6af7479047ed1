"""Test key set parsing, issuer validation and the key cache."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from kagent_apply.auth.jwks import (
    KeyCache,
    KeyCacheOptions,
    KeyFetchError,
    KeySetError,
    VerificationKey,
    check_key_url,
    parse_key_set,
)
from kagent_apply.auth.model import AuthenticationUnavailableError, Caller, Credentials
from kagent_apply.auth.oidc import Issuer, open_issuer, validate_issuers
from tests.apply.auth.helpers import FakeClock, WarningLog, replace_file
from tests.apply.auth.jwts import AUDIENCE, ISSUER, current_claims, jwk, key_set, private_jwk, sign_token

GOOD = Issuer(ISSUER, (AUDIENCE,))


@pytest.mark.parametrize(
    ("members", "ids"),
    [
        (lambda: [jwk("RS256", "a"), jwk("ES256", "b"), jwk("EdDSA", "c")], ["a", "b", "c"]),
        (lambda: [jwk("RS256", "a"), jwk("RS256", "b", use="enc")], ["a"]),
        (lambda: [jwk("RS256", "a"), jwk("RS256", "b", key_ops=["encrypt"])], ["a"]),
        (lambda: [jwk("RS256", "a", key_ops=["verify"], use="sig", alg="RS256")], ["a"]),
        (lambda: [jwk("RS256", "a"), jwk("RS256", "b", alg="PS256")], ["a"]),
        (lambda: [jwk("RS256", "a"), jwk("RS256", "b", alg="HS256")], ["a"]),
        (lambda: [jwk("RS256", "a"), private_jwk("RS256", "b"), private_jwk("ES256", "c")], ["a"]),
        (lambda: [jwk("RS256", "a"), jwk("RS256", "b", number=9, bits=1024)], ["a"]),
        (lambda: [jwk("RS256", "a"), jwk("RS256", "b", n="g" * 1500)], ["a"]),
        (lambda: [jwk("RS256", "a"), {"kty": "oct", "k": "c2VjcmV0", "kid": "b"}], ["a"]),
        (lambda: [jwk("RS256", "a"), {"kty": "oct", "k": "c2VjcmV0", "kid": "b", "alg": "RS256"}], ["a"]),
        (lambda: [jwk("RS256", "a"), jwk("ES256", "b", crv="secp256k1")], ["a"]),
        (lambda: [jwk("RS256", "a"), jwk("ES256", "b", x="AA")], ["a"]),
        (lambda: [jwk("RS256", "a"), jwk("RS256", "b", n=7), jwk("RS256", kid=None), 7, None, {}], ["a", ""]),
    ],
)
def test_keeps_only_public_verification_keys(members: Callable[[], list[Any]], ids: list[str]) -> None:
    assert [key.id for key in parse_key_set(key_set(*members()))] == ids


def test_algorithms_follow_key_type() -> None:
    keys = parse_key_set(key_set(jwk("RS256", "a"), jwk("RS256", "b", alg="RS512"), jwk("ES384", "c")))
    assert [sorted(key.algorithms) for key in keys] == [["RS256", "RS384", "RS512"], ["RS512"], ["ES384"]]


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"\xff",
        b"[]",
        b"{}",
        b'{"keys": {}}',
        b'{"keys": []}',
        b"[" * 100_000,
        b'{"keys": [' + b"7," * 100 + b"7]}",
    ],
)
def test_rejects_invalid_key_set(data: bytes) -> None:
    with pytest.raises(KeySetError):
        parse_key_set(data)


@pytest.mark.parametrize(
    ("url", "good"),
    [
        ("https://issuer.example", True),
        ("https://issuer.example:8443/realms/a?x=1", True),
        ("http://127.0.0.1:8080/jwks", True),
        ("http://[::1]:8080", True),
        ("http://localhost", True),
        ("http://issuer.example", False),
        ("http://localhost.issuer.example", False),
        ("http://127.0.0.1@issuer.example", False),
        ("https://user:pass@issuer.example", False),
        ("https://issuer.example/#a", False),
        ("file:///etc/passwd", False),
        ("ftp://127.0.0.1", False),
        ("https://", False),
        ("https:///path", False),
        ("https://issuer.example:x", False),
        ("https://issuer.example/a b", False),
        ("https://issuer.example/\r\nX: y", False),
        ("https://issüer.example", False),
        ("https://[::1", False),
        ("//issuer.example", False),
        ("", False),
    ],
)
def test_key_url_must_be_https_or_loopback(url: str, good: bool) -> None:
    assert (check_key_url(url) == "") is good


@pytest.mark.parametrize(
    ("issuers", "fields"),
    [
        ([GOOD], []),
        ([replace(GOOD, jwks_url="https://keys.example/jwks")], []),
        ([replace(GOOD, url="http://issuer.example")], ["issuer"]),
        ([replace(GOOD, url="")], ["issuer"]),
        ([replace(GOOD, jwks_url="http://keys.example")], ["jwks_url"]),
        ([replace(GOOD, jwks_url="https://keys.example", jwks_file="keys")], ["jwks_file"]),
        ([replace(GOOD, audiences=())], ["audiences"]),
        ([replace(GOOD, audiences=("",))], ["audiences"]),
        ([replace(GOOD, algorithms=())], ["algorithms"]),
        ([replace(GOOD, algorithms=("RS256", "HS256"))], ["algorithms"]),
        ([replace(GOOD, algorithms=("none",))], ["algorithms"]),
        ([replace(GOOD, subject_claim="")], ["subject_claim"]),
        ([replace(GOOD, prefix=" x")], ["prefix"]),
        ([replace(GOOD, clock_skew=301)], ["clock_skew"]),
        ([replace(GOOD, clock_skew=-1)], ["clock_skew"]),
        ([replace(GOOD, clock_skew=float("nan"))], ["clock_skew"]),
        ([GOOD, replace(GOOD, prefix="b:")], ["issuer"]),
        ([GOOD, replace(GOOD, url="https://b.example")], ["prefix"]),
        ([GOOD, replace(GOOD, url="https://b.example", prefix="b:")], ["prefix"]),
        ([replace(GOOD, prefix="b"), replace(GOOD, url="https://b.example", prefix="ba")], ["prefix"]),
        ([replace(GOOD, prefix="a:"), replace(GOOD, url="https://b.example", prefix="b:")], []),
    ],
)
def test_issuer_validation(issuers: list[Issuer], fields: list[str]) -> None:
    assert [problem.field for problem in validate_issuers(issuers)] == fields


class FakeFetcher:
    """A fake key fetcher that counts calls. It fails if `down` is set, and blocks while `free` is clear."""

    def __init__(self, *ids: str) -> None:
        self.ids: tuple[str, ...] = ids
        self.down = False
        self.calls = 0
        self.free = threading.Event()
        self.free.set()
        self.started = threading.Semaphore(0)

    def __call__(self) -> tuple[VerificationKey, ...]:
        self.calls += 1
        self.started.release()
        assert self.free.wait(30)
        if self.down:
            raise KeyFetchError("it is down")
        return tuple(VerificationKey(name, frozenset({"RS256"}), None) for name in self.ids)


OPTIONS = KeyCacheOptions(refresh_after=600, cooldown=10, max_age=3600, wait_timeout=20, max_waiters=2)


def _ids(cache: KeyCache, key_id: str) -> list[str]:
    return [key.id for key in cache.find_keys(key_id)]


def _wait_until(condition: Callable[[], bool]) -> None:
    limit = time.monotonic() + 20
    while not condition():
        assert time.monotonic() < limit, "timed out"
        time.sleep(0.005)


def test_keys_are_fetched_on_demand_and_cached() -> None:
    server, clock = FakeFetcher("a", "b"), FakeClock()
    cache = KeyCache(server, WarningLog(), clock, OPTIONS)
    assert _ids(cache, "a") == ["a"]
    clock.now += 599
    assert _ids(cache, "b") == ["b"]
    assert server.calls == 1


def test_unknown_key_refresh_has_cooldown() -> None:
    server, clock = FakeFetcher("a"), FakeClock()
    cache = KeyCache(server, WarningLog(), clock, OPTIONS)
    assert _ids(cache, "a") == ["a"]
    server.ids = ("b",)
    assert [_ids(cache, f"guess {number}") for number in range(100)] == [[]] * 100
    assert server.calls == 1
    clock.now += 10
    assert _ids(cache, "b") == ["b"]
    assert _ids(cache, "a") == []
    assert server.calls == 2


def test_old_keys_refresh_in_background() -> None:
    server, clock = FakeFetcher("a"), FakeClock()
    cache = KeyCache(server, WarningLog(), clock, OPTIONS)
    assert _ids(cache, "a") == ["a"]
    server.free.clear()
    server.ids = ("a", "b")
    clock.now += 600
    assert _ids(cache, "a") == ["a"]
    server.free.set()
    _wait_until(lambda: _ids(cache, "b") == ["b"])
    assert server.calls == 2


def test_revoked_key_is_rejected_after_long_idle_period() -> None:
    server, clock = FakeFetcher("a"), FakeClock()
    cache = KeyCache(server, WarningLog(), clock, OPTIONS)
    assert _ids(cache, "a") == ["a"]
    server.ids = ("b",)
    clock.now += 1200
    assert _ids(cache, "a") == []


def test_cached_keys_survive_outage_until_max_age() -> None:
    server, clock, warnings = FakeFetcher("a"), FakeClock(), WarningLog()
    cache = KeyCache(server, warnings, clock, OPTIONS)
    assert _ids(cache, "a") == ["a"]
    server.down = True
    for _ in range(5):
        clock.now += 600
        assert _ids(cache, "a") == ["a"]
        _wait_until(lambda: cache.problem != "")
    with pytest.raises(AuthenticationUnavailableError):
        cache.find_keys("unknown")
    _wait_until(lambda: bool(warnings.lines))
    assert len(warnings.lines) == 1
    clock.now += 700
    with pytest.raises(AuthenticationUnavailableError):
        cache.find_keys("a")
    server.down = False
    clock.now += 10
    assert _ids(cache, "a") == ["a"]
    assert cache.problem == ""


def test_failed_first_fetch_is_retried() -> None:
    server, clock = FakeFetcher("a"), FakeClock()
    server.down = True
    cache = KeyCache(server, WarningLog(), clock, OPTIONS)
    for _ in range(3):
        with pytest.raises(AuthenticationUnavailableError):
            cache.find_keys("a")
    assert server.calls == 1
    server.down = False
    clock.now += 10
    assert _ids(cache, "a") == ["a"]


def test_waiters_share_one_fetch_and_are_limited() -> None:
    server = FakeFetcher("a")
    server.free.clear()
    cache = KeyCache(server, WarningLog(), FakeClock(), OPTIONS)

    def ask(number: int) -> str:
        try:
            return "".join(_ids(cache, "a"))
        except AuthenticationUnavailableError:
            return "later"

    with ThreadPoolExecutor(6) as pool:
        futures = [pool.submit(ask, number) for number in range(6)]
        _wait_until(lambda: sum(future.done() for future in futures) == 4)
        server.free.set()
        assert sorted(future.result() for future in futures) == ["a", "a", *["later"] * 4]
    assert server.calls == 1


def test_cached_key_does_not_wait_for_fetch() -> None:
    server, clock = FakeFetcher("a"), FakeClock()
    cache = KeyCache(server, WarningLog(), clock, OPTIONS)
    assert _ids(cache, "a") == ["a"]
    assert server.started.acquire(timeout=20)
    server.free.clear()
    clock.now += 10
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(_ids, cache, "b")
        assert server.started.acquire(timeout=20)
        assert _ids(cache, "a") == ["a"]
        assert not waiting.done()
        server.free.set()
        assert waiting.result() == []


def test_wait_for_fetch_times_out() -> None:
    server = FakeFetcher("a")
    server.free.clear()
    cache = KeyCache(server, WarningLog(), FakeClock(), replace(OPTIONS, wait_timeout=0.01))
    with pytest.raises(AuthenticationUnavailableError):
        cache.find_keys("a")
    server.free.set()


def test_unexpected_fetch_error_is_logged_by_type() -> None:
    def broken() -> tuple[VerificationKey, ...]:
        raise ZeroDivisionError("with something secret")

    warnings, clock = WarningLog(), FakeClock()
    cache = KeyCache(broken, warnings, clock, OPTIONS)
    with pytest.raises(AuthenticationUnavailableError):
        cache.find_keys("a")
    _wait_until(lambda: bool(warnings.lines))
    assert "ZeroDivisionError" in warnings.lines[0]
    assert "secret" not in warnings.lines[0]


def test_jwks_file_is_reloaded(tmp_path: Path) -> None:
    clock, path = FakeClock(), replace_file(tmp_path / "jwks", key_set(jwk("RS256")).decode(), 0o644)
    method, source = open_issuer(replace(GOOD, jwks_file=str(path)), WarningLog(), clock)
    assert method.identify(Credentials(sign_token(current_claims(ISSUER)))) == Caller("alice", (), "oidc")
    replace_file(path, key_set(jwk("RS256", "k2", number=1)).decode(), 0o644)
    clock.now += 1
    assert method.identify(Credentials(sign_token(current_claims(ISSUER), kid="k2", number=1))) == Caller(
        "alice", (), "oidc"
    )
    assert source.problem == ""
