"""The existing name that a mistyped one was most likely meant to be.

Numbers of bytes for people.

Where two texts begin to differ.
"""

from __future__ import annotations

import difflib
from bisect import bisect_left
from collections.abc import Sequence
from difflib import get_close_matches
from itertools import zip_longest
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Collection


_MAX_NAME_LENGTH = 253
"""Characters of a Kubernetes name; comparing longer text costs its square."""

_NEIGHBOURS = 20
"""Names looked at on either side, so that a hint costs the same however many objects there are."""

_SIZE_UNITS: Final = ("bytes", "KiB", "MiB", "GiB")
_MAX_FIELD_LENGTH: Final = 64


def suggest_sorted_name(name: str, names: Sequence[str]) -> str | None:
    """The one of the sorted `names` around `name` that resembles it most; None when none does."""
    if len(name) > _MAX_NAME_LENGTH:
        return None
    at = bisect_left(names, name)
    around = names[max(0, at - _NEIGHBOURS) : at + _NEIGHBOURS]
    close = get_close_matches(name, [other for other in around if len(other) <= _MAX_NAME_LENGTH], n=1)
    return close[0] if close else None


def format_size(size: int) -> str:
    """A number of bytes in the largest unit that it fills, such as `12.3 MiB`."""
    power = min(max(size.bit_length() - 1, 0) // 10, len(_SIZE_UNITS) - 1)
    return f"{size / (1 << 10 * power):,.{min(power, 1)}f} {_SIZE_UNITS[power]}"


def find_first_differing_line(expected: bytes, actual: bytes) -> int:
    """The number of the first line that is not the same, from 1; the texts are not equal."""
    lines = zip_longest(expected.splitlines(keepends=True), actual.splitlines(keepends=True))
    return next(number for number, (left, right) in enumerate(lines, 1) if left != right)


def suggest_field(key: str, known: Collection[str]) -> str | None:
    """Which of the `known` fields the unknown field `key` probably means: the nearest, or the only one."""
    if len(known) == 1:
        return next(iter(known))
    names = {name.lower(): name for name in known}
    near = difflib.get_close_matches(key.lower(), names, n=1) if len(key) <= _MAX_FIELD_LENGTH else []
    return names[near[0]] if near else None


def unknown_field_hint(key: str, known: Collection[str]) -> str:
    """What to do about the unknown field `key`."""
    if key in ("true", "false"):
        return "quote the key: YAML 1.1 reads a bare `y`, `n`, `yes`, `no`, `on` or `off` as a boolean"
    name = suggest_field(key, known)
    return f"write `{name}`" if name else "remove the field"


def format_choices(names: Sequence[str]) -> str:
    """The `names` as a message lists them."""
    quoted = [f"`{name}`" for name in names]
    return " or ".join(filter(None, (", ".join(quoted[:-1]), quoted[-1])))
