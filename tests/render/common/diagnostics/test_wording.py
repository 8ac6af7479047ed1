"""Helpers for wording messages."""

from __future__ import annotations

import pytest

from kagent_render.common.diagnostics.wording import (
    find_first_differing_line,
    format_size,
    plural,
    suggest,
    suggest_sorted_name,
)

MANY = tuple(f"agent-{i:06}" for i in range(100_000))


@pytest.mark.parametrize(
    ("size", "text"),
    [
        (0, "0 bytes"),
        (1023, "1,023 bytes"),
        (1024, "1.0 KiB"),
        (3 << 19, "1.5 MiB"),
        (5 << 30, "5.0 GiB"),
        (2 << 40, "2,048.0 GiB"),
    ],
)
def test_formats_size_with_binary_unit(size: int, text: str) -> None:
    assert format_size(size) == text


def test_plural() -> None:
    assert [plural(count, "file") for count in range(3)] == ["0 files", "1 file", "2 files"]
    assert [plural(count, "entry", "entries") for count in (1, 2)] == ["1 entry", "2 entries"]


def test_suggestion_can_ignore_case() -> None:
    assert suggest("HARNES", ["Harness"]) is None
    assert suggest("HARNES", ["Harness"], ignore_case=True) == "Harness"


@pytest.mark.parametrize(
    ("expected", "actual", "line"),
    [
        pytest.param(b"a\nb\n", b"c\nb\n", 1, id="the first line"),
        pytest.param(b"a\nb\n", b"a\nc\n", 2, id="the last line"),
        pytest.param(b"a\nb\n", b"a\n", 2, id="a line less"),
        pytest.param(b"a\n", b"a\nb\n", 2, id="a line more"),
        pytest.param(b"a\n", b"a", 1, id="no line end"),
        pytest.param(b"a\nb\n", b"a\r\nb\r\n", 1, id="other line ends"),
        pytest.param(b"a\n", b"", 1, id="an empty file"),
    ],
)
def test_finds_first_differing_line(expected: bytes, actual: bytes, line: int) -> None:
    assert find_first_differing_line(expected, actual) == line


@pytest.mark.parametrize(
    ("name", "names", "expected"),
    [
        pytest.param("pyhton", ("claude", "python"), "python", id="letters swapped"),
        pytest.param("ython", ("claude", "python"), "python", id="first letter lost"),
        pytest.param("xyz", ("claude", "python"), None, id="nothing alike"),
        pytest.param("x", (), None, id="no names"),
        pytest.param("agent-050000x", MANY, "agent-050000", id="among many"),
        pytest.param("a" * 301, ("a" * 253,), None, id="name too long"),
        pytest.param("a" * 253, ("a" * 1_000_000,), None, id="candidate too long"),
    ],
)
def test_suggests_name_from_sorted_list(name: str, names: tuple[str, ...], expected: str | None) -> None:
    assert suggest_sorted_name(name, names) == expected
