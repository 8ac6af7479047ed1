"""Authenticate callers with JSON Web Tokens from an OpenID Connect issuer.

PyJWT verifies signatures, and this module validates claims. PyJWT is imported on first use, because it
adds 0.1 seconds to the startup of servers that do not need it.
"""

from __future__ import annotations

import json
import math
import ssl
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import permutations
from typing import Any, Final

from kagent_apply.auth.authn import EXPIRED_TOKEN, INVALID_TOKEN, Rejected
from kagent_apply.auth.files import FileProblem, InvalidFileError, WatchedFile
from kagent_apply.auth.jwks import (
    FileKeys,
    HttpLimits,
    KeyCache,
    KeyCacheOptions,
    KeyFetchError,
    KeySetError,
    KeySource,
    VerificationKey,
    check_key_url,
    fetch_document,
    parse_key_set,
)
from kagent_apply.auth.model import Caller, Clock, Credentials, Warn, is_valid_name
from kagent_apply.model.errors import FieldViolation
from kagent_render.net import create_tls_context

ALGORITHMS: Final = ("RS256", "RS384", "RS512", "ES256", "ES384", "ES512", "EdDSA")
"""The accepted JWT signature algorithms. HMAC is excluded, since anyone could sign with a published key."""

MAX_CLOCK_SKEW_SECONDS: Final = 300.0

WallClock = Callable[[], float]
"""A clock that returns Unix time."""

MAX_TOKEN_CHARS: Final = 16 * 1024

_TOKEN_TYPES: Final = ("", "jwt", "at+jwt", "application/jwt", "application/at+jwt")
"""The `typ` values of ID and access tokens. Other JWTs are rejected (RFC 8725, section 3.11)."""

MAX_GROUPS: Final = 1000

OIDC: Final = "oidc"

_DISCOVERY_PATH: Final = "/.well-known/openid-configuration"


@dataclass(frozen=True, slots=True)
class Issuer:
    """The configuration of an OpenID Connect provider whose tokens the server accepts.

    Keys come from `jwks_url` or `jwks_file`, or from OIDC discovery if neither is set.

    Attributes:
        url: The required `iss` claim.
        audiences: The accepted `aud` values.
        ca_file: A CA bundle that replaces the system trust store.
        prefix: Added before user and group names, such as `corp:`, to tell them from other issuers' names.
        clock_skew: The tolerance for time claims, in seconds.
    """

    url: str
    audiences: tuple[str, ...]
    jwks_url: str = ""
    jwks_file: str = ""
    ca_file: str = ""
    algorithms: tuple[str, ...] = ALGORITHMS
    subject_claim: str = "sub"
    groups_claim: str = ""
    prefix: str = ""
    clock_skew: float = 30.0


def validate_issuers(issuers: Sequence[Issuer]) -> list[FieldViolation]:
    """Return all errors in the issuers' settings, including conflicts between issuers."""
    problems = [problem for issuer in issuers for problem in _validate_issuer(issuer)]
    if len({issuer.url for issuer in issuers}) < len(issuers):
        problems.append(FieldViolation("issuer", "an issuer is configured twice", "merge the two entries"))
    elif any(a.prefix.startswith(b.prefix) for a, b in permutations(issuers, 2)):
        # One issuer could impersonate a subject of the other and access its instances.
        message = "the `prefix` values of two issuers overlap, so one could impersonate the other's users"
        problems.append(FieldViolation("prefix", message, "give the issuers non-overlapping prefixes"))
    return problems


def _validate_issuer(issuer: Issuer) -> Iterator[FieldViolation]:
    for name, url in (("issuer", issuer.url), ("jwks_url", issuer.jwks_url)):
        reason = check_key_url(url) if url or name == "issuer" else ""
        if reason:
            yield FieldViolation(name, f"`{name}` {reason}", "use an HTTPS URL")
    if issuer.jwks_url and issuer.jwks_file:
        yield FieldViolation("jwks_file", "`jwks_file` cannot be used with `jwks_url`", "remove one of them")
    if not issuer.audiences or not all(issuer.audiences):
        message = "`audiences` is empty or has an empty entry"
        yield FieldViolation("audiences", message, "list the `aud` values of tokens for this server")
    yield from _validate_claim_settings(issuer)


def _validate_claim_settings(issuer: Issuer) -> Iterator[FieldViolation]:
    if not issuer.algorithms or not set(issuer.algorithms) <= set(ALGORITHMS):
        message = "`algorithms` is empty or has an unsupported algorithm"
        yield FieldViolation("algorithms", message, f"choose from {', '.join(ALGORITHMS)}")
    if not is_valid_name(f"{issuer.prefix}a"):
        yield FieldViolation(
            "prefix", "`prefix` is not printable, or begins with a space", "use a prefix such as `corp:`"
        )
    if not issuer.subject_claim:
        yield FieldViolation("subject_claim", "`subject_claim` is empty", "name a claim, such as `sub`")
    if not 0 <= issuer.clock_skew <= MAX_CLOCK_SKEW_SECONDS:
        message = f"`clock_skew` must be between 0 and {MAX_CLOCK_SKEW_SECONDS:.0f} seconds"
        yield FieldViolation("clock_skew", message, "use the default of 30 seconds")


