"""Test JWT signature and claim validation, including known attacks."""

from __future__ import annotations

import hashlib
import hmac
import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

import pytest

from kagent_apply.auth.authn import EXPIRED_TOKEN, INVALID_TOKEN, Rejected
from kagent_apply.auth.jwks import VerificationKey, parse_key_set, select_keys
from kagent_apply.auth.model import Caller, Credentials
from kagent_apply.auth.oidc import MAX_TOKEN_CHARS, Issuer, OidcAuth
from tests.apply.auth.jwts import (
    AUDIENCE,
    ISSUER,
    NOW,
    assemble_token,
    claims,
    jwk,
    key_set,
    private_key,
    public_pem,
    sign_token,
)

ALICE = Caller("alice", (), "oidc")
TRUSTED = Issuer(ISSUER, (AUDIENCE, "other"))


@dataclass(frozen=True)
class StaticKeys:
    """A fixed set of keys."""

    keys: tuple[VerificationKey, ...]

    def find_keys(self, key_id: str) -> Sequence[VerificationKey]:
        return select_keys(self.keys, key_id)


class NoKeys:
    """A key source that fails the test if it is used."""

    def find_keys(self, key_id: str) -> Sequence[VerificationKey]:
        raise AssertionError("keys were request for")


def _identify(token: str | None, issuer: Issuer = TRUSTED, *members: Any) -> Caller | Rejected | None:
    keys = StaticKeys(parse_key_set(key_set(*(members or (jwk("RS256"), jwk("ES256", "e"))))))
    return OidcAuth(issuer, keys, lambda: NOW).identify(Credentials(token))


@pytest.mark.parametrize("algorithm", ["RS256", "RS384", "RS512", "ES256", "ES384", "ES512", "EdDSA"])
def test_supported_algorithms(algorithm: str) -> None:
    assert _identify(sign_token(claims(), algorithm), TRUSTED, jwk(algorithm)) == ALICE
    forged = sign_token(claims(), algorithm, number=1)
    assert _identify(forged, TRUSTED, jwk(algorithm)) == INVALID_TOKEN


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({}, ALICE),
        ({"aud": ["x", "other"]}, ALICE),
        ({"nbf": NOW + 30}, ALICE),
        ({"exp": NOW - 29}, ALICE),
        ({"iat": None}, ALICE),
        ({"exp": NOW - 30}, EXPIRED_TOKEN),
        ({"exp": 0}, EXPIRED_TOKEN),
        ({"exp": NOW - 30, "aud": "x"}, INVALID_TOKEN),
        ({"exp": None}, INVALID_TOKEN),
        ({"exp": "2100-01-01"}, INVALID_TOKEN),
        ({"exp": True}, INVALID_TOKEN),
        ({"exp": float("inf")}, INVALID_TOKEN),
        ({"exp": float("nan")}, INVALID_TOKEN),
        ({"exp": 10**400}, INVALID_TOKEN),
        ({"nbf": NOW + 31}, INVALID_TOKEN),
        ({"nbf": "soon"}, INVALID_TOKEN),
        ({"iat": NOW + 31}, INVALID_TOKEN),
        ({"aud": None}, INVALID_TOKEN),
        ({"aud": "kagent"}, INVALID_TOKEN),
        ({"aud": []}, INVALID_TOKEN),
        ({"aud": [["kagent-apply"]]}, INVALID_TOKEN),
        ({"aud": {"kagent-apply": 1}}, INVALID_TOKEN),
        ({"sub": None}, INVALID_TOKEN),
        ({"sub": ""}, INVALID_TOKEN),
        ({"sub": "a\nb"}, INVALID_TOKEN),
        ({"sub": "a" * 257}, INVALID_TOKEN),
        ({"iss": None}, None),
        ({"iss": f"{ISSUER}/"}, None),
        ({"iss": "https://evil.example"}, None),
        ({"iss": [ISSUER]}, None),
    ],
)
def test_claim_validation(given: dict[str, Any], expected: Caller | Rejected | None) -> None:
    content = claims(**given)
    payload = json.dumps(content).encode()
    token = _signed_bytes(payload)
    assert _identify(token) == expected


