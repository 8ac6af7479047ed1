"""Resolve YAML 1.1 scalars and convert them to JSON values, exactly as `sigs.k8s.io/yaml` does.

YAML libraries disagree about what an unquoted value means, and a lock must record what the cluster will see.
For Kubernetes, `y` and `on` are true, `017` is 15 and `1e3` is 1000, while `1:30` and `2024-01-01` are
strings.

Kubernetes reads a value in two steps, and so do we. `resolve_plain` and `resolve_tagged` give it a type as
Go's yaml.v2 does. `to_json_value` and `to_json_key` then convert it for JSON, in which every key is a string.
"""

from __future__ import annotations

import base64
import math
import re
import struct
from calendar import monthrange
from typing import Final

from kagent_render.common.errors import RenderError
from kagent_render.common.formats.json import shortest_decimal

Scalar = str | int | float | bool | None

NUMBER_STARTS: Final = frozenset("+-.0123456789")
"""Characters that can start a number. Other unquoted scalars are strings unless they are in `KEYWORDS`."""

_TAG_PREFIX: Final = "tag:yaml.org,2002:"

MERGE_TAG: Final = "tag:yaml.org,2002:merge"

KEYWORDS: Final[dict[str, Scalar]] = {
    **dict.fromkeys(("y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"), True),
    **dict.fromkeys(("n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF"), False),
    **dict.fromkeys(("", "~", "null", "Null", "NULL"), None),
    **dict.fromkeys((".nan", ".NaN", ".NAN"), math.nan),
    **dict.fromkeys((".inf", ".Inf", ".INF", "+.inf", "+.Inf", "+.INF"), math.inf),
    **dict.fromkeys(("-.inf", "-.Inf", "-.INF"), -math.inf),
}
"""Unquoted scalars that denote booleans, null, infinity or NaN."""

BOOLEAN_WORDS: Final = frozenset(
    word
    for word, value in KEYWORDS.items()
    if isinstance(value, bool) and word.lower() not in ("true", "false")
)
"""The words that only YAML 1.1 takes for booleans, such as `yes` and `off`."""

_INTEGER: Final = re.compile(
    r"(?P<sign>[-+]?)(?:0[xX](?P<hex>[0-9a-fA-F]+)|0[bB](?P<binary>[01]+)|0[oO]?(?P<octal>[0-7]+)"
    r"|(?P<decimal>0|[1-9][0-9]*))"
)
"""Matches `15`, `0xF`, `0b1111`, `017` and `0o17`. The last group that matches names the base."""
_BASES: Final = {"hex": 16, "binary": 2, "octal": 8, "decimal": 10}
_SIGNED_BINARY: Final = re.compile(r"0b(?P<sign>[-+])(?P<digits>[01]+)")
_FLOAT: Final = re.compile(r"[-+]?(?:\.[0-9]+|[0-9]+(?:\.[0-9]*)?)(?:[eE][-+]?[0-9]+)?")
"""Matches `1.5`, `-.5` and `1e3`, after underscores have been removed."""
_POINT_FLOAT: Final = re.compile(r"\.[0-9]+(?:_[0-9]+)*(?:[eE][-+]?[0-9]+(?:_[0-9]+)*)?")
"""Matches a number that starts with a point, such as `.5`. Here, `_` is valid only between digits."""
_BASE64: Final = re.compile(r"(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?")
_TIMESTAMP: Final = re.compile(
    r"(?P<year>[0-9]{4})-(?P<month>[0-9]{1,2})-(?P<day>[0-9]{1,2})"
    r"(?:(?:(?P<zoned>[Tt])| +)(?P<hour>[0-9]{1,2}):(?P<minute>[0-9]{1,2}):(?P<second>[0-9]{1,2})"
    r"(?:[.,][0-9]+)?(?(zoned)(?:Z|[-+](?P<zone_hour>[0-9]{2}):(?P<zone_minute>[0-9]{2}))))?"
)
"""Matches `2024-1-2`, `2024-01-02 10:00:00` and `2024-01-02T10:00:00+01:00`. A `T` requires a zone."""
_CANONICAL_TIME: Final = re.compile(
    r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{0,8}[1-9])?(Z|[-+](?!00:00)\d\d:\d\d)"
)
"""Matches a time such as `2024-10-21T10:00:00Z`, which kustomize writes back unchanged."""


class ScalarError(RenderError, ValueError):
    """Kubernetes would reject the scalar. The message does not include its value."""


def resolve_plain(text: str) -> Scalar:
    """Resolve an unquoted, untagged scalar to a string, number, boolean or None."""
    if text in KEYWORDS:
        return KEYWORDS[text]
    if text[0] == ".":
        return _parse_float(text) if _POINT_FLOAT.fullmatch(text) else text
    return _parse_number(text) if text[0] in NUMBER_STARTS else text


def resolve_tagged(tag: str, text: str) -> Scalar:
    """Resolve a scalar with an explicit tag. Unknown tags produce a string.

    Raises:
        ScalarError: The text is not valid for the tag's type.
    """
    name = tag.removeprefix(_TAG_PREFIX) if tag.startswith(_TAG_PREFIX) else ""
    if name == "binary":
        return _decode_binary(text)
    if name not in _TYPES:
        return text
    value = resolve_plain(text)
    if name == "float" and type(value) is int and -(2**63) <= value < 2**63:
        return float(value)
    if name == "timestamp" and isinstance(value, str) and is_timestamp(text):
        return text
    if type(value) is not _TYPES[name]:
        raise ScalarError(f"the value does not match its tag `!!{name}`")
    return value


