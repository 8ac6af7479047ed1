"""Syntax checks for Kubernetes names and labels, credentials in URLs, and Go durations.

The public patterns are used in schemas, so they must be valid in both RE2 and ECMAScript.
"""

from __future__ import annotations

import re
from typing import Final

_LABEL: Final = r"[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?"
_DNS_SUBDOMAIN: Final = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
_PART: Final = r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?"

MAX_LABEL_KEY_LENGTH: Final = 253 + 1 + 63
"""A label key consists of a DNS subdomain, a slash and a name."""

_SCHEME: Final = re.compile(r"[A-Za-z][A-Za-z0-9+.-]*:(?=[/\\])")
_AUTHORITY_END: Final = re.compile(r"[/\\?#]")
_PORT: Final = re.compile(r"(\[[^]]*\]|[^:]*)(:[0-9]*)?")


_DURATION_UNITS: Final = {
    "ns": 1,
    "us": 1_000,
    "µs": 1_000,
    "μs": 1_000,
    "ms": 1_000_000,
    "s": 1_000_000_000,
    "m": 60_000_000_000,
    "h": 3_600_000_000_000,
}
_DURATION_TERM: Final = re.compile(r"([0-9]*)(?:\.([0-9]*))?(ns|us|µs|μs|ms|s|m|h)")
_MAX_NANOSECONDS: Final = 2**63 - 1
_MAX_DURATION_LENGTH: Final = 128
_DNS_LABEL: Final = re.compile(_LABEL)
_NAME_PART: Final = re.compile(_PART)

DNS_LABEL: Final = f"^{_LABEL.replace('?:', '')}$"
LABEL_KEY: Final = f"^({_DNS_SUBDOMAIN.pattern}/)?{_PART}$"
LABEL_VALUE: Final = f"^({_PART})?$"


def is_dns_label(text: str) -> bool:
    """Return whether `text` is an RFC 1123 label, as required for namespaces."""
    return _DNS_LABEL.fullmatch(text) is not None


def is_dns_subdomain(text: str) -> bool:
    """Return whether `text` is an RFC 1123 subdomain, as required for most object names."""
    return len(text) <= 253 and _DNS_SUBDOMAIN.fullmatch(text) is not None


def is_label_key(text: str) -> bool:
    """Return whether `text` is a valid Kubernetes label key."""
    prefix, slash, name = text.rpartition("/")
    return (not slash or is_dns_subdomain(prefix)) and _NAME_PART.fullmatch(name) is not None


def is_label_value(text: str) -> bool:
    """Return whether `text` is a valid Kubernetes label value."""
    return not text or _NAME_PART.fullmatch(text) is not None


def has_userinfo(address: str) -> bool:
    """Return whether a URL contains a username or password, even if the URL is malformed.

    The scheme is optional, and backslashes count as slashes. A password with an unescaped slash, as in
    `https://user:pa/ss@host`, is detected too.
    """
    scheme = _SCHEME.match(address.lstrip())
    rest = address.lstrip()[scheme.end() if scheme else 0 :].lstrip("/\\")
    authority = _AUTHORITY_END.split(rest, maxsplit=1)[0]
    if "@" in authority:
        return True
    return "@" in rest and _PORT.fullmatch(authority) is None


def parse_duration(text: str) -> float:
    """Parse a duration such as `1m30s` into seconds, following Go's `time.ParseDuration`.

    Raises:
        ValueError: The duration is malformed, negative or too large.
    """
    nanoseconds = _parse_nanoseconds(text.removeprefix("+"))
    whole, rest = divmod(nanoseconds, _DURATION_UNITS["s"])
    return whole + rest / 1e9


def is_duration(text: str) -> bool:
    """Return whether `text` is a valid non-negative Go duration."""
    try:
        parse_duration(text)
    except ValueError:
        return False
    return True


def _parse_nanoseconds(text: str) -> int:
    if text == "0":
        return 0
    if not text or len(text) > _MAX_DURATION_LENGTH:
        raise ValueError("invalid duration")
    total = offset = 0
    while offset < len(text):
        term = _DURATION_TERM.match(text, offset)
        if term is None or not (term[1] or term[2]):
            raise ValueError("invalid duration")
        total += _term_to_nanoseconds(term[1], term[2] or "", _DURATION_UNITS[term[3]])
        offset = term.end()
    if total > _MAX_NANOSECONDS:
        raise ValueError("the duration is too long")
    return total


def _term_to_nanoseconds(whole: str, fraction: str, unit: int) -> int:
    # Go scales the fraction in floating point and truncates the result.
    part = int(int(fraction) * (unit / 10 ** len(fraction))) if fraction else 0
    return int(whole or "0") * unit + part
