"""Callers by JSON Web Tokens that an OpenID Connect issuer signs.

An issuer whose tokens are taken, as it is configured.

Callers by the tokens of one issuer.

A JSON Web Token: read before anything is believed of it, and its signature.

Whom the claims of a token name, once its signature is known to be good.

The keys of an issuer, from where it publishes them.

An issuer with its keys, ready to be asked.
"""

from __future__ import annotations

import json
import math
import ssl
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import permutations
from typing import TYPE_CHECKING, Any, Final

from kagent_apply.auth.authn import EXPIRED_TOKEN, INVALID_TOKEN, Rejected
from kagent_apply.auth.files import FileProblem, InvalidFileError, WatchedFile
from kagent_apply.auth.jwks import (
    FileKeys,
    HttpLimits,
    KeyCache,
    KeyCacheOptions,
    KeyFetchError,
    KeySetError,
    check_key_url,
    fetch_document,
    parse_key_set,
)
from kagent_apply.auth.model import Caller, is_valid_name
from kagent_apply.model.errors import FieldViolation

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from kagent_apply.auth.jwks import KeySource, VerificationKey
    from kagent_apply.auth.model import Clock, Credentials, Warn


ALGORITHMS: Final = ("RS256", "RS384", "RS512", "ES256", "ES384", "ES512", "EdDSA")
"""Those with a public key, of which there is no other with a key that is a secret as well."""

MAX_CLOCK_SKEW_SECONDS: Final = 300.0

WallClock = Callable[[], float]
"""Seconds since 1970: `time.time`."""

MAX_TOKEN_CHARS: Final = 16 * 1024
"""Characters."""

_TOKEN_TYPES: Final = ("", "jwt", "at+jwt", "application/jwt", "application/at+jwt")
"""Of ID tokens and access tokens; one that was made for something else is no proof (RFC 8725 §3.11)."""

MAX_GROUPS: Final = 1000
"""Groups of one caller."""

OIDC: Final = "oidc"
"""The name of this kind of authentication."""

_DISCOVERY_PATH: Final = "/.well-known/openid-configuration"


