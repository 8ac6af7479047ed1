"""Helpers for writing messages: plurals, lists, sizes and "did you mean" suggestions."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Collection, Iterable, Sequence
from difflib import get_close_matches
from itertools import zip_longest
from typing import Final

_MAX_NAME_LENGTH: Final = 300
"""The longest name to make "did you mean" suggestions for. Comparing names takes quadratic time."""

_NEIGHBOURS: Final = 20
_SIZE_UNITS: Final = ("bytes", "KiB", "MiB", "GiB")


def plural(count: int, noun: str, plural_form: str | None = None) -> str:
    """Format a count with its noun, such as `1 file` or `2 files`.

    Pass `plural_form` if the plural is not formed by adding "s".
    """
    return f"{count} {noun if count == 1 else plural_form or noun + 's'}"


def join_words(words: Sequence[str], conjunction: str) -> str:
    """Join one or more words into a list such as "a, b and c"."""
    *leading, last = words
    return f"{', '.join(leading)} {conjunction} {last}" if leading else last


def format_list(names: Iterable[str], limit: int) -> str:
    """Join up to `limit` names, and count the rest."""
    distinct = list(dict.fromkeys(names))
    # Show a single extra name instead of writing "and 1 more".
    if len(distinct) <= limit + 1:
        return ", ".join(distinct)
    return f"{', '.join(distinct[:limit])} and {len(distinct) - limit} more"


def format_choices(names: Sequence[str]) -> str:
    """Format one or more alternatives as "`a`, `b` or `c`"."""
    return join_words([f"`{name}`" for name in names], "or")


def format_size(size: int) -> str:
    """Format a byte count with a binary unit, such as `12.3 MiB`."""
    # Each unit is ten bits larger than the one before. Only a count of bytes is shown without a decimal.
    power = min(max(size.bit_length() - 1, 0) // 10, len(_SIZE_UNITS) - 1)
    return f"{size / (1 << 10 * power):,.{min(power, 1)}f} {_SIZE_UNITS[power]}"


def find_similar(name: str, candidates: Iterable[str], *, limit: int = 3, cutoff: float = 0.6) -> list[str]:
    """Return up to `limit` candidates that resemble `name`, best match first.

    `cutoff` is the minimum similarity, from 0 to 1.
    """
    if len(name) > _MAX_NAME_LENGTH:
        return []
    comparable = [candidate for candidate in candidates if len(candidate) <= _MAX_NAME_LENGTH]
    return get_close_matches(name, comparable, n=limit, cutoff=cutoff)


def suggest(
    name: str, candidates: Iterable[str], *, cutoff: float = 0.6, ignore_case: bool = False
) -> str | None:
    """Return the candidate that `name` is most likely a typo of, or None if none is similar."""
    by_key = {candidate.lower() if ignore_case else candidate: candidate for candidate in candidates}
    matches = find_similar(name.lower() if ignore_case else name, by_key, limit=1, cutoff=cutoff)
    return by_key[matches[0]] if matches else None


def suggest_sorted_name(name: str, names: Sequence[str]) -> str | None:
    """Return the entry of `names`, a long sorted list, that `name` is probably a typo of, or None.

    Only the alphabetical neighbours of `name` are compared, to keep the cost low.
    """
    index = bisect_left(names, name)
    return suggest(name, names[max(0, index - _NEIGHBOURS) : index + _NEIGHBOURS])


def suggest_field(key: str, known: Collection[str]) -> str | None:
    """Return the field in `known` that the user probably meant by `key`, or None if none is similar.

    If `known` has just one field, it is returned even if it is not similar.
    """
    return next(iter(known)) if len(known) == 1 else suggest(key, known, ignore_case=True)


def unknown_field_hint(key: str, known: Collection[str]) -> str:
    """Return a hint for fixing an unknown field. It never advises removal, which would lose the value."""
    if key in ("true", "false"):
        return "quote the key: YAML 1.1 reads a bare `y`, `n`, `yes`, `no`, `on` or `off` as a boolean"
    if name := suggest(key, known, ignore_case=True):
        return f"did you mean `{name}`?"
    if len(known) == 1:
        return f"only `{next(iter(known))}` is supported here"
    if not known:
        return "no field is supported here"
    return f"the valid fields here are {join_words([f'`{name}`' for name in known], 'and')}"


def find_first_differing_line(expected: bytes, actual: bytes) -> int:
    """Return the 1-based number of the first line that differs, or 1 if the inputs are equal.

    The inputs can be equal if a concurrent `render` updated the file after it was found to be out of date.
    """
    lines = zip_longest(expected.splitlines(keepends=True), actual.splitlines(keepends=True))
    return next((number for number, (left, right) in enumerate(lines, 1) if left != right), 1)
