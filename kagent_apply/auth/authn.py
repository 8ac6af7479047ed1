"""What a call brings to show who makes it, out of the parts of gRPC's context.

One way to tell who calls.

Several ways to tell who calls, asked in order.

Callers by tokens that a file lists, of the kind `TokenList`.

Callers by the client certificate that TLS has verified.

Development on one machine: every caller of it is `local`.

Whether a caller is at this machine, by the address that gRPC gives.
"""

from __future__ import annotations

import hashlib
import hmac
import re
from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, Final, Protocol

from kagent_apply.auth.files import read_sections
from kagent_apply.auth.model import Caller, Credentials, PeerCertificate, UnauthenticatedError, is_valid_name
from kagent_apply.settings.loopback import is_loopback_host

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from kagent_apply.auth.files import Section, WatchedFile


_BEARER: Final = re.compile(r"bearer +(?P<token>[!-~]+) *", re.IGNORECASE)
"""RFC 6750 §2.1, with every visible character in a token, since those of a list may be anything."""

_HEADER_HINT: Final = "send one `authorization: Bearer TOKEN`, or none"

TOKENS_KIND: Final = "TokenList"

MIN_TOKEN_CHARS: Final = 32
"""Characters: 128 bits in hexadecimal digits."""

_SHA256: Final = re.compile(r"[0-9a-f]{64}")
_VISIBLE: Final = re.compile(r"[!-~]+")
_TOKENS_METHOD: Final = "tokens"

LOCAL_CALLER: Final = Caller("local", (), "local")
"""Who calls, where nobody is asked."""

_LOCAL_SCHEMES: Final = ("unix:", "unix-abstract:")
_PEER: Final = re.compile(r"ipv[46]:(?:\[(?P<bracketed>.+)\]|(?P<plain>[^\[\]]+)):[0-9]+")


def read_credentials(
    metadata: Iterable[tuple[str, str | bytes]], auth_context: Mapping[str, Iterable[bytes]], peer: str
) -> Credentials:
    """The credentials in a call's metadata and transport; UnauthenticatedError where a header is no token.

    A certificate counts as verified: servers of grpcio either ask for none, or verify it.
    """
    values = [value for key, value in metadata if key.lower() == "authorization"]
    if len(values) > 1:
        raise UnauthenticatedError("the call has more than one `authorization`", _HEADER_HINT)
    return Credentials(_parse_bearer(values[0]) if values else None, _read_certificate(auth_context), peer)


def _parse_bearer(value: str | bytes) -> str:
    found = _BEARER.fullmatch(value) if isinstance(value, str) else None
    if found is None:
        raise UnauthenticatedError("the `authorization` of the call is no bearer token", _HEADER_HINT)
    return found["token"]


def _read_certificate(auth_context: Mapping[str, Iterable[bytes]]) -> PeerCertificate | None:
    if not _decode_property(auth_context, "x509_pem_cert"):
        return None
    names = _decode_property(auth_context, "x509_common_name")
    return PeerCertificate(
        names[0] if len(names) == 1 else "", tuple(_decode_property(auth_context, "peer_uri"))
    )


def _decode_property(auth_context: Mapping[str, Iterable[bytes]], key: str) -> list[str]:
    """What cannot be decoded is kept as something that no name is."""
    return [value.decode(errors="backslashreplace") for value in auth_context.get(key, ())]


@dataclass(frozen=True, slots=True)
class Rejected:
    """The credentials were meant for this method, and are not good: no other is asked."""

    message: str
    hint: str


INVALID_TOKEN = Rejected("the bearer token is not valid", "get a new token, and try again")
"""All that is told of a token that is not good, but for one that has expired."""

EXPIRED_TOKEN = Rejected("the bearer token has expired", "get a new token, and try again")


class AuthMethod(Protocol):
    """One kind of authentication; asked from several threads at once.

    `name` is what a Caller and the audit log say of it, `taken` what a client has to send for it, and
    `by_token` says whether that is a bearer token.
    """

    @property
    def name(self) -> str: ...  # noqa: D102  (told above)
    @property
    def accepts(self) -> str: ...  # noqa: D102
    @property
    def uses_token(self) -> bool: ...  # noqa: D102

    def identify(self, credentials: Credentials) -> Caller | Rejected | None:
        """The caller; None where the credentials are none of this method's, so that the next is asked.

        Raises AuthenticationUnavailableError.
        """
        ...


@dataclass(frozen=True, slots=True)
class AuthenticatorChain:
    """The first method that knows the credentials says who calls.

    Whoever sends a bearer token is judged by it wherever one is taken: neither a certificate nor a loopback
    address stands in for a token that is not good.
    """

    methods: tuple[AuthMethod, ...]

    def authenticate(self, credentials: Credentials) -> Caller:
        """The caller; raises UnauthenticatedError and AuthenticationUnavailableError."""
        for method in self._applicable_methods(credentials):
            result = method.identify(credentials)
            if isinstance(result, Caller):
                return result
            if result is not None:
                raise UnauthenticatedError(result.message, result.hint)
        raise UnauthenticatedError(self._failure_message(credentials), f"send {self._accepted_credentials()}")

    def _applicable_methods(self, credentials: Credentials) -> Iterator[AuthMethod]:
        by_token = self._uses_token(credentials)
        return (method for method in self.methods if method.uses_token is by_token)

    def _uses_token(self, credentials: Credentials) -> bool:
        return credentials.bearer is not None and any(method.uses_token for method in self.methods)

    def _failure_message(self, credentials: Credentials) -> str:
        return (
            INVALID_TOKEN.message if self._uses_token(credentials) else "the call does not say who makes it"
        )

    def _accepted_credentials(self) -> str:
        kinds = list(dict.fromkeys(method.accepts for method in self.methods))
        return " or ".join(kinds) or "nothing: this server takes no calls"