@dataclass(frozen=True, slots=True)
class Issuer:
    """Takes tokens of `url` for one of `audiences`.

    Its keys are at `jwks_url`, in `jwks_file`, or where its discovery document says. `ca_file` is what
    vouches for its server in the place of the system's authorities. `prefix` goes before every subject and
    group, and `clock_skew` is in seconds.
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
    """All that is wrong with the issuers of a server, one by one and together."""
    problems = [problem for issuer in issuers for problem in _validate_issuer(issuer)]
    if len({issuer.url for issuer in issuers}) < len(issuers):
        problems.append(
            FieldViolation("issuer", "an issuer is configured twice", "keep one, with all `audiences`")
        )
    elif any(a.prefix.startswith(b.prefix) for a, b in permutations(issuers, 2)):
        # Each could name a subject of the other, and have that one's instances.
        message = "two issuers could name the same subject"
        problems.append(FieldViolation("prefix", message, "give each issuer a `prefix` that begins no other"))
    return problems


def _validate_issuer(issuer: Issuer) -> Iterator[FieldViolation]:
    for field, url in (("issuer", issuer.url), ("jwks_url", issuer.jwks_url)):
        reason = check_key_url(url) if url or field == "issuer" else ""
        if reason:
            yield FieldViolation(field, f"`{field}` {reason}", "write an `https` URL")
    if issuer.jwks_url and issuer.jwks_file:
        yield FieldViolation("jwks_file", "keys are both at a URL and in a file", "keep one of the two")
    if not issuer.audiences or not all(issuer.audiences):
        message = "`audiences` names nobody, so that a token for any service would do"
        yield FieldViolation("audiences", message, "name the audience that tokens for this server have")
    yield from _validate_claim_settings(issuer)


def _validate_claim_settings(issuer: Issuer) -> Iterator[FieldViolation]:
    if not issuer.algorithms or not set(issuer.algorithms) <= set(ALGORITHMS):
        message = "`algorithms` names none, or one that is not taken"
        yield FieldViolation("algorithms", message, f"name some of {', '.join(ALGORITHMS)}")
    if not is_valid_name(f"{issuer.prefix}a"):
        yield FieldViolation(
            "prefix", "`prefix` is not printable, or begins with a space", "write such as `corp:`"
        )
    if not issuer.subject_claim:
        yield FieldViolation("subject_claim", "`subject_claim` is empty", "name a claim, such as `sub`")
    if not 0 <= issuer.clock_skew <= MAX_CLOCK_SKEW_SECONDS:
        message = f"`clock_skew` is not from 0 to {MAX_CLOCK_SKEW_SECONDS:.0f} seconds"
        yield FieldViolation("clock_skew", message, "write `30`, and keep clocks right")


@dataclass(frozen=True, slots=True)
class OidcAuth:
    """Knows callers by tokens that say they are of `issuer`, and are signed by one of `keys`."""

    issuer: Issuer
    keys: KeySource
    now: WallClock
    name: str = OIDC
    accepts: str = "a bearer token of an OIDC issuer that this server takes"
    uses_token: bool = True

    def identify(self, credentials: Credentials) -> Caller | Rejected | None:
        """The caller; None for what is no token of this issuer. Raises AuthenticationUnavailableError."""
        token = parse_token(credentials.bearer) if credentials.bearer is not None else None
        if token is None or token.claims.get("iss") != self.issuer.url:
            return None
        return (
            validate_claims(token.claims, self.issuer, self.now())
            if self._is_signed(token)
            else INVALID_TOKEN
        )

    def _is_signed(self, token: UnverifiedToken) -> bool:
        # Before a key is looked for, which an unknown one could make a request of.
        if token.algorithm not in self.issuer.algorithms:
            return False
        return any(is_signed_by(token, key) for key in self.keys.find_keys(token.key_id))


@dataclass(frozen=True, slots=True)
class UnverifiedToken:
    """What a token says of itself; `key_id` is empty where it names no key."""

    text: str = field(repr=False)
    algorithm: str
    key_id: str
    claims: Mapping[str, Any] = field(repr=False)


def parse_token(text: str) -> UnverifiedToken | None:
    """A signed token in the compact form; None for anything else, also for one with demands of its own."""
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
    """Whether a key of that algorithm verifies the token."""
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
    """Without an extension that would have to be understood (RFC 7515 §4.1.11), and made to be a proof."""
    kind, key_id = header.get("typ", ""), header.get("kid", "")
    return (
        "crit" not in header
        and isinstance(key_id, str)
        and isinstance(kind, str)
        and kind.lower() in _TOKEN_TYPES
    )


def validate_claims(claims: Mapping[str, Any], issuer: Issuer, now: float) -> Caller | Rejected:
    """The caller whom a token of `issuer` names at `now`, in seconds since 1970 (RFC 7519 §4.1)."""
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
    """A NumericDate; None for what is none, such as `1e999`, which would never come."""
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
    # Anybody can claim an address with an issuer that has not asked the address (OpenID Connect Core §5.7).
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
    """Fetches the keys at `jwks_url`, or where the discovery document of the issuer says they are."""

    issuer: Issuer
    trust: ssl.SSLContext
    limits: HttpLimits

    def fetch(self) -> tuple[VerificationKey, ...]:
        """The keys as they are published now; raises FetchError."""
        data = fetch_document(self.issuer.jwks_url or self._discover_jwks_url(), self.trust, self.limits)
        try:
            return parse_key_set(data)
        except KeySetError as error:
            raise KeyFetchError(str(error)) from None

    def _discover_jwks_url(self) -> str:
        """The address in the discovery document (OpenID Connect Discovery §4)."""
        data = fetch_document(self.issuer.url.rstrip("/") + _DISCOVERY_PATH, self.trust, self.limits)
        try:
            document = json.loads(data)
        except (ValueError, RecursionError):
            raise KeyFetchError("the discovery document is not JSON") from None
        if not isinstance(document, dict) or document.get("issuer") != self.issuer.url:
            raise KeyFetchError("the discovery document is another issuer's")
        return self._validate_jwks_url(document.get("jwks_uri"))

    def _validate_jwks_url(self, url: object) -> str:
        """No issuer elsewhere may have this machine asked for something."""
        plain = isinstance(url, str) and not url.startswith("https:")
        if not isinstance(url, str) or check_key_url(url) or (plain and self.issuer.url.startswith("https:")):
            raise KeyFetchError("the discovery document names no address that keys may come from")
        return url


def trust_of(ca_file: str) -> ssl.SSLContext:
    """What vouches for servers: the authorities of a file, or the system's; raises OSError."""
    context = ssl.create_default_context(cafile=ca_file or None)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    return context


def open_issuer(
    issuer: Issuer, warn: Warn, clock: Clock
) -> tuple[OidcAuth, KeyCache | WatchedFile[tuple[VerificationKey, ...]]]:
    """The method, and where its keys come from; those of a server are on their way. Raises FileFaultError."""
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
            FileProblem(path, 1, str(error), "write the JWKS of the issuer to it")
        ) from None


def _load_ca_bundle(ca_file: str) -> ssl.SSLContext:
    try:
        return trust_of(ca_file)
    except (OSError, ValueError):
        message = "the file holds no certificate that can be read"
        raise InvalidFileError(FileProblem(ca_file, 1, message, "write the authority's PEM to it")) from None
