"""Tokens that a file lists."""

from __future__ import annotations

import hashlib
import hmac
from pathlib import Path

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_apply.auth.authn import StaticTokenAuth, parse_tokens
from kagent_apply.auth.files import InvalidFileError, WatchedFile
from kagent_apply.auth.model import Caller, Credentials
from tests.apply.auth.files import Hand, Heard, put

SECRET = "0123456789abcdef0123456789abcdef"
OTHER = "fedcba9876543210fedcba9876543210"
HEAD = "apiVersion: apply.kagent.dev/v1alpha1\nkind: TokenList\nspec:\n  tokens:\n"


def _sha256(token: str) -> str:
    return hashlib.sha256(token.encode()).hexdigest()


def _file(*entries: str) -> str:
    return HEAD + "".join(f"  - {entry}\n" for entry in entries)


ALICE_ENTRY = f"{{subject: alice, groups: [sre, dev], sha256: {_sha256(SECRET)}}}"
CI_ENTRY = f"{{subject: ci, token: {OTHER}}}"


def _open_tokens(path: Path, hand: Hand, heard: Heard) -> StaticTokenAuth:
    return StaticTokenAuth(WatchedFile(str(path), parse_tokens, heard, hand, private=True))


@pytest.mark.parametrize(
    ("bearer", "caller"),
    [
        (SECRET, Caller("alice", ("sre", "dev"), "tokens")),
        (OTHER, Caller("ci", (), "tokens")),
        (SECRET.upper(), None),
        (_sha256(SECRET), None),
        ("", None),
        ("\udcff" * 40, None),
        (None, None),
    ],
)
def test_token_identifies_its_owner(tmp_path: Path, bearer: str | None, caller: Caller | None) -> None:
    method = _open_tokens(put(tmp_path / "tokens", _file(ALICE_ENTRY, CI_ENTRY)), Hand(), Heard())
    assert method.identify(Credentials(bearer)) == caller


@pytest.mark.parametrize("bearer", [SECRET, OTHER, "guess"])
def test_every_token_is_compared_in_constant_time(
    tmp_path: Path, bearer: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    compared = []

    def compare(a: bytes, b: bytes) -> bool:
        compared.append((len(a), len(b)))
        return a == b

    method = _open_tokens(put(tmp_path / "tokens", _file(ALICE_ENTRY, CI_ENTRY)), Hand(), Heard())
    monkeypatch.setattr(hmac, "compare_digest", compare)
    method.identify(Credentials(bearer))
    assert compared == [(32, 32), (32, 32)]


INVALID_FILES = {
    "empty": ("", 1),
    "syntax": ("tokens: [\n", 2),
    "list": ("- a\n", 1),
    "misspelled-spec": (_file(ALICE_ENTRY).replace("spec:", "spek:"), 3),
    "no-secret": (_file("{subject: a}"), 5),
    "two-secrets": (_file(f"{{subject: a, token: {SECRET}, sha256: {_sha256(SECRET)}}}"), 5),
    "no-subject": (_file(f"{{token: {SECRET}}}"), 5),
    "duplicate": (_file(ALICE_ENTRY, f"{{subject: mallory, token: {SECRET}}}"), 6),
    "short-token": (_file("{subject: a, token: short}"), 5),
    "bad-digest": (_file("{subject: a, sha256: ABCD}"), 5),
    "padded-subject": (_file(f"{{subject: ' a', token: {SECRET}}}"), 5),
    "numeric-subject": (_file(f"{{subject: 7, token: {SECRET}}}"), 5),
    "scalar-groups": (_file(f"{{subject: a, groups: sre, token: {SECRET}}}"), 5),
    "unknown-field": (_file(f"{{subject: a, tokn: {SECRET}, token: {OTHER}}}"), 5),
    "token-as-key": (_file(f"{{subject: a, {SECRET}: x}}"), 5),
    "wrong-kind": (_file(ALICE_ENTRY).replace("TokenList", "Tokens"), 2),
}


@pytest.mark.parametrize(("text", "line"), INVALID_FILES.values(), ids=INVALID_FILES)
def test_invalid_token_file(text: str, line: int, snapshot: SnapshotAssertion) -> None:
    with pytest.raises(InvalidFileError) as caught:
        parse_tokens("tokens.yaml", text.encode())
    assert caught.value.problems[-1].line == line
    message = str(caught.value)
    assert message == snapshot
    assert not any(secret in message for secret in (SECRET, OTHER, "short", "mallory", _sha256(SECRET)))


def test_missing_spec_causes_no_follow_up_errors() -> None:
    with pytest.raises(InvalidFileError) as caught:
        parse_tokens("tokens.yaml", _file(ALICE_ENTRY).replace("spec:", "spek:").encode())
    assert [problem.line for problem in caught.value.problems] == [1, 3]


def test_unknown_field_suggests_correction() -> None:
    with pytest.raises(InvalidFileError, match="`subject`"):
        parse_tokens("tokens.yaml", _file(f"{{subjct: a, token: {SECRET}}}").encode())


@pytest.mark.parametrize(
    ("mode", "good"),
    [
        (0o600, True),
        (0o400, True),
        (0o440, True),
        (0o640, True),
        (0o644, False),
        (0o660, False),
        (0o602, False),
    ],
)
def test_token_file_must_be_private(tmp_path: Path, mode: int, good: bool) -> None:
    path = put(tmp_path / "tokens", _file(ALICE_ENTRY), mode)
    if good:
        assert _open_tokens(path, Hand(), Heard()).identify(Credentials(SECRET))
    else:
        with pytest.raises(InvalidFileError, match="chmod 640"):
            _open_tokens(path, Hand(), Heard())


def test_removed_token_is_revoked_within_a_second(tmp_path: Path) -> None:
    hand, heard = Hand(), Heard()
    path = put(tmp_path / "tokens", _file(ALICE_ENTRY))
    method = _open_tokens(path, hand, heard)
    put(path, _file(CI_ENTRY))
    hand.now += 1
    assert method.identify(Credentials(SECRET)) is None
    assert method.identify(Credentials(OTHER))
    assert heard.lines == []


def test_token_list_repr_hides_secrets() -> None:
    text = repr(parse_tokens("tokens.yaml", _file(ALICE_ENTRY, CI_ENTRY).encode()))
    assert OTHER not in text
    assert "digest" not in text
