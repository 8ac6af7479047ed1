"""The values of a template: Go's types as plain data, none of which leads to an attribute of Python.

nil is None, bool is bool, int is int, uint8 is Byte, float64 is float, complex128 is complex, string is
bytes, a slice of strings is Strings and a struct is Struct.

The variables of a template: a stack in which the last of a name is the one that is seen.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, Generic, TypeVar

from kagent_render.gotemplate.errors import EvaluationError, quote_snippet

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Byte:
    """One byte of a string, as `index` takes it out."""

    value: int


@dataclass(frozen=True, slots=True)
class Strings:
    """A Go slice of strings: a window on shared items that can be widened up to `capacity`."""

    items: tuple[bytes, ...]
    start: int
    stop: int
    capacity: int

    @classmethod
    def of(cls, items: tuple[bytes, ...]) -> Strings:
        """A slice of exactly `items`."""
        return cls(items, 0, len(items), len(items))

    def __len__(self) -> int:
        return self.stop - self.start

    def elements(self) -> tuple[bytes, ...]:
        """The items inside the window."""
        return self.items[self.start : self.stop]

    def window(self, first: int, end: int, capacity: int) -> Strings:
        """The slice from `first` to `end` with room up to `capacity`, each counted from the start."""
        start = self.start
        return Strings(self.items, start + first, start + end, capacity - first)


@dataclass(frozen=True, slots=True)
class Struct:
    """A struct: its exported fields by name, in order."""

    fields: Mapping[str, bytes | Strings]


Value = None | bool | int | Byte | float | complex | bytes | Strings | Struct

_TYPE_NAMES: Final[dict[type, bytes]] = {
    bool: b"bool",
    int: b"int",
    Byte: b"uint8",
    float: b"float64",
    complex: b"complex128",
    bytes: b"string",
    Strings: b"[]string",
}


def type_name(value: Value) -> bytes:
    """The name of a value's Go type; raises Refusal for the struct, whose name is the controller's own."""
    if isinstance(value, Struct):
        raise EvaluationError("the Go type name of the template's data is not supported")
    return b"nil" if value is None else _TYPE_NAMES[type(value)]


def describe_type(value: Value) -> str:
    """The type of a value for a message."""
    if value is None:
        return "`nil`"
    return "the template's data" if isinstance(value, Struct) else f"`{type_name(value).decode()}`"


def is_true(value: Value) -> bool:
    """The truth of a value as `if` sees it: false is nil, false, zero and what is empty."""
    if isinstance(value, Byte):
        return value.value != 0
    return isinstance(value, Struct) or bool(value)


def get_field(value: Value, name: str) -> Value:
    """A field of a value, nil for every field of nil; raises Refusal when there is none of that name."""
    if value is None:
        return None
    if not isinstance(value, Struct):
        raise EvaluationError(f"{describe_type(value)} has no field {quote_snippet(name)}")
    if name not in value.fields:
        known = ", ".join(f"`.{known}`" for known in value.fields)
        raise EvaluationError(f"there is no field {quote_snippet('.' + name)}; the fields are {known}")
    return value.fields[name]


class Cell(Generic[T]):
    """One variable."""

    __slots__ = ("name", "value")

    def __init__(self, name: str, value: T) -> None:
        self.name = name
        self.value = value


class Scope(Generic[T]):
    """Variables by name, to be given up in the reverse order; `$` is the first of every scope."""

    def __init__(self, value: T) -> None:
        self._stack: list[Cell[T]] = []
        self._named: dict[str, list[Cell[T]]] = {}
        self.declare("$", value)

    def declare(self, name: str, value: T) -> None:
        """Add a variable that hides others of its name."""
        cell = Cell(name, value)
        self._stack.append(cell)
        self._named.setdefault(name, []).append(cell)

    def find(self, name: str) -> Cell[T] | None:
        """The last variable of a name, if there is one."""
        cells = self._named.get(name)
        return cells[-1] if cells else None

    def last(self, count: int) -> list[Cell[T]]:
        """The `count` variables that were declared last, in their order."""
        return self._stack[len(self._stack) - count :]

    def mark(self) -> int:
        """How many variables there are, for `release`."""
        return len(self._stack)

    def release(self, mark: int) -> None:
        """Give up all variables that were declared since `mark`."""
        while len(self._stack) > mark:
            self._named[self._stack.pop().name].pop()