def _signed_bytes(payload: bytes, **header: Any) -> str:
    from jwt.api_jws import PyJWS

    return PyJWS().encode(payload, private_key("RS256"), algorithm="RS256", headers={"kid": "k1", **header})


def test_signature_is_checked_before_expiry() -> None:
    assert _identify(sign_token(claims(exp=NOW - 99), number=1)) == INVALID_TOKEN


@pytest.mark.parametrize(
    ("settings", "given", "caller"),
    [
        ({"prefix": "corp:"}, {}, Caller("corp:alice", (), "oidc")),
        ({"subject_claim": "name"}, {"name": "Alice A."}, Caller("Alice A.", (), "oidc")),
        ({"subject_claim": "name"}, {}, None),
        ({"subject_claim": "name"}, {"name": 7}, None),
        ({"subject_claim": "email"}, {"email": "a@b.c", "email_verified": True}, Caller("a@b.c", (), "oidc")),
        ({"subject_claim": "email"}, {"email": "a@b.c", "email_verified": "true"}, None),
        ({"subject_claim": "email"}, {"email": "a@b.c"}, None),
        ({"groups_claim": "g"}, {"g": ["sre", "dev"]}, Caller("alice", ("sre", "dev"), "oidc")),
        ({"groups_claim": "g"}, {"g": "sre"}, Caller("alice", ("sre",), "oidc")),
        (
            {"groups_claim": "g", "prefix": "corp:"},
            {"g": ["sre"]},
            Caller("corp:alice", ("corp:sre",), "oidc"),
        ),
        ({"groups_claim": "g"}, {}, ALICE),
        ({}, {"g": ["sre"]}, ALICE),
        ({"groups_claim": "g"}, {"g": [7]}, None),
        ({"groups_claim": "g"}, {"g": {"sre": 1}}, None),
        ({"groups_claim": "g"}, {"g": ["a"] * 1001}, None),
    ],
)
def test_subject_and_group_claims(
    settings: dict[str, Any], given: dict[str, Any], caller: Caller | None
) -> None:
    assert _identify(sign_token(claims(**given)), replace(TRUSTED, **settings)) == (caller or INVALID_TOKEN)


def _hs256_with_the_public_key() -> str:
    head, body, _ = assemble_token({"alg": "HS256", "typ": "JWT", "kid": "k1"}, claims()).split(".")
    signature = hmac.digest(public_pem(), f"{head}.{body}".encode(), hashlib.sha256)
    return assemble_token({"alg": "HS256", "typ": "JWT", "kid": "k1"}, claims(), signature)


def _hs256_with_the_jwk() -> str:
    secret = json.dumps(jwk("RS256")).encode()
    head, body, _ = assemble_token({"alg": "HS256", "kid": "k1"}, claims()).split(".")
    return assemble_token(
        {"alg": "HS256", "kid": "k1"}, claims(), hmac.digest(secret, f"{head}.{body}".encode(), "sha256")
    )


def _with_another_body() -> str:
    head, _, signature = sign_token(claims()).split(".")
    return ".".join((head, assemble_token({}, claims(sub="admin")).split(".")[1], signature))


@pytest.mark.parametrize(
    "token",
    [
        lambda: assemble_token({"alg": "none", "kid": "k1"}, claims()),
        lambda: assemble_token({"alg": "None", "kid": "k1"}, claims(), b"x"),
        lambda: assemble_token({"alg": "", "kid": "k1"}, claims()),
        _hs256_with_the_public_key,
        _hs256_with_the_jwk,
        _with_another_body,
        lambda: sign_token(claims(), number=1),
        lambda: sign_token(claims(), kid="unknown"),
        lambda: sign_token(claims(), kid=None),
        lambda: sign_token(claims(), kid="e"),
        lambda: sign_token(claims(), "ES256", kid="k1"),
        lambda: sign_token(claims(), "ES384", kid="e"),
        lambda: sign_token(claims(), number=1, jwk=jwk("RS256", number=1)),
        lambda: sign_token(claims(), number=1, jku="https://evil.example/jwks", x5u="https://evil.example"),
    ],
)
def test_rejects_forged_token(token: Callable[[], str]) -> None:
    assert _identify(token()) == INVALID_TOKEN


