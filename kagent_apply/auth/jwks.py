"""Parse, download and cache JSON Web Key Sets (RFC 7517)."""

from __future__ import annotations

import contextlib
import json
import socket
import ssl
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import Any, Final, Protocol
from urllib.parse import SplitResult, urlsplit

from kagent_apply.auth.files import WatchedFile
from kagent_apply.auth.model import AuthenticationUnavailableError, Clock, Warn
from kagent_apply.errors import ApplyError
from kagent_apply.settings.loopback import is_loopback_host
from kagent_render.net import read_limited

MAX_KEYS: Final = 100

MIN_RSA_BITS: Final = 2048
MAX_RSA_BITS: Final = 8192
"""Larger keys are ignored, because verification would be too slow."""

_RSA: Final = frozenset({"RS256", "RS384", "RS512"})
_CURVES: Final = {"P-256": "ES256", "P-384": "ES384", "P-521": "ES512", "Ed25519": "EdDSA"}

_OK = 200


class KeySetError(ApplyError):
    """A JWKS document is malformed, or has no key that can verify token signatures."""


@dataclass(frozen=True, slots=True)
class VerificationKey:
    """A public key and the algorithms allowed for it. `id` is empty if the key has no `kid`."""

    id: str
    algorithms: frozenset[str]
    key: Any = field(repr=False)


def parse_key_set(data: bytes) -> tuple[VerificationKey, ...]:
    """Return the keys in a JWKS document that can verify signatures.

    Raises:
        KeySetError: The document is malformed or has no such key.
    """
    try:
        document = json.loads(data)
    except (ValueError, RecursionError):
        raise KeySetError("the key set is not JSON") from None
    members = document.get("keys") if isinstance(document, dict) else None
    if not isinstance(members, list) or len(members) > MAX_KEYS:
        raise KeySetError(f"the key set must have a `keys` list with at most {MAX_KEYS} entries")
    keys = tuple(key for member in members if (key := _parse_key(member)) is not None)
    if not keys:
        raise KeySetError("the key set has no key that can verify a token")
    return keys


def _parse_key(member: object) -> VerificationKey | None:
    """Parse one key, or return None if it is unsupported or not meant for signatures."""
    if not isinstance(member, Mapping) or not _is_verification_key(member):
        return None
    algorithms = _allowed_algorithms(member)
    public = _load_public_key(member, algorithms)
    key_id = member.get("kid", "")
    if public is None or not isinstance(key_id, str):
        return None
    return VerificationKey(key_id, algorithms, public)


def _is_verification_key(member: Mapping[str, Any]) -> bool:
    """Return whether this is a public key meant for verifying signatures (RFC 7517, 4.2 and 4.3).

    A key that was published with its private part is rejected, because anyone could sign with it.
    """
    operations = member.get("key_ops", ["verify"])
    return (
        "d" not in member
        and member.get("use", "sig") == "sig"
        and isinstance(operations, list)
        and "verify" in operations
    )


def _allowed_algorithms(member: Mapping[str, Any]) -> frozenset[str]:
    """Return the signature algorithms that may be used with a key.

    They depend only on the key, so an attacker cannot choose another algorithm in a token's header.
    """
    curve = member.get("crv")
    if member.get("kty") == "RSA":
        possible = _RSA
    elif member.get("kty") in ("EC", "OKP") and isinstance(curve, str) and curve in _CURVES:
        possible = frozenset({_CURVES[curve]})
    else:
        possible = frozenset()
    return possible & {member["alg"]} if isinstance(member.get("alg"), str) else possible


def _load_public_key(member: Mapping[str, Any], algorithms: frozenset[str]) -> Any:
    from jwt import PyJWK
    from jwt.exceptions import PyJWTError

    if not algorithms:
        return None
    try:
        public = PyJWK(dict(member), algorithm=min(algorithms)).key
    except (PyJWTError, ValueError, TypeError, KeyError):
        return None
    size = getattr(public, "key_size", MIN_RSA_BITS) if member["kty"] == "RSA" else MIN_RSA_BITS
    return public if MIN_RSA_BITS <= size <= MAX_RSA_BITS else None


class KeySource(Protocol):
    """A source of one issuer's signing keys."""

    def find_keys(self, key_id: str) -> Sequence[VerificationKey]:
        """Return the issuer's signing keys whose `kid` is `key_id`.

        Raises `AuthenticationUnavailableError` if the keys have to be downloaded and the issuer is
        unavailable.
        """
        ...


