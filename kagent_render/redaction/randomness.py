"""Tell text that a program generated, as it does a key, from text that a person wrote.

There are two measures. `find_random_words` searches any text, so it must not mistake a long identifier such
as `getPodLogsByNameV2` for a key, and it measures how much of a word can be read as English. `is_opaque`
judges a whole value that is already suspect, and only asks whether its characters vary enough.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Iterator
from itertools import pairwise
from typing import Final

from kagent_render.redaction.spans import Span

_MIN_RANDOM_LENGTH: Final = 16
_MIN_MIXED_LENGTH: Final = 10
_MIN_ENTROPY_BITS: Final = 3.0
_MIN_DISTINCT_CHARACTERS: Final = 6
_MIN_READABLE_SHARE: Final = 0.6
_MIN_LENGTH_WITH_ACRONYM: Final = 20
_MIN_MEAN_WORD_LENGTH: Final = 4
_MIN_SHARE_OF_COMMON_PAIRS: Final = 0.7

_CANDIDATE: Final = re.compile(
    # Only base64 that stands alone may have slashes. Elsewhere they separate the parts of a path.
    r"(?<![\w./+-])(?=[A-Za-z\d+/]{16,}+(?![\w.-]))(?P<base64>[A-Za-z\d+/]++=*)|[\w+-]{16,}+=*"
)
_DIGEST: Final = re.compile(r"[\da-f]{40}|[\da-f]{64}|[\da-f]{128}")
"""Matches a SHA-1, SHA-256 or SHA-512 digest, such as the hash of a commit."""
_COMMON_PAIR: Final = re.compile(
    r"a[bcdfgiklmnprstuvy]|b[aeilorsu]|c[acehikloprstuy]|d[adeilmorsuy]|e[abcdefgilmnopqrstuvwx]"
    r"|f[aefilorstuy]|g[aeghilmnorsu]|h[aeiortu]|i[abcdefglmnoprstvxz]|j[e]|k[eisu]|l[adeilostuy]"
    r"|m[abeilmopsu]|n[acdefgiklnorstuvy]|o[abcdfgijklmnoprstuvwy]|p[aehiloprstu]|q[u]"
    r"|r[abcdefgiklmnoprstuvwy]|s[acehiklopstuy]|t[acdehiloprstuwy]|u[abcdegilmnprst]|v[aeio]|w[aehinors]"
    r"|x[ceipt]|y[imps]|z[ae]"
)
"""Matches the 280 pairs of letters, out of 676, that make up nearly all of technical English."""
_HEXADECIMAL: Final = re.compile(r"(?i)(?!\d{16})[\da-f]{16}|[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}")
"""Matches a UUID, or 16 hexadecimal digits that are not just a decimal number."""
_REFERENCE_PREFIX: Final = re.compile(r"[./~$<{%]|\$|[a-z][a-z0-9+.-]*://|arn:|ssh-|\*", re.IGNORECASE)
"""Matches the start of a path, placeholder or public value, such as `/run/key`, `${KEY}` or `arn:aws`."""
_WORD: Final = re.compile(r"[A-Za-z]+|[0-9]{1,8}|[A-Za-z0-9]{1,3}")
"""Matches each part of a name that a person chose, such as `billing-v2-20240101`."""
_SEPARATORS: Final = re.compile(r"[-_.:/@,]+")


def find_random_words(text: str) -> Iterator[Span]:
    """Yield the long words that look generated, other than digests and the parts of a host name."""
    in_hosts: set[int] = set()
    for host in re.finditer(r"://[\w.-]++(?![^\s/]{0,300}@)", text):
        in_hosts.update(range(*host.span()))
    for match in _CANDIDATE.finditer(text):
        if match.start() in in_hosts:
            continue
        parts = re.split(r"[-_+=/]+", match[0].rstrip("="))
        whole = "".join(parts)
        # A separator may be one of the key's own characters. A name has many more of them.
        is_one_key = len(whole) >= 5 * len(parts) and whole not in (whole.lower(), whole.upper())
        # Hexadecimal digits in one case are a digest or a UUID, beside the words of a name.
        letters = "".join(part for part in parts if not re.fullmatch(r"[\da-f]{4,}", part))
        if is_one_key and _is_unreadable(whole if len(parts) == 1 else letters):
            yield match.span()
            continue
        for part in re.finditer(r"[A-Za-z\d]{16,}=*", match[0]):
            if _is_unreadable(part[0].rstrip("=")):
                yield match.start() + part.start(), match.start() + part.end()


def is_compound_name(text: str) -> bool:
    """Return whether a text joins words in the way of `QueryKnowledgeBase`, even if those words are rare.

    A generated key can consist of letters too, but it changes case far more often and has fewer vowels.
    """
    if len(text) >= _MIN_LENGTH_WITH_ACRONYM:  # Such as `ListHostedZonesByVPC`.
        text = re.sub(r"[A-Z]{2,4}(?![a-z])", "", text, count=1)
    words = re.findall(r"(?:^|[A-Z])[a-z]+", text)
    if "".join(words) != text or not 2 <= len(words) <= len(text) / _MIN_MEAN_WORD_LENGTH:
        return False
    pairs = [first + second for word in words for first, second in pairwise(word.lower())]
    is_english = len(list(filter(_COMMON_PAIR.match, pairs))) >= _MIN_SHARE_OF_COMMON_PAIRS * len(pairs)
    return is_english and len(re.findall("(?i)[aeiouy]", text)) * 4 >= len(text)


def looks_generated(word: str) -> bool:
    """Return whether a word is random enough to be a token. AWS's ARNs and sample keys do not count."""
    if word.startswith("arn:") or "EXAMPLE" in word:
        return False
    if _HEXADECIMAL.search(word) or any(find_random_words(word)):
        return True
    # A short token, or one with punctuation, counts only if it mixes both cases with digits.
    is_mixed = all(re.search(kind, word) for kind in ("[a-z]", "[A-Z]", r"\d"))
    return is_mixed and _is_unreadable(re.sub(r"[\W_]", "", word), _MIN_MIXED_LENGTH)


