"""Helpers for wording messages."""

from __future__ import annotations

import pytest

from kagent_render.diagnostics.wording import format_size, plural, suggest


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