@dataclass(frozen=True, slots=True)
class FileKeys:
    """Keys from the last valid version of a JWKS file."""

    file: WatchedFile[tuple[VerificationKey, ...]]

    def find_keys(self, key_id: str) -> Sequence[VerificationKey]:
        """Return the signing keys in the file whose `kid` is `key_id`."""
        return select_keys(self.file.current(), key_id)


def select_keys(keys: Sequence[VerificationKey], key_id: str) -> Sequence[VerificationKey]:
    """Return the signing keys that match `key_id`, the `kid` header of a token.

    For a token without a `kid`, return the only key, or nothing if there are several.
    """
    if not key_id:
        return keys if len(keys) == 1 else ()
    return [key for key in keys if key.id == key_id]


class KeyFetchError(ApplyError):
    """An issuer's keys could not be downloaded."""


@dataclass(frozen=True, slots=True)
class KeyCacheOptions:
    """Timing of key refreshes. Durations are in seconds.

    Attributes:
        refresh_after: The age at which keys are fetched again.
        cooldown: The minimum interval between fetch attempts.
        max_age: How long cached keys stay valid while the issuer is unreachable.
        wait_timeout: How long a request may wait for a fetch.
        max_waiters: How many requests may wait at once, so that forged key IDs cannot block every thread.
    """

    refresh_after: float = 600
    cooldown: float = 10
    max_age: float = 24 * 3600
    wait_timeout: float = 5
    max_waiters: int = 4


class KeyCache:
    """Caches an issuer's keys, and calls `fetch` in a background thread to refresh them."""

    def __init__(
        self,
        fetch: Callable[[], tuple[VerificationKey, ...]],
        warn: Warn,
        clock: Clock,
        options: KeyCacheOptions,
    ) -> None:
        self._fetch = fetch
        self._warn = warn
        self._clock = clock
        self._options = options
        self._changed = threading.Condition()
        self._keys: tuple[VerificationKey, ...] = ()
        self._fetched_at: float | None = None
        self._attempted_at: float | None = None
        self._fetching = False
        self._waiting = 0
        self._problem = ""

    @property
    def problem(self) -> str:
        """The error from the last fetch, or an empty string if it succeeded."""
        return self._problem

    def reload(self) -> None:
        """Fetch the keys in the background, unless a fetch is running or was attempted too recently."""
        with self._changed:
            self._start_fetch()

    def find_keys(self, key_id: str) -> Sequence[VerificationKey]:
        """Return the signing keys whose `kid` is `key_id`. If none is cached, wait for a new download.

        Raises:
            AuthenticationUnavailableError: The ID is unknown, and the refresh failed or is still running.
        """
        with self._changed:
            self._refresh_if_old()
            if found := self._lookup(key_id):
                return found
            self._start_fetch()
            self._wait()
            found = self._lookup(key_id)
            if not found and (self._fetching or self._problem):
                raise AuthenticationUnavailableError("the OIDC signing keys are unavailable", "retry later")
            return found

    def _refresh_if_old(self) -> None:
        """Start downloading the signing keys if the cached ones are older than `refresh_after`.

        At twice that age, also wait for the download, because the issuer may have revoked a cached key. Do
        not wait if the previous download failed.
        """
        age = self._age()
        if age >= self._options.refresh_after:
            self._start_fetch()
        if age >= 2 * self._options.refresh_after and not self._problem:
            self._wait()

    def _age(self) -> float:
        return float("inf") if self._fetched_at is None else self._clock() - self._fetched_at

    def _lookup(self, key_id: str) -> Sequence[VerificationKey]:
        return select_keys(self._keys, key_id) if self._age() < self._options.max_age else ()

    def _start_fetch(self) -> None:
        now = self._clock()
        if self._fetching or (
            self._attempted_at is not None and now - self._attempted_at < self._options.cooldown
        ):
            return
        self._attempted_at = now
        threading.Thread(target=self._run, name="oidc-keys", daemon=True).start()
        self._fetching = True  # The new thread needs our lock to finish, so this cannot race.

    def _wait(self) -> None:
        if self._fetching and self._waiting < self._options.max_waiters:
            self._waiting += 1
            try:
                self._changed.wait_for(lambda: not self._fetching, self._options.wait_timeout)
            finally:
                self._waiting -= 1

    def _run(self) -> None:
        problem, keys = "", None
        try:
            keys = self._fetch()
        except KeyFetchError as error:
            problem = str(error)
        except Exception as error:  # Always clear `_fetching`, or no later fetch would start.
            problem = f"unexpected `{type(error).__name__}`"
        with self._changed:
            if keys is not None:
                self._keys, self._fetched_at = keys, self._clock()
            previous, self._problem, self._fetching = self._problem, problem, False
            self._changed.notify_all()
        if problem and problem != previous:
            self._warn(f"cannot fetch OIDC signing keys; using cached keys: {problem}")