def _is_unreadable(text: str, min_length: int = _MIN_RANDOM_LENGTH) -> bool:
    """Return whether a program generated some letters and digits. What a person writes is mostly words."""
    if len(text) < min_length or _DIGEST.fullmatch(text) or len(set(text)) < _MIN_DISTINCT_CHARACTERS:
        return False
    readable = 0
    for word in re.findall(r"[A-Z]?[a-z]{2,}|[A-Z]{3,}(?![a-z])|\d{8,}", text):
        pairs = ["".join(pair) for pair in pairwise(word.lower())]
        rare = [pair for pair in pairs if not _COMMON_PAIR.match(pair)]
        # A long number is readable, and so is a word in which under a quarter of the pairs are rare.
        if word.isdigit() or (len(word) > 2 and len(rare) * 4 < len(pairs)):
            readable += len(word)
    is_hexadecimal = re.fullmatch(r"[\da-fA-F]+", text) and not text.isdigit()
    return bool(is_hexadecimal) or readable < _MIN_READABLE_SHARE * len(text)


def is_opaque(value: str) -> bool:
    """Return whether a value has high entropy and is not a path, URL, placeholder or list of words."""
    if (
        len(value) < _MIN_RANDOM_LENGTH
        or any(character.isspace() for character in value)
        or _REFERENCE_PREFIX.match(value)
    ):
        return False
    if all(_WORD.fullmatch(part) for part in _SEPARATORS.split(value) if part):
        return False
    return has_high_entropy(value)


def has_high_entropy(value: str) -> bool:
    """Return whether a value's Shannon entropy, in bits per character, is high enough for a key."""
    shares = [count / len(value) for count in Counter(value).values()]
    return -sum(share * math.log2(share) for share in shares) >= _MIN_ENTROPY_BITS
