"""Build signing keys, key sets and JWTs for tests."""

from __future__ import annotations

import base64
import functools
import json
import time
from collections.abc import Callable
from typing import Any

import jwt
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from jwt.algorithms import get_default_algorithms

ISSUER = "https://issuer.example"
AUDIENCE = "kagent-apply"

_CURVES: dict[str, Callable[[], ec.EllipticCurve]] = {
    "ES256": ec.SECP256R1,
    "ES384": ec.SECP384R1,
    "ES512": ec.SECP521R1,
}


def private_key(algorithm: str, number: int = 0, bits: int = 2048) -> Any:
    """Return a cached private key. Each `number` gives a different key."""
    return _private_key(algorithm, number, bits)


@functools.cache
def _private_key(algorithm: str, number: int, bits: int) -> Any:
    if algorithm == "EdDSA":
        return ed25519.Ed25519PrivateKey.generate()
    if algorithm in _CURVES:
        return ec.generate_private_key(_CURVES[algorithm]())
    return rsa.generate_private_key(65537, bits)


def jwk(
    algorithm: str, kid: str | None = "k1", number: int = 0, bits: int = 2048, **overrides: Any
) -> dict[str, Any]:
    """Return a public JWK, with any extra fields."""
    maker = get_default_algorithms()[algorithm]
    member = dict(maker.to_jwk(private_key(algorithm, number, bits).public_key(), as_dict=True))
    member.pop("key_ops", None)
    named = {} if kid is None else {"kid": kid}
    return {**member, **named, **overrides}


def private_jwk(algorithm: str, kid: str) -> dict[str, Any]:
    """Return a JWK that includes the private key."""
    maker = get_default_algorithms()[algorithm]
    member = dict(maker.to_jwk(private_key(algorithm), as_dict=True))
    return {**member, "kid": kid, "key_ops": ["verify"]}


def key_set(*members: Any) -> bytes:
    """Encode a JSON Web Key Set."""
    return json.dumps({"keys": list(members)}).encode()


def current_claims(issuer: str = ISSUER, **overrides: Any) -> dict[str, Any]:
    """Return claims that are valid for a day. Override a claim with None to omit it."""
    values = {"iss": issuer, "aud": AUDIENCE, "sub": "alice", "exp": time.time() + 86_400, **overrides}
    return {name: value for name, value in values.items() if value is not None}


def sign_token(
    content: dict[str, Any], algorithm: str = "RS256", kid: str | None = "k1", number: int = 0, **header: Any
) -> str:
    """Sign a token, with any extra header fields."""
    named = {} if kid is None else {"kid": kid}
    return jwt.PyJWS().encode(
        json.dumps(content).encode(), private_key(algorithm, number), algorithm, {**named, **header}
    )


def public_pem(algorithm: str = "RS256") -> bytes:
    """Return the public key in PEM format."""
    public: rsa.RSAPublicKey = private_key(algorithm).public_key()
    return public.public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)


def assemble_token(header: dict[str, Any], content: Any, signature: bytes = b"") -> str:
    """Encode a token from arbitrary parts without signing it."""
    parts = (json.dumps(header).encode(), json.dumps(content).encode(), signature)
    return ".".join(base64.urlsafe_b64encode(part).rstrip(b"=").decode() for part in parts)
