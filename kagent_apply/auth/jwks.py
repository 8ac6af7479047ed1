"""A JSON Web Key Set: the public keys of it that can verify a token, and with which algorithms.

Where the keys of an issuer come from, as those see it that verify with them.

Keys that a server publishes: kept, and fetched again when they are old or one is missing.

One GET of a small document: no redirect, no proxy, and an end to it whatever the server does.
"""

from __future__ import annotations

import contextlib
import json
import socket
import ssl
import threading
from collections.abc import Mapping
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import TYPE_CHECKING, Any, Final, Protocol
from urllib.parse import urlsplit

from kagent_apply.auth.model import AuthenticationUnavailableError
from kagent_apply.settings.loopback import is_loopback_host

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from urllib.parse import SplitResult

    from kagent_apply.auth.files import WatchedFile
    from kagent_apply.auth.model import Clock, Warn


MAX_KEYS: Final = 100
"""Keys of one set."""

MIN_RSA_BITS: Final = 2048
MAX_RSA_BITS: Final = 8192
"""Bits; verifying with larger keys takes callers' time."""

_RSA: Final = frozenset({"RS256", "RS384", "RS512"})
_CURVES: Final = {"P-256": "ES256", "P-384": "ES384", "P-521": "ES512", "Ed25519": "EdDSA"}

_OK = 200


class KeySetError(Exception):
    """What was read is no set of keys; the message is one sentence."""


@dataclass(frozen=True, slots=True)
class VerificationKey:
    """A public key, its id, empty where it has none, and the algorithms that it may be used with."""

    id: str
    algorithms: frozenset[str]
    key: Any = field(repr=False)


def parse_key_set(data: bytes) -> tuple[VerificationKey, ...]:
    """The usable keys of a set, at least one; raises KeySetError."""
    try:
        document = json.loads(data)
    except (ValueError, RecursionError):
        raise KeySetError("the key set is not JSON") from None
    members = document.get("keys") if isinstance(document, dict) else None
    if not isinstance(members, list) or len(members) > MAX_KEYS:
        raise KeySetError(f"the key set has no list of at most {MAX_KEYS} `keys`")
    keys = tuple(key for member in members if (key := _parse_key(member)) is not None)
    if not keys:
        raise KeySetError("the key set has no key that can verify a token")
    return keys


def _parse_key(member: object) -> VerificationKey | None:
    """None for what is of another use or kind, or not a public key: a set may hold such, too."""
    if not isinstance(member, Mapping) or not _is_verification_key(member):
        return None
    algorithms = _allowed_algorithms(member)
    public = _load_public_key(member, algorithms)
    key_id = member.get("kid", "")
    if public is None or not isinstance(key_id, str):
        return None
    return VerificationKey(key_id, algorithms, public)


def _is_verification_key(member: Mapping[str, Any]) -> bool:
    """RFC 7517 §4.2 and §4.3; whoever publishes a private key has lost it."""
    operations = member.get("key_ops", ["verify"])
    return (
        "d" not in member
        and member.get("use", "sig") == "sig"
        and isinstance(operations, list)
        and "verify" in operations
    )


def _allowed_algorithms(member: Mapping[str, Any]) -> frozenset[str]:
    """By the key's own kind, never by what a token says; narrowed by `alg` where it has one."""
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
    """The keys of one issuer."""

    def find_keys(self, key_id: str) -> Sequence[VerificationKey]:
        """The keys of that id; raises AuthenticationUnavailableError where they may be unknown for now."""
        ...


@dataclass(frozen=True, slots=True)
class FileKeys:
    """Keys in a file, as it is now or was when it was last understood."""

    file: WatchedFile[tuple[VerificationKey, ...]]

    def find_keys(self, key_id: str) -> Sequence[VerificationKey]:
        """The keys of that id."""
        return select_keys(self.file.current(), key_id)


def select_keys(keys: Sequence[VerificationKey], key_id: str) -> Sequence[VerificationKey]:
    """Those of an id; for a token that names none, the only key if there is but one."""
    if not key_id:
        return keys if len(keys) == 1 else ()
    return [key for key in keys if key.id == key_id]


class KeyFetchError(Exception):
    """Keys could not be fetched; the message is one sentence."""


@dataclass(frozen=True, slots=True)
class KeyCacheOptions:
    """In seconds, but for `waiting`.

    Keys are fetched again after `fresh`, and an unknown one is asked for, `pause` after the last attempt or
    later. Without an answer they go on working for `stale`. A call waits `patience` for a key, and no more
    than `waiting` calls at once do, so that unknown keys do not take all threads of the server.
    """

    refresh_after: float = 600
    cooldown: float = 10
    max_age: float = 24 * 3600
    wait_timeout: float = 5
    max_waiters: int = 4


