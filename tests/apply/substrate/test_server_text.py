"""Test sanitization of untrusted text from Substrate."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as some

from kagent_apply.model.errors import DriverRejectedError, DriverUnavailableError
from kagent_apply.substrate.calls import (
    AMBIGUOUS_CODES,
    MAX_TEXT_LENGTH,
    is_safe_name,
    sanitize_text,
    to_driver_error,
)
from kagent_apply.substrate.transport import StatusError


@given(some.text(max_size=400))
def test_output_is_one_short_printable_line(text: str) -> None:
    line = sanitize_text(text)
    assert len(line) <= MAX_TEXT_LENGTH
    assert line.isprintable()
    assert "`" not in line
    assert not line.endswith((".", " "))


@given(some.text(min_size=4, max_size=50), some.text(max_size=50), some.text(max_size=50))
def test_secrets_are_redacted(hidden: str, before: str, after: str) -> None:
    assert hidden not in sanitize_text(f"{before} {hidden} {after}", [hidden]).replace("…", "")


@pytest.mark.parametrize(
    ("text", "line"),
    [
        ("Atespace team not found.", "Atespace team not found"),
        ("a\nb\r\n\tc", "a b c"),
        ("\x1b[31mred\x07", "[31mred"),
        ("see `rm -rf`", "see 'rm -rf'"),
        ("right\u202eleft", "right left"),
        ("x" * 500, "x" * 199 + "…"),
        ("key sk-" + "a1B2" * 8 + " is wrong", ""),
        ("https://user:hunter2@example.com", ""),
    ],
)
def test_sanitizes_text(text: str, line: str) -> None:
    assert sanitize_text(text) == line


@pytest.mark.parametrize("quoted", ['line 1\\nsaid \\"yes\\"', 'line 1\nsaid "yes"'])
def test_redacts_raw_and_escaped_secret(quoted: str) -> None:
    assert sanitize_text(f'Invalid value: "{quoted}": no', ['line 1\nsaid "yes"']) == 'Invalid value: "…": no'


@pytest.mark.parametrize("text", ["", "a b", "<b>", "-a", "a-", "ü", "a" * 254, "a\n"])
def test_rejects_unsafe_name(text: str) -> None:
    assert not is_safe_name(text)


@pytest.mark.parametrize("text", ["a", "0d5f8cd2-6a1b-4a52-9c39-e7a0a1d0c1aa", "incident.v1_x", "a" * 253])
def test_accepts_safe_name(text: str) -> None:
    assert is_safe_name(text)


def test_error_includes_method_status_and_hint() -> None:
    error = to_driver_error(
        "CreateActor", "the Actor `team/ai-1`", StatusError("FAILED_PRECONDITION", "no template.")
    )
    assert isinstance(error, DriverRejectedError)
    assert (
        error.message
        == "`CreateActor` for the Actor `team/ai-1` failed with `FAILED_PRECONDITION`: no template"
    )
    assert str(error) == error.message
    assert error.hint


@pytest.mark.parametrize("code", ["", "`OK`", "A B", "\x1b"])
def test_malformed_status_becomes_unknown(code: str) -> None:
    error = to_driver_error("GetActor", "it", StatusError(code))
    assert isinstance(error, DriverUnavailableError)
    assert error.message == "`GetActor` for it failed with `UNKNOWN`"


def test_hints_have_no_trailing_period() -> None:
    for code in {*AMBIGUOUS_CODES, "INVALID_ARGUMENT", "UNIMPLEMENTED", "DATA_LOSS"}:
        assert not to_driver_error("GetActor", "it", StatusError(code)).hint.endswith(".")
