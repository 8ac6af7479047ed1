"""Count the values in a request or an event before it is decoded.

Decoding, checking and encoding take time and memory for each value, and a value can be as short as two bytes.
The limits on size are meant for files, so they would admit millions. One limit on values therefore bounds
every list and map, at any depth, that a caller or an actor controls.

A value is an item of a list or an entry of a map. A text or a file is one value, whatever its size.
"""

from __future__ import annotations

from functools import cache
from typing import Any, Final, NamedTuple, TypeVar

from google.protobuf.message import DecodeError, Message

MAX_REQUEST_VALUES: Final = 20_000
MAX_TASK_VALUES: Final = 2 * MAX_REQUEST_VALUES
"""The limit for a task and for each of its events, which hold a request's message and the reply."""

# See https://protobuf.dev/programming-guides/encoding/#structure.
_VARINT: Final = 0
_LENGTH_DELIMITED: Final = 2
_FIXED_SIZES: Final = {1: 8, 5: 4}
_MAX_VARINT_BITS: Final = 70

_MessageT = TypeVar("_MessageT", bound=Message)


class TooManyValuesError(Exception):
    """A request or an event has more values than its limit."""

    def __init__(self, limit: int) -> None:
        super().__init__(f"more than {limit:,} list items and map entries")


def check_json(text: bytes, limit: int) -> None:
    """Raise TooManyValuesError if UTF-8 JSON has more than `limit` values. It need not be valid."""
    if len(text) <= limit:
        return
    unescaped = text.replace(b"\\\\", b"").replace(b'\\"', b"")
    if unescaped.count(b'"') > 4 * limit:  # An entry has at most two strings.
        raise TooManyValuesError(limit)
    outside_strings = b"".join(unescaped.split(b'"')[::2])
    # Each value follows a comma or an opening bracket.
    if sum(map(outside_strings.count, b",[{")) > limit:
        raise TooManyValuesError(limit)


def decode(message_type: type[_MessageT], data: bytes, limit: int) -> _MessageT:
    """Decode a protobuf message that has at most `limit` values.

    Raises:
        TooManyValuesError: It has more.
        DecodeError: It is malformed.
    """
    if len(data) > limit and _count(data, message_type.DESCRIPTOR, limit) > limit:
        raise TooManyValuesError(limit)
    return message_type.FromString(data)


def count_values(message: Message) -> int:
    """Return the number of values in a message, or any number above `MAX_TASK_VALUES` if it has more."""
    return _count(message.SerializeToString(), message.DESCRIPTOR, MAX_TASK_VALUES)


class _Field(NamedTuple):
    """`slot` names the field or its oneof, and is empty if the field is repeated."""

    slot: str = ""
    message_type: Any = None


_UNKNOWN_FIELD: Final = _Field()


@cache
def _describe_fields(descriptor: Any) -> dict[int, _Field]:
    fields = {}
    for field in descriptor.fields:
        slot = "" if field.is_repeated else (field.containing_oneof or field).name
        fields[field.number] = _Field(slot, field.message_type)
    return fields


def _count(data: bytes, descriptor: Any, limit: int) -> int:
    """Count the values in an encoded message without building it, and stop above `limit`."""
    count, unread = 0, [(descriptor, 0, len(data))]
    while unread:
        descriptor, position, end = unread.pop()
        fields = _describe_fields(descriptor)
        filled: set[str] = set()
        while position < end:
            tag, position = _read_varint(data, position)
            field = fields.get(tag >> 3, _UNKNOWN_FIELD)
            # The schema bounds a message's own fields, unless the sender repeats them or adds others.
            if not field.slot or field.slot in filled:
                count += 1
                if count > limit:
                    return count
            filled.add(field.slot)
            wire_type = tag & 7
            if wire_type == _VARINT:
                _, position = _read_varint(data, position)
            elif wire_type == _LENGTH_DELIMITED:
                length, position = _read_varint(data, position)
                if field.message_type and length:
                    unread.append((field.message_type, position, position + length))
                position += length
            elif wire_type in _FIXED_SIZES:
                position += _FIXED_SIZES[wire_type]
            else:
                raise DecodeError("proto3 has no such wire type")
        if position != end:
            raise DecodeError("a field is longer than its message")
    return count


def _read_varint(data: bytes, position: int) -> tuple[int, int]:
    """Return the number at `position`, and the position after it."""
    value = shift = 0
    while position < len(data) and shift < _MAX_VARINT_BITS:
        byte = data[position]
        position += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, position
        shift += 7
    raise DecodeError("a number is cut short or too long")