@dataclass(frozen=True, slots=True)
class HttpLimits:
    """The connection and download timeouts in seconds, and the maximum document size in bytes."""

    connect: float = 3
    total: float = 5
    size: int = 256 * 1024


def fetch_document(url: str, trust: ssl.SSLContext, limits: HttpLimits) -> bytes:
    """Download a small document without using a proxy or following redirects.

    Raises:
        KeyFetchError: The download failed. The message never quotes the response.
    """
    if problem := check_key_url(url):
        raise KeyFetchError(f"the URL {problem}")
    try:
        with _connect(urlsplit(url), trust, limits) as connection:
            return _exchange(connection, urlsplit(url), limits)
    except ssl.SSLCertVerificationError:
        raise KeyFetchError("cannot verify the issuer's TLS certificate") from None
    except (OSError, HTTPException, ValueError):
        raise KeyFetchError("the request to the issuer failed or timed out") from None


@contextlib.contextmanager
def _connect(parts: SplitResult, trust: ssl.SSLContext, limits: HttpLimits) -> Iterator[HTTPConnection]:
    """Open an HTTP connection that is closed after `limits.total` seconds, even in the middle of a read."""
    host, secure = parts.hostname or "", parts.scheme == "https"
    port = parts.port or (443 if secure else 80)
    timed_out = threading.Event()
    with (
        socket.create_connection((host, port), limits.connect) as plain,
        _wrap_tls(plain, trust, host) if secure else plain as stream,
    ):
        stream.settimeout(limits.total)
        timer = threading.Timer(limits.total, _abort_connection, (stream, timed_out))
        timer.daemon = True
        timer.start()
        try:
            if isinstance(stream, ssl.SSLSocket):
                stream.do_handshake()
            connection = HTTPSConnection(host, port, context=trust) if secure else HTTPConnection(host, port)
            connection.sock = stream
            yield connection
            if timed_out.is_set():  # Without Content-Length, an aborted response looks complete.
                raise TimeoutError
        finally:
            timer.cancel()


def _wrap_tls(plain: socket.socket, trust: ssl.SSLContext, host: str) -> ssl.SSLSocket:
    return trust.wrap_socket(plain, server_hostname=host, do_handshake_on_connect=False)


def _abort_connection(stream: socket.socket, timed_out: threading.Event) -> None:
    timed_out.set()
    with contextlib.suppress(OSError):
        # SSLSocket.shutdown() would discard the TLS state that the reading thread still uses.
        socket.socket.shutdown(stream, socket.SHUT_RDWR)


def _exchange(connection: HTTPConnection, parts: SplitResult, limits: HttpLimits) -> bytes:
    target = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    connection.request("GET", target, headers={"Accept": "application/json", "Connection": "close"})
    response = connection.getresponse()
    if response.status != _OK:
        raise KeyFetchError(f"the issuer returned HTTP status {response.status}; redirects are not followed")
    too_large = KeyFetchError(f"the document is larger than {limits.size // 1024} KiB")
    data = read_limited(response.read, limits.size, too_large)
    if response.length:
        raise KeyFetchError("the response is truncated")
    return data


def check_key_url(url: str) -> str:
    """Return the reason why keys must not be fetched from `url`, or an empty string if it is safe."""
    try:
        parts = urlsplit(url)
        host, _ = parts.hostname or "", parts.port
    except ValueError:
        return "is not a valid URL"
    if not host or not url.isascii() or not url.isprintable() or " " in url:
        return "is not a valid URL"
    if "@" in parts.netloc or parts.fragment:
        return "must not contain credentials or a fragment"
    if parts.scheme == "https" or (parts.scheme == "http" and is_loopback_host(host)):
        return ""
    return "must start with `https://`"