_TYPES: Final = {"bool": bool, "int": int, "float": float, "null": type(None), "timestamp": None}


def to_json_value(value: Scalar) -> Scalar:
    """Convert a parsed YAML scalar to the JSON value that Kubernetes would see, such as `1` for `1.0`.

    Raises `ScalarError` for infinity and NaN, which JSON cannot represent.
    """
    if type(value) is not float:
        return value
    if not math.isfinite(value):
        raise ScalarError("infinity and NaN cannot be represented in JSON")
    if not value.is_integer():
        return value
    return int(shortest_decimal(value))  # `1e23` is 10**23, but `int(1e23)` is not.


def to_json_key(value: Scalar) -> str:
    """Convert a mapping key to a string. Null and integers outside int64 raise `ScalarError`."""
    if isinstance(value, str):
        return value
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float):
        return _format_float_key(value)
    if value is None or not -(2**63) <= value < 2**63:
        raise ScalarError(
            "a mapping key must not be null" if value is None else "an integer key is too large"
        )
    return str(value)


def is_ambiguous(text: str) -> bool:
    """Return whether kustomize reads an unquoted, untagged scalar differently than Kubernetes does."""
    return text in BOOLEAN_WORDS or (is_timestamp(text) and not _CANONICAL_TIME.fullmatch(text))


def is_timestamp(text: str) -> bool:
    """Return whether Go's yaml.v2, the parser that Kubernetes uses, accepts `text` as a timestamp."""
    match = _TIMESTAMP.fullmatch(text)
    if match is None:
        return False
    part = {name: int(digits) for name, digits in match.groupdict("0").items() if digits.isdigit()}
    return (
        1 <= part["month"] <= 12
        and 1 <= part["day"] <= monthrange(part["year"], part["month"])[1]
        and part["hour"] < 24
        and part["minute"] < 60
        and part["second"] < 60
        and part["zone_hour"] <= 24
        and part["zone_minute"] <= 60
    )


def _parse_number(text: str) -> Scalar:
    plain = text.replace("_", "")
    integer = _parse_integer(plain)
    if integer is not None:
        return integer
    number = _parse_float(plain) if _FLOAT.fullmatch(plain) else plain
    return number if isinstance(number, float) else text


def _parse_integer(plain: str) -> int | None:
    match = _INTEGER.fullmatch(plain)
    if match is None:
        # yaml.v2 accepts a sign after the `0b` prefix.
        match = _SIGNED_BINARY.fullmatch(plain)
        return _parse_int64(match["sign"], match["digits"], 2) if match else None
    kind = match.lastgroup
    assert kind is not None
    return _parse_int64(match["sign"], match[kind], _BASES[kind])


def _parse_int64(sign: str, digits: str, base: int) -> int | None:
    """Parse an int64, or a uint64 if there is no sign. Return None on overflow."""
    significant = digits.lstrip("0")
    # This overflows in any base, and Python refuses to convert a very long decimal string.
    if len(significant) > 64:
        return None
    value = int(significant or "0", base)
    value = -value if sign == "-" else value
    return value if -(2**63) <= value < (2**63 if sign else 2**64) else None


def _parse_float(text: str) -> float | str:
    """Parse a float. On overflow, return the text unchanged, as yaml.v2 does."""
    value = float(text)
    return value if math.isfinite(value) else text


def _decode_binary(text: str) -> str:
    packed = text.replace("\r", "").replace("\n", "")
    if not _BASE64.fullmatch(packed):
        raise ScalarError("the `!!binary` value is not base64")
    decoded = base64.b64decode(packed).decode("utf-8", "surrogateescape")
    # Go replaces each invalid byte separately. Python's "replace" handler would merge some of them.
    return re.sub("[\udc80-\udcff]", "\ufffd", decoded)


def _format_float_key(value: float) -> str:
    """Format a float key as `sigs.k8s.io/yaml` does: as a float32, with Go's `%g` verb."""
    if math.isnan(value):
        return ".nan"
    try:
        single = struct.unpack("f", struct.pack("f", value))[0]
    except OverflowError:
        single = math.copysign(math.inf, value)
    if math.isinf(single):
        return ".inf" if single > 0 else "-.inf"
    return format_go_float(_shortest_single(single))


def _shortest_single(single: float) -> float:
    """Round a float32 to the fewest digits that identify it. Nine are always enough."""
    rounded = (float(f"{single:.{digits}e}") for digits in range(9))
    return next(number for number in rounded if struct.pack("f", number) == struct.pack("f", single))


def format_go_float(value: float) -> str:
    """Format a finite float like Go's `%g`, with the fewest digits that read back as the same value."""
    number = shortest_decimal(value)
    if -4 <= number.adjusted() < 6:
        return f"{number:f}"
    mantissa = f"{number:e}".partition("e")[0]
    return f"{mantissa}e{number.adjusted():+03d}"