@dataclass(frozen=True, slots=True)
class StaticToken:
    """Who has a token, and its sha256."""

    caller: Caller
    digest: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class StaticTokenAuth:
    """Knows callers by the tokens of a file, as it is now or was when it was last understood."""

    file: WatchedFile[tuple[StaticToken, ...]]
    name: str = _TOKENS_METHOD
    accepts: str = "a bearer token that this server lists"
    uses_token: bool = True

    def identify(self, credentials: Credentials) -> Caller | None:
        """The caller who has the token; None where it is not listed."""
        if credentials.bearer is None:
            return None
        digest = _hash_token(credentials.bearer)
        found = None
        # All are compared, each in the same time, so that no answer's time tells how near a guess was.
        for entry in self.file.current():
            if hmac.compare_digest(entry.digest, digest):
                found = entry.caller
        return found


def parse_tokens(path: str, data: bytes) -> tuple[StaticToken, ...]:
    """The tokens that a file lists; raises FileFaultError, which holds none of them."""
    return read_sections(path, data, TOKENS_KIND, _tokens)


def _tokens(spec: Section) -> tuple[StaticToken, ...]:
    found: dict[bytes, StaticToken] = {}
    for section in spec.sections("tokens"):
        token = _token(section)
        if found.setdefault(token.digest, token) is not token and token.digest:
            section.fault("", "the token is listed already", "give every entry a token of its own")
    return tuple(found.values())


def _token(section: Section) -> StaticToken:
    subject = section.text("subject", is_valid_name, "a printable name without spaces around it")
    groups = section.texts("groups", is_valid_name, "a printable name without spaces around it")
    told = f"at least {MIN_TOKEN_CHARS} visible ASCII characters"
    token = section.text(
        "token", lambda text: len(text) >= MIN_TOKEN_CHARS and bool(_VISIBLE.fullmatch(text)), told
    )
    digest = section.text("sha256", lambda text: bool(_SHA256.fullmatch(text)), "64 digits of `0-9a-f`")
    section.close()
    if not section.has("subject"):
        section.fault("", "the token is nobody's", "write its `subject`")
    if section.has("token") == section.has("sha256"):
        section.fault("", "exactly one of `sha256` and `token` must be there", "keep `sha256`")
    return StaticToken(
        Caller(subject, groups, _TOKENS_METHOD),
        bytes.fromhex(digest) if digest else _hash_token(token) if token else b"",
    )


def _hash_token(token: str) -> bytes:
    return hashlib.sha256(token.encode(errors="surrogatepass")).digest()


_NO_IDENTITY = Rejected(
    "the client certificate names nobody", "use one with one URI as its subject alternative name"
)


class CertificateField(StrEnum):
    """Where a certificate says who holds it."""

    URI = "uri"
    COMMON_NAME = "common-name"


@dataclass(frozen=True, slots=True)
class CertificateAuth:
    """Names a caller by the first of `sources` that a certificate has, with `prefix` before it."""

    sources: tuple[CertificateField, ...] = (CertificateField.URI, CertificateField.COMMON_NAME)
    prefix: str = ""
    name: str = "certificate"
    accepts: str = "a client certificate"
    uses_token: bool = False

    def identify(self, credentials: Credentials) -> Caller | Rejected | None:
        """The caller; None without a certificate, Rejected where it names nobody, or several."""
        if credentials.certificate is None:
            return None
        for source in self.sources:
            if (found := _read_identity(credentials.certificate, source)) is not None:
                subject = self.prefix + found
                return Caller(subject, (), self.name) if found and is_valid_name(subject) else _NO_IDENTITY
        return _NO_IDENTITY


def _read_identity(certificate: PeerCertificate, source: CertificateField) -> str | None:
    """None where there is no such name; empty for one that cannot be used."""
    return (
        _read_uri(certificate.uris)
        if source is CertificateField.URI
        else _read_common_name(certificate.common_name)
    )


def _read_uri(uris: tuple[str, ...]) -> str | None:
    """Of several none is chosen: a certificate of SPIFFE has exactly one (X.509-SVID §2)."""
    if not uris:
        return None
    return uris[0] if len(uris) == 1 else ""


def _read_common_name(text: str) -> str | None:
    """What looks like a URI must not be taken for one that an authority gave."""
    if not text:
        return None
    return "" if "://" in text else text


@dataclass(frozen=True, slots=True)
class LoopbackAuth:
    """Takes callers of this machine without a proof, and no others."""

    name: str = "local"
    accepts: str = "the call from the machine of the server"
    uses_token: bool = False

    def identify(self, credentials: Credentials) -> Caller | None:
        """The caller `local`; None for an address of another machine."""
        return LOCAL_CALLER if is_local_peer(credentials.peer) else None


def is_local_peer(peer: str) -> bool:
    """Whether a caller's address, as gRPC writes it, is of this machine."""
    if peer.startswith(_LOCAL_SCHEMES):
        return True
    found = _PEER.fullmatch(peer.replace("%5B", "[").replace("%5D", "]"))
    return found is not None and is_loopback_host(found["bracketed"] or found["plain"])
