"""What no log line, page or span may hold."""

from __future__ import annotations

import base64

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kagent_apply.telemetry.logs import REDACTED, redact_field, redact_text

_JWT = ".".join(
    base64.urlsafe_b64encode(part).decode().rstrip("=")
    for part in (b'{"alg":"RS256","kid":"1"}', b'{"sub":"alice","aud":"x"}', b"signature" * 8)
)


@pytest.mark.parametrize(
    ("text", "secret"),
    [
        ("cannot fetch `https://bob:hunter2@git.example.com/agents.git`", "hunter2"),
        ("cannot fetch `https://ghs-token@git.example.com/agents.git`", "ghs-token"),
        ("no answer of postgresql+psycopg://kagent:p%40ss@db:5432/kagent", "p%40ss"),
        ("no answer of postgresql://kagent:p@ss:word@db:5432/kagent", "p@ss"),
        ("connection failed: host=db password=hunter2 dbname=kagent", "hunter2"),
        ("GET /x?access_token=hunter2&page=2", "hunter2"),
        ("authorization: Bearer c2VjcmV0c2VjcmV0", "c2VjcmV0c2VjcmV0"),
        ("authorization: basic Ym9iOmh1bnRlcjI=", "Ym9iOmh1bnRlcjI"),
        (f"a token was {_JWT} and more", _JWT.rpartition(".")[2]),
        ("key sk-" + "a1" * 16, "a1a1a1"),
        ("key AKIA" + "A1" * 8, "A1A1A1"),
        ("-----BEGIN RSA PRIVATE KEY-----\nMIIE\nabcd\n-----END RSA PRIVATE KEY----- after", "MIIE"),
        ("-----BEGIN PRIVATE KEY-----\nMIIEcut", "MIIEcut"),
    ],
)
def test_redacts_credentials(text: str, secret: str) -> None:
    assert secret not in redact_text(text)
    assert redact_text(text) != text


@pytest.mark.parametrize(
    "text",
    [
        "the Actor `ai-0b9c2f6e-5d8a-4a8e-a0b4-4f9a52b7e9aa` is gone",
        "the bearer token is not valid; bring another",
        "revision sha256:1c28c1172116" + "0" * 52,
        "`https://git.example.com:8443/agents.git` does not answer",
        "no `password` in the Secret; add the key",
    ],
)
def test_keeps_ordinary_text(text: str) -> None:
    assert redact_text(text) == text


def test_keeps_text_after_private_key() -> None:
    assert redact_text("a -----BEGIN PRIVATE KEY-----\nx\n-----END PRIVATE KEY----- b") == f"a {REDACTED} b"


@pytest.mark.parametrize(
    "name", ["password", "client_secret", "access_token", "Authorization", "api_key", "cookie"]
)
def test_redacts_sensitive_field(name: str) -> None:
    assert redact_field(name, "x") == REDACTED


@pytest.mark.parametrize("name", ["namespace", "agent_template", "instance", "page_tokens"])
def test_keeps_ordinary_field(name: str) -> None:
    assert redact_field(name, "agent-team") == "agent-team"


@given(st.text(), st.text(alphabet="abcXYZ019%._~-", min_size=1))
def test_always_redacts_url_password(before: str, password: str) -> None:
    secret = f"{password}Zq9"
    assert f"{secret}@" not in redact_text(f"{before} https://user:{secret}@host/path")
