"""Read enum values that a later release stored, as after a rollback or during a rolling update."""

from __future__ import annotations

from enum import Enum
from typing import Any, TypeVar

_Member = TypeVar("_Member", bound=Enum)


def read_enum(kind: type[_Member], value: int | str) -> _Member:
    """Return the member of an IntEnum or StrEnum that has `value`, or else a stand-in named `UNSPECIFIED`.

    As with protobuf's open enums, the stand-in equals no member, and keeps its value if it is stored again.
    """
    try:
        return kind(value)
    except ValueError:
        base: Any = type(value)
        unknown: _Member = base.__new__(kind, value)
        vars(unknown).update(_name_="UNSPECIFIED", _value_=value)
        return unknown


def is_known(*members: Enum | None) -> bool:
    """Return whether each result of `read_enum` is a real member of its enum. None counts as known."""
    return all(member is None or type(member).__members__.get(member.name) is member for member in members)
