"""Several ways to tell who calls: in order, and no way around a token that is not good."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from kagent_apply.auth.authn import (
    EXPIRED_TOKEN,
    LOCAL_CALLER,
    AuthenticatorChain,
    AuthMethod,
    CertificateAuth,
    CertificateField,
    LoopbackAuth,
    Rejected,
    read_credentials,
)
from kagent_apply.auth.model import Caller, Credentials, PeerCertificate, UnauthenticatedError

LOCAL_PEER = "ipv4:127.0.0.1:5000"
REMOTE_PEER = "ipv4:192.0.2.1:5000"


@dataclass(frozen=True)
class FakeTokenAuth:
    """A fake method that accepts one token and reports another as expired."""

    token: str
    rejected: str = ""
    name: str = "known"
    accepts: str = "a token that is known"
    uses_token: bool = True

    def identify(self, credentials: Credentials) -> Caller | Rejected | None:
        if credentials.bearer == self.rejected:
            return EXPIRED_TOKEN
        return Caller(f"of {self.token}", (), self.name) if credentials.bearer == self.token else None


FIRST, SECOND = FakeTokenAuth("first", rejected="old"), FakeTokenAuth("second")
BY_CERTIFICATE, BY_LOOPBACK = CertificateAuth(), LoopbackAuth()
ALICE = PeerCertificate("alice")


@pytest.mark.parametrize(
    ("methods", "credentials", "subject"),
    [
        ((FIRST, SECOND), Credentials("first"), "of first"),
        ((FIRST, SECOND), Credentials("second"), "of second"),
        ((FIRST, BY_CERTIFICATE), Credentials("first", ALICE), "of first"),
        ((BY_CERTIFICATE, FIRST), Credentials("first", ALICE), "of first"),
        ((FIRST, BY_CERTIFICATE), Credentials(None, ALICE), "alice"),
        ((BY_CERTIFICATE,), Credentials("any", ALICE), "alice"),
        ((BY_LOOPBACK,), Credentials("any", None, LOCAL_PEER), "local"),
        ((BY_LOOPBACK,), Credentials(None, None, LOCAL_PEER), "local"),
        ((FIRST, BY_LOOPBACK), Credentials(None, None, LOCAL_PEER), "local"),
    ],
)
def test_first_matching_method_identifies_caller(
    methods: tuple[AuthMethod, ...], credentials: Credentials, subject: str
) -> None:
    assert AuthenticatorChain(methods).authenticate(credentials).subject == subject


@pytest.mark.parametrize(
    ("methods", "credentials", "message"),
    [
        ((FIRST, SECOND), Credentials("old"), "the bearer token has expired"),
        ((FIRST, SECOND), Credentials("guess"), "the bearer token is not valid"),
        ((FIRST, BY_CERTIFICATE), Credentials("guess", ALICE), "the bearer token is not valid"),
        ((BY_CERTIFICATE, FIRST), Credentials("guess", ALICE), "the bearer token is not valid"),
        ((FIRST, BY_LOOPBACK), Credentials("guess", None, LOCAL_PEER), "the bearer token is not valid"),
        ((FIRST,), Credentials(None, ALICE, LOCAL_PEER), "authentication is required"),
        ((BY_CERTIFICATE,), Credentials("first", None, LOCAL_PEER), "authentication is required"),
        ((BY_LOOPBACK,), Credentials(None, None, REMOTE_PEER), "authentication is required"),
        ((BY_LOOPBACK,), Credentials(None, None, ""), "authentication is required"),
        ((), Credentials("first", ALICE, LOCAL_PEER), "authentication is required"),
        (
            (BY_CERTIFICATE,),
            Credentials(None, PeerCertificate()),
            "the client certificate has no usable identity",
        ),
    ],
)
def test_invalid_credentials_do_not_fall_back(
    methods: tuple[AuthMethod, ...], credentials: Credentials, message: str
) -> None:
    with pytest.raises(UnauthenticatedError) as caught:
        AuthenticatorChain(methods).authenticate(credentials)
    assert caught.value.message == message
    assert "guess" not in caught.value.message + caught.value.hint


def test_hint_lists_each_accepted_credential_once() -> None:
    with pytest.raises(UnauthenticatedError) as caught:
        AuthenticatorChain((FIRST, SECOND, BY_CERTIFICATE)).authenticate(Credentials())
    assert caught.value.hint == "send a token that is known or a client certificate"


def test_credentials_repr_hides_token() -> None:
    assert "s3cret" not in repr(Credentials("s3cret", ALICE, LOCAL_PEER))
    assert LOCAL_CALLER.subject == "local"


@pytest.mark.parametrize(
    ("certificate", "sources", "subject"),
    [
        (PeerCertificate("alice", ("spiffe://corp/alice",)), ("uri", "common-name"), "spiffe://corp/alice"),
        (PeerCertificate("alice", ("spiffe://corp/alice",)), ("common-name", "uri"), "alice"),
        (PeerCertificate("alice"), ("uri", "common-name"), "alice"),
        (PeerCertificate("alice"), ("uri",), None),
        (PeerCertificate("", ("spiffe://corp/alice",)), ("common-name",), None),
        (PeerCertificate("alice", ("spiffe://corp/a", "spiffe://corp/b")), ("uri", "common-name"), None),
        (PeerCertificate("spiffe://corp/alice"), ("uri", "common-name"), None),
        (PeerCertificate("alice\n"), ("common-name",), None),
        (PeerCertificate(" alice"), ("common-name",), None),
        (PeerCertificate("a" * 257), ("common-name",), None),
    ],
)
def test_certificate_identity(
    certificate: PeerCertificate, sources: tuple[str, ...], subject: str | None
) -> None:
    method = CertificateAuth(tuple(CertificateField(source) for source in sources))
    found = method.identify(Credentials(None, certificate))
    assert (found.subject if isinstance(found, Caller) else None) == subject
    assert found is not None


def test_certificate_subject_prefix() -> None:
    found = CertificateAuth(prefix="tls:").identify(Credentials(None, ALICE))
    assert found == Caller("tls:alice", (), "certificate")


@pytest.mark.parametrize(
    ("value", "token"),
    [
        ("Bearer abc.d-e_f", "abc.d-e_f"),
        ("bearer abc", "abc"),
        ("BEARER   abc  ", "abc"),
        ("Bearer a:b/c=", "a:b/c="),
    ],
)
def test_parses_bearer_header(value: str, token: str) -> None:
    metadata = [("user-agent", "grpc"), ("authorization", value)]
    assert read_credentials(metadata, {}, LOCAL_PEER) == Credentials(token, None, LOCAL_PEER)


@pytest.mark.parametrize(
    "values",
    [
        ["Basic abc"],
        ["abc"],
        [""],
        ["Bearer"],
        ["Bearer a b"],
        ["Bearer a\n"],
        [b"Bearer a"],
        ["Bearer a"] * 2,
    ],
)
def test_rejects_malformed_authorization_header(values: list[str | bytes]) -> None:
    with pytest.raises(UnauthenticatedError, match="authorization"):
        read_credentials([("authorization", value) for value in values], {}, LOCAL_PEER)


def test_ignores_names_without_verified_certificate() -> None:
    named = {"x509_common_name": [b"alice"], "peer_uri": [b"spiffe://corp/alice"]}
    assert read_credentials([], named, LOCAL_PEER).certificate is None
    verified = {**named, "x509_pem_cert": [b"-----BEGIN CERTIFICATE-----"]}
    assert read_credentials([], verified, LOCAL_PEER).certificate == PeerCertificate(
        "alice", ("spiffe://corp/alice",)
    )
