"""Recognize version tags, such as `v1.2.3`, and find the newest release among the tags of a repository."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

import semantic_version

from kagent_render.common.values import value_class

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


@value_class
class ReleaseTag:
    """A tag that names a version.

    Attributes:
        series: What a tag must share with another to succeed it: the text before the numbers, as in
            `triage/v`; how many numbers there are; whether the first is a year; and an image's variant, such
            as `-alpine`.
    """

    tag: str
    series: tuple[str, int, bool, str]
    version: semantic_version.Version

    @property
    def is_exact(self) -> bool:
        """Whether the tag should never move. Tags such as `v1` and `1.2` follow their patches."""
        return self.series[1] == 3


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
        tag, (match["prefix"].rstrip("vV"), len(numbers), major > 999, match["variant"] or ""), version
    )


def find_newer_release(current: ReleaseTag, tags: Iterable[str]) -> str | None:
    """Return the tag of the newest release after `current`, or None. Only a prerelease leads to another."""
    newest = current
    for tag in sorted(tags):
        release = parse_release(tag)
        if release is None or release.series != current.series:
            continue
        if release.version > newest.version and (
            current.version.prerelease or not release.version.prerelease
        ):
            newest = release
    return None if newest is current else newest.tag
