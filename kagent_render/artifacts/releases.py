"""Recognize version tags, such as `v1.2.3`, and find the newest release among the tags of a repository.

One repository often has several lines of tags, such as `1.2`, `1.2.3`, `1.2.3-alpine` and `triage/v2.0.0`. A
user who follows `1.2.3-alpine` wants `1.3.0-alpine` next, and none of the others. So we split each tag into
its version and its shape, which we call its *series*, and compare versions only within one series.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

import semantic_version

_VERSION_TAG: Final = re.compile(
    r"""
    (?P<prefix> (?: .*? [-_/@] )?? [vV]? )
    (?P<numbers> \d+ (?: \.\d+ ){0,2} )
    (?: - (?P<prerelease>
        (?: (?: alpha | beta | rc | pre | preview | dev | next | canary | nightly | snapshot ) \d* | m? \d+ )
        (?: [.-] \d+ | \. [a-z0-9]+ )* ) )?
    (?P<variant> - [\w.-]+ )?
    (?: \+ [\w.-]+ )?
    """,
    re.VERBOSE | re.IGNORECASE | re.ASCII,
)
"""Splits `triage/v1.2.3-rc.1-alpine+build5` into `triage/v`, `1.2.3`, `rc.1` and `-alpine`."""


@dataclass(frozen=True, slots=True)
class _Series:
    """What a tag must share with another to succeed it."""

    prefix: str
    number_count: int
    starts_with_year: bool
    variant: str


@dataclass(frozen=True, slots=True)
class ReleaseTag:
    """A tag that names a version."""

    tag: str
    series: _Series
    version: semantic_version.Version


def has_exact_version(text: str) -> bool:
    """Return whether a tag or a comment has a version with three numbers, as `triage/1.2.3-alpine` does.

    Such a tag should never move, while `main`, `v1` and `1.2` follow their updates.
    """
    return re.search(r"\d\.\d+\.\d", text) is not None


def parse_release(tag: str) -> ReleaseTag | None:
    """Return the version that a tag names, or None for a tag such as `latest`."""
    match = _VERSION_TAG.fullmatch(tag)
    if match is None:
        return None
    numbers = [int(number) for number in match["numbers"].split(".")]
    # A lone long number is a date, a build or a commit, and would outrank every real major version.
    if len(numbers) == 1 and numbers[0] > 999:
        return None
    major, minor, patch = (*numbers, 0, 0)[:3]
    # Splitting `rc10` into `rc` and `10` makes it newer than `rc9`.
    words = re.findall(r"[a-z]+|\d+", (match["prerelease"] or "").lower())
    prerelease = tuple(str(int(word)) if word.isdigit() else word for word in words)
    version = semantic_version.Version(major=major, minor=minor, patch=patch, prerelease=prerelease, build=())
    return ReleaseTag(
        tag,
        _Series(
            prefix=match["prefix"].rstrip("vV"),
            number_count=len(numbers),
            starts_with_year=major > 999,
            variant=match["variant"] or "",
        ),
        version,
    )


def find_newer_release(current: ReleaseTag, tags: Iterable[str]) -> str | None:
    """Return the tag of the newest release after `current`, or None if there is none.

    A prerelease such as `2.0.0-rc.1` counts only if `current` is a prerelease too.
    """
    newest = current
    for release in filter(None, map(parse_release, sorted(tags))):
        is_stable_enough = current.version.prerelease or not release.version.prerelease
        if release.series == current.series and is_stable_enough and release.version > newest.version:
            newest = release
    return None if newest is current else newest.tag
