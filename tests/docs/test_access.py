"""The page about access says what the code says."""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime

from kagent_apply.auth.audit import AuditRecord, encode_record
from kagent_apply.auth.authn import MIN_TOKEN_CHARS, parse_tokens
from kagent_apply.auth.jwks import MAX_RSA_BITS, MIN_RSA_BITS, KeyCacheOptions
from kagent_apply.auth.limits import MAX_TRACKED_CALLERS
from kagent_apply.auth.model import MAX_NAME_CHARS, Caller, Verb
from kagent_apply.auth.oidc import ALGORITHMS, Issuer
from kagent_apply.auth.policy import parse_policy
from tests.docs.markdown import code_blocks, read_page, sections

PAGE = read_page("docs/access.md")


def test_the_token_list_of_the_page_can_be_read() -> None:
    (example,) = code_blocks(sections(PAGE, 3)["Tokens"], "yaml")
    read = parse_tokens("tokens.yaml", example.text.encode())
    assert [(token.caller.subject, token.caller.groups) for token in read] == [
        ("ci", ("deployers",)),
        ("alice", ()),
    ]
    assert f"at-least-{MIN_TOKEN_CHARS}-characters" in example.text


def test_the_policy_of_the_page_can_be_read() -> None:
    (example,) = code_blocks(sections(PAGE, 2)["What a caller may do"], "yaml")
    policy = parse_policy("policy.yaml", example.text.encode())
    assert policy.allows(Caller("ci"), Verb.DELETE, "payments")
    assert not policy.allows(Caller("ci"), Verb.SHARE, "payments")
    assert policy.allows(Caller("alice", ("sre",)), Verb.ALL_CREATORS, "anywhere")


def test_every_verb_has_a_row() -> None:
    rows = re.findall(r"^\| `([a-z-]+)` \|", sections(PAGE, 2)["What a caller may do"], re.MULTILINE)
    assert rows == list(Verb)


def test_the_audit_line_of_the_page_has_the_keys_of_a_real_one() -> None:
    (example,) = code_blocks(sections(PAGE, 2)["Audit log"], "json")
    caller = Caller("alice", (), "oidc")
    record = AuditRecord(datetime.now(UTC), caller, "c", Verb.GET, "n", "t", "OK", 1.0, "p")
    assert list(json.loads(example.text)) == list(json.loads(encode_record(record)))


def test_the_figures_of_the_page_are_those_of_the_code() -> None:
    bounds, text = KeyCacheOptions(), re.sub(r"\s+", " ", PAGE)
    issuer = Issuer("https://issuer.example", ("a",))
    for told in (
        f"at most {MAX_NAME_CHARS} printable characters",
        ", ".join(f"`{name}`" for name in ALGORITHMS),
        f"Clocks may differ by {issuer.clock_skew:.0f} seconds",
        f"RSA keys have {MIN_RSA_BITS:,} to {MAX_RSA_BITS:,} bits",
        f"{bounds.refresh_after / 60:.0f} minutes after they were last",
        f"at most every {bounds.cooldown:.0f} seconds",
        f"at most {bounds.wait_timeout:.0f} seconds",
        f"working for {bounds.max_age / 3600:.0f} hours",
        f"{MAX_TRACKED_CALLERS:,} callers are counted apart",
    ):
        assert told in text
