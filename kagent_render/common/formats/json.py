"""Deterministic JSON encoding, digests and strict JSON parsing.

Digests use the canonical form defined by RFC 8785. The standard library's C encoder matches that form except
for floats, very large integers and the order of keys outside the Basic Multilingual Plane. If a value might
contain one of these exceptions, it is encoded again by a slower Python implementation.

The library rfc8785 is 3.5 times slower, refuses the integer 2^53, and does not name the field in its errors.
"""

from __future__ import annotations

import hashlib
import json
import math
import re
from decimal import Context, Decimal
from json.encoder import encode_basestring
from typing import Any, Final

from kagent_render.common.diagnostics.model import FieldPath, format_field
from kagent_render.common.errors import RenderError

MAX_SAFE_INTEGER: Final = 2**53
"""A 64-bit float represents every integer up to this magnitude exactly."""

_SORTED: Final = json.JSONEncoder(ensure_ascii=False, sort_keys=True, separators=(",", ":"))
_UNSORTED: Final = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"))
# Matches `0.5`, `1e+30`, `NaN`, `Infinity` and integers of 16 or more digits. A false match inside a string
# only costs time. One pattern per prefix is several times faster than a combined one, because `re` scans for
# literal prefixes.
_SLOW_PATH_NUMBERS: Final = tuple(
    re.compile(prefix + r"-?[0-9NI](?:[0-9]{15}|[0-9]*(?:\.[0-9]|e[-+])|aN|nfinity)")
    for prefix in ('":', ",", r"\[")
)
_NON_BMP: Final = re.compile("[\U00010000-\U0010ffff]")
_INVALID_IN_YAML: Final = re.compile("[\x7f-\x9f\ufffe\uffff]")
UNPAIRED_SURROGATE: Final = re.compile("[\ud800-\udfff]")

_MAX_DEPTH: Final = 100


class CanonicalFormError(RenderError, ValueError):
    """A value, such as NaN, cannot be written as deterministic JSON or YAML. `path` locates its field."""

    def __init__(self, path: FieldPath, problem: str) -> None:
        super().__init__(f"`{format_field(path)}` {problem}" if path else f"the value {problem}")
        self.path = path
        self.problem = problem


def json_digest(value: Any) -> str:
    """Return the `sha256:<hex>` digest of a value's canonical JSON."""
    return "sha256:" + hashlib.sha256(canonical_json(value)).hexdigest()


def text_digest(text: str) -> str:
    """Return the `sha256:<hex>` digest of UTF-8 text."""
    return "sha256:" + hashlib.sha256(text.encode()).hexdigest()


def canonical_json(value: Any) -> bytes:
    """Encode a value as canonical JSON (RFC 8785).

    Raises:
        CanonicalFormError: The value contains NaN, infinity, an integer beyond 2^53, an unpaired surrogate or
            a non-JSON type, or is nested too deeply.
    """
    return _encode(value, _SORTED).encode()


def compact_json(value: Any) -> str:
    """Encode a value as JSON without whitespace, for embedding in YAML.

    Unlike `canonical_json`, this preserves key order, allows integers of any size and escapes characters that
    YAML forbids.

    Raises:
        CanonicalFormError: The value cannot be represented in JSON.
    """
    return _INVALID_IN_YAML.sub(lambda found: f"\\u{ord(found[0]):04x}", _encode(value, _UNSORTED))


def format_number(value: float) -> str:
    """Format a finite float as ECMAScript does (RFC 8785, section 3.2.2.3)."""
    if value == 0:
        return "0"
    number = shortest_decimal(value)
    return f"{number:f}" if -6 <= number.adjusted() < 21 else f"{number:e}"


def shortest_decimal(value: float) -> Decimal:
    """Return the decimal with the fewest digits that reads back as this float."""
    # With its own context, a digest does not depend on the precision that a library's caller has set.
    return Decimal(repr(value)).normalize(Context(prec=17))