@dataclass(frozen=True, slots=True)
class OidcAuth:
    """Authenticates bearer tokens from one issuer."""

    issuer: Issuer
    keys: KeySource
    now: WallClock
    name: str = OIDC
    accepts: str = "a bearer token from a trusted OIDC issuer"
    uses_token: bool = True

    def identify(self, credentials: Credentials) -> Caller | Rejected | None:
        """Verify the token, or return None if it does not claim to come from this issuer."""
        token = parse_token(credentials.bearer) if credentials.bearer is not None else None
        if token is None or token.claims.get("iss") != self.issuer.url:
            return None
        return (
            validate_claims(token.claims, self.issuer, self.now())
            if self._is_signed(token)
            else INVALID_TOKEN
        )

    def _is_signed(self, token: UnverifiedToken) -> bool:
        # Check the algorithm first, because looking up an unknown key can trigger a download.
        if token.algorithm not in self.issuer.algorithms:
            return False
        return any(is_signed_by(token, key) for key in self.keys.find_keys(token.key_id))


@dataclass(frozen=True, slots=True)
class UnverifiedToken:
    """A parsed JWT whose signature has not been checked. `key_id` is empty if it has no `kid`."""

    text: str = field(repr=False)
    algorithm: str
    key_id: str
    claims: Mapping[str, Any] = field(repr=False)


def parse_token(text: str) -> UnverifiedToken | None:
    """Parse a compact JWT without verifying it. Return None if it is malformed or unsupported."""
    from jwt.api_jws import PyJWS
    from jwt.exceptions import PyJWTError

    if len(text) > MAX_TOKEN_CHARS or text.count(".") != 2 or not text.isascii():
        return None
    try:
        parts = PyJWS().decode_complete(text, options={"verify_signature": False})
        claims = json.loads(parts["payload"])
    except (PyJWTError, ValueError, TypeError, RecursionError):
        return None
    header, algorithm = parts["header"], parts["header"].get("alg")
    if not _is_supported_header(header) or not isinstance(algorithm, str) or not isinstance(claims, dict):
        return None
    return UnverifiedToken(text, algorithm, header.get("kid", ""), claims)


def is_signed_by(token: UnverifiedToken, key: VerificationKey) -> bool:
    """Return whether the key allows the token's algorithm and verifies its signature."""
    from jwt.api_jws import PyJWS
    from jwt.exceptions import PyJWTError

    if token.algorithm not in key.algorithms:
        return False
    try:
        PyJWS().decode(token.text, key.key, algorithms=[token.algorithm])
    except (PyJWTError, ValueError, TypeError):
        return False
    return True


def _is_supported_header(header: Mapping[str, Any]) -> bool:
    """Return whether a JWT header has a known `typ` and no `crit` extensions (RFC 7515, 4.1.11)."""
    kind, key_id = header.get("typ", ""), header.get("kid", "")
    return (
        "crit" not in header
        and isinstance(key_id, str)
        and isinstance(kind, str)
        and kind.lower() in _TOKEN_TYPES
    )


def validate_claims(claims: Mapping[str, Any], issuer: Issuer, now: float) -> Caller | Rejected:
    """Check a verified token's claims at Unix time `now`, and identify the caller (RFC 7519, 4.1)."""
    expires = _parse_numeric_date(claims.get("exp"))
    if claims.get("iss") != issuer.url or not _audience_matches(claims, issuer) or expires is None:
        return INVALID_TOKEN
    if not _is_valid_yet(claims, now + issuer.clock_skew):
        return INVALID_TOKEN
    caller = _read_caller(claims, issuer)
    if caller is None:
        return INVALID_TOKEN
    return caller if now - issuer.clock_skew < expires else EXPIRED_TOKEN


def _audience_matches(claims: Mapping[str, Any], issuer: Issuer) -> bool:
    audience = claims.get("aud")
    audiences = [audience] if isinstance(audience, str) else audience
    return isinstance(audiences, list) and any(
        one in issuer.audiences for one in audiences if isinstance(one, str)
    )


def _is_valid_yet(claims: Mapping[str, Any], now: float) -> bool:
    times = [_parse_numeric_date(claims[name]) for name in ("nbf", "iat") if name in claims]
    return all(time is not None and time <= now for time in times)


