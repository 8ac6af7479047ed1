"""Match the `include` and `exclude` patterns of an Argo CD Application, such as `{apps,tools}/*.{yaml,yml}`.

Argo CD passes them to the Go package `gobwas/glob` without a separator, so `*` also matches a `/`:
https://github.com/argoproj/argo-cd/blob/v3.6.7/reposerver/repository/repository.go#L2204-L2210

We follow version 1 of that package, which Argo CD 3.6 has. Version 0.2.3, in Argo CD 3.4, fails to match some
patterns that have a wildcard inside a list and more text after it, such as `{apps/*,tools}.yaml`.

A pull request can supply the pattern. Expanding its lists, or backtracking over its stars, could take
exponential time. So we read it once, and keep the set of places in the name that it may have reached.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import Final

_TOKEN: Final = re.compile(
    r"\[(?P<negated>!?+)(?:(?P<low>.)-(?P<high>.)|(?!.-)(?P<members>(?:\\.|[^]\\])+))\]|\\?(?P<literal>.)",
    re.DOTALL,
)
"""Matches a range such as `[a-z]`, a set such as `[!abc]`, or one character, which may be escaped."""


@dataclass
class _Alternatives:
    """A list in braces: the places at which it starts, and those at which its earlier choices end."""

    starts: set[int]
    ends: set[int] = field(default_factory=set)


def matches_pattern(name: str, pattern: str) -> bool:
    """Return whether a pattern matches a whole path. As in Argo CD, a malformed class matches nothing."""
    places = {0}
    open_lists: list[_Alternatives] = []
    for token in _TOKEN.finditer(pattern):
        if token[0] == "[":
            return False
        if token[0] == "{":
            open_lists.append(_Alternatives(places))
        elif token[0] == "," and open_lists:
            open_lists[-1].ends |= places
            places = open_lists[-1].starts
        elif token[0] == "}" and open_lists:
            places = places | open_lists.pop().ends
        elif token[0] == "*":
            places = set(range(min(places), len(name) + 1)) if places else set()
        else:
            places = {place + 1 for place in places if place < len(name) and _accepts(token, name[place])}
    return not open_lists and len(name) in places


def _accepts(token: re.Match[str], character: str) -> bool:
    if token[0] == "?":
        return True
    if token["literal"]:
        return character == token["literal"]
    if token["members"]:
        is_member = character in re.sub(r"\\(.)", r"\1", token["members"])
    else:
        if token["low"] > token["high"]:
            return False
        is_member = token["low"] <= character <= token["high"]
    return is_member != bool(token["negated"])
