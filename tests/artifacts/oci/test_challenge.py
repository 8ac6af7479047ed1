"""Test parsing of the `WWW-Authenticate` header (RFC 9110)."""

from __future__ import annotations

import pytest

from kagent_render.artifacts.oci.client import Challenge, select_challenge

HUB = {"realm": "https://auth.docker.io/token", "service": "registry.docker.io", "scope": "repository:a:pull"}


@pytest.mark.parametrize(
    ("header", "expected"),
    [
        (
            'Bearer realm="https://auth.docker.io/token",service="registry.docker.io",scope="repository:a:pull"',
            Challenge("bearer", HUB),
        ),
        (
            'bearer REALM = "https://auth.docker.io/token" , service=registry.docker.io, '
            'scope="repository:a:pull"',
            Challenge("bearer", HUB),
        ),
        ('Bearer realm="a",scope="repository:a:pull,push"', Challenge(
            "bearer", {"realm": "a", "scope": "repository:a:pull,push"}
        )),
        ('Basic realm="Registry Realm"', Challenge("basic", {"realm": "Registry Realm"})),
        ("Basic", Challenge("basic")),
        ('Basic realm="b", Bearer realm="a"', Challenge("bearer", {"realm": "a"})),
        ('Bearer realm="a", Basic realm="b"', Challenge("bearer", {"realm": "a"})),
        ('Negotiate, Basic realm="b"', Challenge("basic", {"realm": "b"})),
        (r'Basic realm="say \"Bearer realm=x\""', Challenge("basic", {"realm": 'say "Bearer realm=x"'})),
        ('Bearer realm="a",realm="b"', Challenge("bearer", {"realm": "a"})),
        ('Digest realm="a"', None),
        ('realm="a"', None),
        ("", None),
        ('Bearer realm="' + "a" * 9000, Challenge("bearer")),
    ],
)  # fmt: skip
def test_parses_challenge_and_prefers_bearer(header: str, expected: Challenge | None) -> None:
    assert select_challenge(header) == expected
