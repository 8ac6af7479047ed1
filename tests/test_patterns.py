"""Regular expressions give the same results on every version of Python that we support.

Before 3.11.5, a possessively repeated group, as in `(?:A|B)*+`, can keep the characters of an attempt that
failed (CPython issues 100061 and 106052). Debian 12 has 3.11.2. An atomic group gives those characters back,
so we always write `(?>A|B)*+`, which means the same and needs no more memory.
"""

from __future__ import annotations

import importlib
import re
from collections.abc import Iterator
from re import _parser as parser  # type: ignore[attr-defined]
from typing import Any

from tests.support import REPOSITORY

_POSSESSIVE_GROUP = re.compile(r"(?<!\\)\) *(?:[*+?]|\{[\d,{}]*\})\+")
"""Matches the end of such a group in a module's source, as in `)*+` or `){0,9}+`."""


def _walk(value: Any) -> Iterator[Any]:
    """Yield a value and everything in it, whether it is a module's constant or a parsed pattern."""
    yield value
    if isinstance(value, dict):
        yield from _walk(list(value.values()))
    elif isinstance(value, list | tuple | parser.SubPattern):
        for item in value:
            yield from _walk(item)


def _list_repeated_groups(pattern: re.Pattern[Any]) -> Iterator[list[Any]]:
    """Yield the operators of everything but a single character that a pattern repeats possessively."""
    for node in _walk(parser.parse(pattern.pattern, pattern.flags)):
        if isinstance(node, tuple) and node[0] is parser.POSSESSIVE_REPEAT:
            _minimum, _maximum, body = node[1]
            operators = [operator for operator, _ in body]
            if operators not in ([parser.LITERAL], [parser.NOT_LITERAL], [parser.IN], [parser.ANY]):
                yield operators


def test_every_possessively_repeated_group_is_atomic() -> None:
    paths = [
        path for path in REPOSITORY.glob("kagent_*/**/*.py") if _POSSESSIVE_GROUP.search(path.read_text())
    ]
    assert paths
    for path in paths:
        module = importlib.import_module(".".join(path.relative_to(REPOSITORY).with_suffix("").parts))
        constants = [value for name, value in vars(module).items() if name.isupper()]
        groups: list[list[Any]] = []
        for value in _walk(constants):
            if isinstance(value, re.Pattern):
                groups += _list_repeated_groups(value)
        assert groups, f"make the pattern in {path} a constant, so that this test can read it"
        assert all(group == [parser.ATOMIC_GROUP] for group in groups), f"use `(?>…)` in {path}"
