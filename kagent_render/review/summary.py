"""Say in one line what the diff of a configuration file changes, such as `image.tag 1.2 → 1.3`.

This reads the diff after redaction, so it shows nothing that the diff would not.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

_MAX_ITEMS: Final = 4
_MAX_VALUE_CHARS: Final = 100
_SETTING: Final = re.compile(r"""([\w./"-]+)(?::(?: +|$)| += +)(.*)""")
"""Matches a key and its value in YAML, JSON or Terraform."""


class DiffSummary(NamedTuple):
    """One line about a diff. If it `is_complete`, the diff has nothing to add."""

    text: str
    is_complete: bool


def summarize_diff(lines: Sequence[str]) -> DiffSummary:
    """Name the first few settings that the lines of a unified diff change, add or remove."""
    values: dict[str, dict[str, list[str]]] = {}
    edits = [*_list_edits(lines, "+"), *_list_edits(lines, "-")]  # What is new matters most.
    for sign, name, value in edits:
        values.setdefault(name, {"-": [], "+": []})[sign].append(value)
    # A line without a value can matter too, as `allow:` in place of `deny:` does.
    is_complete = len(values) <= _MAX_ITEMS and len(edits) == sum(line[:1] in "+-" for line in lines)
    items = []
    for name, by_sign in values.items():
        old, new = _shorten(" ".join(by_sign["-"])), _shorten(" ".join(by_sign["+"]))
        is_complete &= bool(name) and old != new and "…" not in old + new
        if old == new:  # It has moved, or the difference is hidden.
            words = ["changes", name or "a line"]
        elif old and new:
            words = [name, old, "→", new]
        else:
            words = ["adds" if new else "removes", name, new or old]
        items.append(" ".join(filter(None, words)))
    if items[_MAX_ITEMS:]:
        items[_MAX_ITEMS:] = [f"and {len(items) - _MAX_ITEMS} more"]
    return DiffSummary("; ".join(filter(None, items)), is_complete)


def _list_edits(lines: Iterable[str], side: str) -> Iterator[tuple[str, str, str]]:
    """Yield the sign, name and value of each line with the sign `side`. A name includes its parents."""
    parents: list[tuple[int, str]] = []
    for line in lines:
        sign, text = line[:1], line[1:].strip()
        if sign == "@":
            parents.clear()
        if sign not in (side, " ") or text.startswith(("#", "//")) or not text.strip("{}[](),-"):
            continue
        entry = text.removeprefix("- ")
        column = line.index(entry, 1)
        # An item of a list starts before its first key, so that it ends the previous item.
        start = column if entry == text else column - 1
        parents = [parent for parent in parents if parent[0] < start]
        names = [name for _, name in parents if name != "spec"]
        setting = _SETTING.fullmatch(entry)
        key, value = setting.groups() if setting else ("", entry)
        if key == "name" and entry != text:
            parents.append((start, value))
            key = ""
        elif value in ("", "{", "[", "|", "|-"):
            parents.append((column, key))
            continue
        if key not in ("", "value"):
            names.append(key)
        if sign == side:
            yield sign, ".".join(names[-3:]), value


def _shorten(value: str) -> str:
    return value if len(value) <= _MAX_VALUE_CHARS else f"{value[:_MAX_VALUE_CHARS]}…"