@pytest.mark.parametrize("algorithm", ["none", "HS256", "HS512", "PS256", "ES256K", "RS1", "dir", "RS256 "])
def test_unsupported_algorithm_skips_key_lookup(algorithm: str) -> None:
    method = OidcAuth(TRUSTED, NoKeys(), lambda: NOW)
    assert (
        method.identify(Credentials(assemble_token({"alg": algorithm, "kid": "x"}, claims(), b"x")))
        == INVALID_TOKEN
    )


def test_accepts_only_configured_algorithms() -> None:
    issuer = replace(TRUSTED, algorithms=("ES256",))
    assert _identify(sign_token(claims()), issuer) == INVALID_TOKEN
    assert _identify(sign_token(claims(), "ES256", kid="e"), issuer) == ALICE


def test_token_without_key_id_needs_single_key() -> None:
    assert _identify(sign_token(claims(), kid=None), TRUSTED, jwk("RS256", None)) == ALICE
    assert (
        _identify(sign_token(claims(), kid=None), TRUSTED, jwk("RS256", None), jwk("ES256")) == INVALID_TOKEN
    )


def test_key_alg_restricts_algorithm() -> None:
    assert _identify(sign_token(claims(), "RS256"), TRUSTED, jwk("RS256", alg="RS512")) == INVALID_TOKEN
    assert _identify(sign_token(claims(), "RS256"), TRUSTED, jwk("RS256", alg="RS256")) == ALICE


def test_tries_all_keys_with_same_id() -> None:
    both = (jwk("RS256", number=1), jwk("RS256"))
    assert _identify(sign_token(claims()), TRUSTED, *both) == ALICE


HEADER = {"alg": "RS256", "kid": "k1"}


@pytest.mark.parametrize(
    "token",
    [
        None,
        "",
        "opaque",
        "a.b",
        "a.b.c",
        "a.b.c.d.e",
        "..",
        "é.é.é",
        lambda: assemble_token(HEADER, [ISSUER]),
        lambda: assemble_token(HEADER, "text"),
        lambda: assemble_token([], claims()),  # type: ignore[arg-type]
        lambda: assemble_token({**HEADER, "alg": 7}, claims()),
        lambda: assemble_token({**HEADER, "kid": 7}, claims()),
        lambda: assemble_token({**HEADER, "kid": {"a": 1}}, claims()),
        lambda: assemble_token({**HEADER, "typ": "logout+jwt"}, claims()),
        lambda: assemble_token({**HEADER, "typ": 7}, claims()),
        lambda: assemble_token({**HEADER, "crit": ["exp"]}, claims()),
        lambda: assemble_token({**HEADER, "crit": []}, claims()),
        lambda: assemble_token({**HEADER, "crit": ["b64"], "b64": True}, claims()),
        lambda: assemble_token({**HEADER, "b64": False}, claims()),
        lambda: sign_token(claims(padding="a" * MAX_TOKEN_CHARS)),
        lambda: _signed_bytes(b"[" * 5000),
        lambda: _signed_bytes(b'{"iss": ' + b"9" * 5000 + b"}"),
        lambda: _signed_bytes(b"\xff"),
    ],
)
def test_malformed_token_is_left_to_next_method(token: str | Callable[[], str] | None) -> None:
    assert _identify(token() if callable(token) else token) is None


@pytest.mark.parametrize("kind", ["JWT", "at+jwt", "AT+JWT", "application/at+jwt"])
def test_accepts_id_and_access_token_types(kind: str) -> None:
    assert _identify(sign_token(claims(), typ=kind)) == ALICE


def test_rejection_does_not_contain_token() -> None:
    token = sign_token(claims(exp=NOW - 99))
    assert token not in repr(_identify(token))
