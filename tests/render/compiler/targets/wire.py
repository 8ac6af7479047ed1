"""A minimal protobuf encoder, so that wire format tests do not depend on generated code."""

from __future__ import annotations


def _varint(number: int) -> bytes:
    written = bytearray()
    while number > 0x7F:
        written.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes([*written, number])


def number(field: int, value: int) -> bytes:
    """Encode an integer, boolean or enum field."""
    return _varint(field << 3) + _varint(value)


def text(field: int, value: str | bytes) -> bytes:
    """Encode a string or bytes field."""
    data = value.encode() if isinstance(value, str) else value
    return _varint(field << 3 | 2) + _varint(len(data)) + data


def inner(field: int, *fields: bytes) -> bytes:
    """Encode a nested message from its encoded fields."""
    return text(field, b"".join(fields))


def packed(field: int, *values: int) -> bytes:
    """Encode a packed list of integers."""
    return inner(field, *(_varint(value) for value in values))


def entry(field: int, key: str, value: str) -> bytes:
    """Encode one entry of a string-to-string map."""
    return inner(field, text(1, key), text(2, value))