class KeyCache:
    """The keys that `fetch` gives, in a thread of its own; it raises FetchError."""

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
        """Why keys could not be fetched when it was last tried; empty if they could."""
        return self._problem

    def reload(self) -> None:
        """Begin to fetch keys, unless that was tried a moment ago, and do not wait for them."""
        with self._changed:
            self._start_fetch()

    def find_keys(self, key_id: str) -> Sequence[VerificationKey]:
        """The keys of that id; waits for a key that is not known yet.

        Raises AuthenticationUnavailableError where the server did not say whether there is such a key.
        """
        with self._changed:
            self._refresh_if_old()
            if found := self._lookup(key_id):
                return found
            self._start_fetch()
            self._wait()
            found = self._lookup(key_id)
            if not found and (self._fetching or self._problem):
                raise _unavailable_error()
            return found

    def _refresh_if_old(self) -> None:
        """Have old keys fetched again; after a long rest that is waited for, since some may be revoked."""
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
        self._fetching = True  # it cannot end before, without the lock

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
        except Exception as error:  # a thread that dies would leave the others waiting for it for ever
            problem = f"fetching them ended with `{type(error).__name__}`"
        with self._changed:
            if keys is not None:
                self._keys, self._fetched_at = keys, self._clock()
            previous, self._problem, self._fetching = self._problem, problem, False
            self._changed.notify_all()
        if problem and problem != previous:
            self._warn(f"the keys of an issuer cannot be fetched, and known ones go on working: {problem}")


def _unavailable_error() -> AuthenticationUnavailableError:
    message = "the keys of the token's issuer cannot be had at the moment"
    return AuthenticationUnavailableError(message, "try again in a while")


@dataclass(frozen=True, slots=True)
class HttpLimits:
    """Seconds to connect and for all the rest, and bytes of the document."""

    connect: float = 3
    total: float = 5
    size: int = 256 * 1024


def fetch_document(url: str, trust: ssl.SSLContext, limits: HttpLimits) -> bytes:
    """The document at an address; raises FetchError, which holds nothing that the server said."""
    if problem := check_key_url(url):
        raise KeyFetchError(f"an address {problem}")
    try:
        with _connect(urlsplit(url), trust, limits) as connection:
            return _exchange(connection, urlsplit(url), limits)
    except ssl.SSLCertVerificationError:
        raise KeyFetchError("the certificate of the issuer's server cannot be verified") from None
    except (OSError, HTTPException, ValueError):
        raise KeyFetchError("the issuer's server did not answer as it should, or not in time") from None


@contextlib.contextmanager
def _connect(parts: SplitResult, trust: ssl.SSLContext, limits: HttpLimits) -> Iterator[HTTPConnection]:
    """A connection that is cut off when its time is over, in the middle of whatever is being read."""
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
            if timed_out.is_set():  # where an answer has no length, its end looks as good as any
                raise TimeoutError
        finally:
            timer.cancel()


def _wrap_tls(plain: socket.socket, trust: ssl.SSLContext, host: str) -> ssl.SSLSocket:
    return trust.wrap_socket(plain, server_hostname=host, do_handshake_on_connect=False)


def _abort_connection(stream: socket.socket, timed_out: threading.Event) -> None:
    timed_out.set()
    with contextlib.suppress(OSError):
        # That of SSLSocket would take away what the other thread is reading with.
        socket.socket.shutdown(stream, socket.SHUT_RDWR)


def _exchange(connection: HTTPConnection, parts: SplitResult, limits: HttpLimits) -> bytes:
    target = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    connection.request("GET", target, headers={"Accept": "application/json", "Connection": "close"})
    response = connection.getresponse()
    if response.status != _OK:
        raise KeyFetchError(
            f"the issuer's server answered with status {response.status}; redirects are not followed"
        )
    data = response.read(limits.size + 1)
    if len(data) > limits.size:
        raise KeyFetchError(f"the document is larger than {limits.size // 1024} KiB")
    if response.length:
        raise KeyFetchError("the document ended too soon")
    return data


def check_key_url(url: str) -> str:
    """Why keys may not come from an address; empty if they may."""
    try:
        parts = urlsplit(url)
        host, _ = parts.hostname or "", parts.port
    except ValueError:
        return "is no URL"
    if not host or not url.isascii() or not url.isprintable() or " " in url:
        return "is no URL"
    if "@" in parts.netloc or parts.fragment:
        return "has a user, a password or a fragment"
    if parts.scheme == "https" or (parts.scheme == "http" and is_loopback_host(host)):
        return ""
    return "does not begin with `https://`"
