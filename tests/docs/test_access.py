"""Check the examples and figures in the access control guide against the code."""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime

from kagent_apply.server.auth.audit import RpcRecord, encode_record
from kagent_apply.server.auth.authn import MIN_TOKEN_CHARS, parse_tokens
from kagent_apply.server.auth.model import Caller, Verb
from kagent_apply.server.auth.oidc import ALGORITHMS, CLOCK_SKEW_SECONDS, MAX_KEY_AGE_SECONDS, REFRESH_SECONDS
from kagent_apply.server.auth.policy import parse_policy
from tests.docs.markdown import code_blocks, read_page, sections

PAGE = read_page("docs/guides/access-control.md")


def test_token_list_example() -> None:
    (example,) = code_blocks(sections(PAGE, 3)["Static tokens"], "yaml")
    read = parse_tokens("tokens.yaml", example.text.encode())
    assert [(token.caller.subject, token.caller.groups) for token in read] == [
        ("ci", ("deployers",)),
        ("alice", ()),
    ]
    assert f"at-least-{MIN_TOKEN_CHARS}-characters" in example.text


def test_policy_example() -> None:
    (example,) = code_blocks(sections(PAGE, 2)["Authorize requests"], "yaml")
    policy = parse_policy("policy.yaml", example.text.encode())
    assert policy.allows(Caller("ci"), Verb.DELETE, "payments")
    assert not policy.allows(Caller("ci"), Verb.UPDATE, "payments")
    assert policy.allows(Caller("alice", ("sre",)), Verb.ALL_CREATORS, "anywhere")


def test_every_verb_has_a_row() -> None:
    rows = re.findall(r"^\| `([a-z-]+)` \|", sections(PAGE, 2)["Authorize requests"], re.MULTILINE)
    assert rows == list(Verb)


def test_audit_example() -> None:
    example, _ = code_blocks(sections(PAGE, 2)["Keep an audit log"], "json")
    caller = Caller("alice", (), "oidc")
    record = RpcRecord("c", "OK", datetime.now(UTC), 1.0, "p", caller, Verb.GET)
    assert list(json.loads(example.text)) == list(json.loads(encode_record(record)))


def test_oidc_figures() -> None:
    text = re.sub(r"\s+", " ", PAGE)
    for figure in (
        ", ".join(f"`{name}`" for name in ALGORITHMS),
        f"{CLOCK_SKEW_SECONDS} seconds",
        f"{REFRESH_SECONDS / 60:.0f} minutes",
        f"{MAX_KEY_AGE_SECONDS / 3600:.0f} hours",
    ):
        assert figure in text