def _parse_numeric_date(value: object) -> float | None:
    """Parse a JWT timestamp, or return None if it is not a finite number.

    JSON such as `1e999` parses as infinity, which would make a token valid forever.
    """
    if isinstance(value, bool) or not isinstance(value, int | float):
        return None
    try:
        seconds = float(value)
    except OverflowError:
        return None
    return seconds if math.isfinite(seconds) else None


def _read_caller(claims: Mapping[str, Any], issuer: Issuer) -> Caller | None:
    subject, groups = claims.get(issuer.subject_claim), _read_groups(claims, issuer)
    if not isinstance(subject, str) or not subject or groups is None:
        return None
    # An unverified email address could belong to anyone (OpenID Connect Core, section 5.7).
    if issuer.subject_claim == "email" and claims.get("email_verified") is not True:
        return None
    prefixed = issuer.prefix + subject
    return Caller(prefixed, groups, OIDC) if is_valid_name(subject) and is_valid_name(prefixed) else None


def _read_groups(claims: Mapping[str, Any], issuer: Issuer) -> tuple[str, ...] | None:
    value = claims.get(issuer.groups_claim, []) if issuer.groups_claim else []
    groups = [value] if isinstance(value, str) else value
    if not isinstance(groups, list) or len(groups) > MAX_GROUPS or not all(map(is_valid_name, groups)):
        return None
    prefixed = tuple(issuer.prefix + group for group in groups)
    return prefixed if all(map(is_valid_name, prefixed)) else None


@dataclass(frozen=True, slots=True)
class KeyFetcher:
    """Downloads an issuer's keys from `jwks_url`, or from the URL in its discovery document."""

    issuer: Issuer
    trust: ssl.SSLContext
    limits: HttpLimits

    def fetch(self) -> tuple[VerificationKey, ...]:
        """Download the current keys, or raise `KeyFetchError`."""
        data = fetch_document(self.issuer.jwks_url or self._discover_jwks_url(), self.trust, self.limits)
        try:
            return parse_key_set(data)
        except KeySetError as error:
            raise KeyFetchError(str(error)) from None

    def _discover_jwks_url(self) -> str:
        """Read `jwks_uri` from the discovery document (OpenID Connect Discovery, section 4)."""
        data = fetch_document(self.issuer.url.rstrip("/") + _DISCOVERY_PATH, self.trust, self.limits)
        try:
            document = json.loads(data)
        except (ValueError, RecursionError):
            raise KeyFetchError("the discovery document is not JSON") from None
        if not isinstance(document, dict) or document.get("issuer") != self.issuer.url:
            raise KeyFetchError("the discovery document belongs to a different issuer")
        return self._validate_jwks_url(document.get("jwks_uri"))

    def _validate_jwks_url(self, url: object) -> str:
        """Return the `jwks_uri` from a discovery document, or raise `KeyFetchError` if it is unsafe.

        The URL must use HTTPS. HTTP is allowed only for a loopback host, and only if the issuer itself uses
        HTTP.
        """
        plain = isinstance(url, str) and not url.startswith("https:")
        if not isinstance(url, str) or check_key_url(url) or (plain and self.issuer.url.startswith("https:")):
            raise KeyFetchError("the discovery document has a missing or unsafe `jwks_uri`")
        return url


def open_issuer(
    issuer: Issuer, warn: Warn, clock: Clock
) -> tuple[OidcAuth, KeyCache | WatchedFile[tuple[VerificationKey, ...]]]:
    """Return the authenticator for an OIDC issuer's tokens, and the object that reloads its signing keys.

    Unless the keys come from a file, this starts downloading them in the background.

    Raises:
        InvalidFileError: The JWKS file or CA bundle is invalid.
    """
    if issuer.jwks_file:
        file = WatchedFile(issuer.jwks_file, _read_keys, warn, clock, private=False)
        return OidcAuth(issuer, FileKeys(file), time.time), file
    fetcher = KeyFetcher(issuer, _load_ca_bundle(issuer.ca_file), HttpLimits())
    cache = KeyCache(fetcher.fetch, warn, clock, KeyCacheOptions())
    cache.reload()
    return OidcAuth(issuer, cache, time.time), cache


def _read_keys(path: str, data: bytes) -> tuple[VerificationKey, ...]:
    try:
        return parse_key_set(data)
    except KeySetError as error:
        raise InvalidFileError(
            FileProblem(path, 1, str(error), "save the issuer's JWKS in this file")
        ) from None


def _load_ca_bundle(ca_file: str) -> ssl.SSLContext:
    try:
        return create_tls_context(ca_file)
    except (OSError, ValueError):
        message = "cannot read a certificate from the file"
        raise InvalidFileError(FileProblem(ca_file, 1, message, "use a CA bundle in PEM format")) from None