def _encode(value: Any, encoder: json.JSONEncoder) -> str:
    # A bare number has none of the prefixes that `_SLOW_PATH_NUMBERS` looks for.
    if isinstance(value, int | float):
        return _encode_in_python(value, encoder)
    try:
        text = encoder.encode(value)
    except (TypeError, ValueError, RecursionError):
        return _encode_in_python(value, encoder)
    needs_slow_path = any(pattern.search(text) for pattern in _SLOW_PATH_NUMBERS) or (
        not text.isascii() and (_NON_BMP.search(text) or UNPAIRED_SURROGATE.search(text))
    )
    return _encode_in_python(value, encoder) if needs_slow_path else text


def _encode_in_python(value: Any, encoder: json.JSONEncoder) -> str:
    try:
        return _format_value(value, (), encoder.sort_keys)
    except RecursionError:
        raise CanonicalFormError((), "is nested too deeply or has a circular reference") from None


def _format_value(value: Any, path: FieldPath, canonical: bool) -> str:
    if isinstance(value, dict):
        return _format_mapping(value, path, canonical)
    if isinstance(value, list | tuple):
        items = [_format_value(item, (*path, index), canonical) for index, item in enumerate(value)]
        return "[" + ",".join(items) + "]"
    return _format_scalar(value, path, canonical)


def _format_mapping(value: dict[Any, Any], path: FieldPath, canonical: bool) -> str:
    for key in value:
        if not isinstance(key, str):
            raise CanonicalFormError(path, "has a key that is not a string")
        if UNPAIRED_SURROGATE.search(key):
            raise CanonicalFormError(path, "has a key with an unpaired surrogate")
    members = []
    # RFC 8785 sorts keys by their UTF-16 code units, while Python sorts by code points.
    keys = sorted(value, key=lambda name: name.encode("utf-16-be")) if canonical else list(value)
    for key in keys:
        members.append(f"{encode_basestring(key)}:{_format_value(value[key], (*path, key), canonical)}")
    return "{" + ",".join(members) + "}"


def _format_scalar(value: Any, path: FieldPath, canonical: bool) -> str:
    if isinstance(value, str):
        if UNPAIRED_SURROGATE.search(value):
            raise CanonicalFormError(path, "contains an unpaired surrogate")
        return encode_basestring(value)
    if value is None or isinstance(value, bool):
        return {None: "null", True: "true", False: "false"}[value]
    if isinstance(value, int):
        if canonical and abs(value) > MAX_SAFE_INTEGER:
            raise CanonicalFormError(path, "is an integer beyond 2^53")
        return int.__repr__(value)
    if isinstance(value, float):
        if not math.isfinite(value):
            raise CanonicalFormError(path, "is not a finite number")
        return format_number(value)
    raise CanonicalFormError(path, f"has the unsupported type `{type(value).__name__}`")


class InvalidJsonError(RenderError):
    """The input is not strict JSON. Callers put the file name in front of the message.

    For JSON from an AgentPlugin's image, the message is stored in the lock. Rewording a message therefore
    changes rendered output.
    """


def read_json(data: bytes) -> Any:
    """Parse untrusted JSON. The caller must limit the size of `data`.

    Raises:
        InvalidJsonError: The input is malformed, is not UTF-8, is nested too deeply, or contains duplicate
            keys, NaN or infinity.
    """
    try:
        value = json.loads(
            data.decode(), object_pairs_hook=_reject_duplicate_keys, parse_constant=_reject_constant
        )
        json.dumps(value, ensure_ascii=False).encode()  # rejects unpaired surrogates
    except (ValueError, RecursionError):
        raise InvalidJsonError("is not JSON in UTF-8") from None
    if _is_deeper(value, _MAX_DEPTH):
        raise InvalidJsonError(f"is nested more than {_MAX_DEPTH} levels deep")
    return value


def _reject_duplicate_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    fields = dict(pairs)
    if len(fields) != len(pairs):
        raise InvalidJsonError("has a duplicate key")
    return fields


def _reject_constant(name: str) -> None:
    raise ValueError(name)


def _is_deeper(value: object, levels: int) -> bool:
    if isinstance(value, dict):
        value = list(value.values())
    return isinstance(value, list) and (levels == 0 or any(_is_deeper(child, levels - 1) for child in value))
