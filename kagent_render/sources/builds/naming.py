"""Tell whether a build could have given a certain name to an object that it no longer includes.

No lock says which file its agent came from. So before `prod-support` leaves the output, we ask whether it is
the `support` in a file that was switched off. It is, if a build states the prefix `prod-`. It is not merely
because one name contains the other: `support-eu` is another agent.

The build that renamed the object may be commented out, and so cannot be run. We therefore search text.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import lru_cache
from typing import Final

_RENAMING: Final = re.compile(r"/metadata/name\b|allowNameChange|fieldPaths")
"""Finds a patch or a replacement that may rename an object, as `path: /metadata/name` does."""
_GIVEN_NAME: Final = re.compile(r"""(?:(?:value|name)[\\"']*:[\s\\"']*|=)((?:[a-z0-9.-]|\$\{[^}\s]*\})+)""")
"""Finds what may be the new name, in `value: teller`, `"name": "teller"` or a generator's `NAME=teller`."""
_AFFIX: Final = re.compile(r"""(?i:\b(?:name)?(prefix|suffix))["']?: *["']?((?:[a-z0-9.-]|\$\{[^}\s]*\})+)""")
"""Finds `# namePrefix: prod-` in a deployer that is commented out, or `suffix: -eu` in a transformer."""
_VARIABLE: Final = re.compile(r"\$\{.*\}")


@dataclass(frozen=True, slots=True)
class Naming:
    """What some builds state about names. Any of these may have a Flux variable, such as `${STAGE}-`.

    `given` has the names that a patch may put in the place of an object's own.
    """

    given: frozenset[str] = frozenset()
    prefixes: frozenset[str] = frozenset()
    suffixes: frozenset[str] = frozenset()

    def may_produce(self, built: str, written: Iterable[str]) -> bool:
        """Return whether an object that has one of the `written` names may be deployed as `built`."""
        names = self.given.union(written)
        stems = _list_stems(built, self.prefixes, self.suffixes)
        return any(_is_among(stem, names) for stem in stems)


def merge_namings(namings: Collection[Naming]) -> Naming:
    """Return all that some namings state."""
    return Naming(
        given=frozenset(name for naming in namings for name in naming.given),
        prefixes=frozenset(prefix for naming in namings for prefix in naming.prefixes),
        suffixes=frozenset(suffix for naming in namings for suffix in naming.suffixes),
    )


def read_naming(text: bytes) -> Naming:
    """Return what the text of some kustomizations, deployers and patches states, even in comments."""
    decoded = text.decode(errors="replace")
    affixes = _AFFIX.findall(decoded)
    given = _GIVEN_NAME.findall(decoded) if _RENAMING.search(decoded) else []
    # With a `delimiter`, a replacement edits a part of the name, and may take that part from any object.
    if all(word in decoded for word in ("fieldPaths", "metadata.name", "delimiter")):
        given.append("${REPLACED}")
    return Naming(
        given=frozenset(given),
        prefixes=frozenset(affix for field, affix in affixes if field.lower() == "prefix"),
        suffixes=frozenset(affix for field, affix in affixes if field.lower() == "suffix"),
    )


@lru_cache(maxsize=1024)  # Each left-out file asks about the same names.
def _list_stems(name: str, prefixes: frozenset[str], suffixes: frozenset[str]) -> frozenset[str]:
    """Return a name, and what remains of it without any of the prefixes and suffixes, in any order."""
    starts = [0]
    for start in range(1, len(name)):
        if any(_is_among(name[earlier:start], prefixes) for earlier in starts):
            starts.append(start)
    ends = [len(name)]
    for end in reversed(range(1, len(name))):
        if any(_is_among(name[end:later], suffixes) for later in ends):
            ends.append(end)
    return frozenset(name[start:end] for start in starts for end in ends if start < end)


def _is_among(text: str, stated: frozenset[str]) -> bool:
    """Return whether a text is one of some stated ones, in which a variable stands for anything."""
    return text in stated or any(fnmatchcase(text, pattern) for pattern in _list_patterns(stated))


@lru_cache(maxsize=64)
def _list_patterns(stated: frozenset[str]) -> tuple[str, ...]:
    return tuple(_VARIABLE.sub("*", text) for text in stated if "${" in text)
