"""Helpers for values: grouping, and a decorator for read-only dataclasses that keeps startup fast.

`@dataclass(frozen=True)` compiles six methods for each class on every start, and Python does not cache their
bytecode. `check` loads over 200 dataclasses, and compiling their methods took a sixth of its run time.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, fields
from operator import attrgetter
from typing import Any, TypeVar, dataclass_transform

T = TypeVar("T")
Key = TypeVar("Key")


def group_by(items: Iterable[T], key: Callable[[T], Key]) -> defaultdict[Key, list[T]]:
    """Group items by key, keeping their order. Unlike `itertools.groupby`, this needs no sorted input."""
    groups: defaultdict[Key, list[T]] = defaultdict(list)
    for item in items:
        groups[key(item)].append(item)
    return groups


def index_by(items: Iterable[T], list_keys: Callable[[T], Iterable[Key]]) -> dict[Key, list[T]]:
    """List each item under every one of its keys, keeping their order."""
    index: dict[Key, list[T]] = {}
    for item in items:
        for key in list_keys(item):
            index.setdefault(key, []).append(item)
    return index


def fingerprint(value: object) -> str:
    """Return text that stands for a nested value, so that the value can be a key, be sorted or be hashed.

    `value` may hold JSON data, bytes, tuples and records, but no sets, whose order differs between runs.
    The order of a mapping's keys matters. Treat the result as opaque: to find something in a value, read its
    fields, or use `walk_fields` and its neighbours in `manifests/objects.py`.
    """
    return repr(value)


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def value_class(cls: type[T]) -> type[T]:
    """Turn a class into a slotted dataclass that is compared and hashed by its fields.

    This is like `@dataclass(frozen=True, slots=True)`, but about four times faster to define and to
    instantiate. Only mypy rejects assignment to a field; nothing does at run time. Types in the public API
    should therefore be real frozen dataclasses.
    """
    result = dataclass(slots=True, eq=False, repr=False)(cls)
    for name, method in _value_methods(result).items():
        if name not in vars(cls):
            setattr(result, name, method)
    return result


def _value_methods(cls: Any) -> dict[str, object]:
    """Build the methods that `dataclass` would compile, honoring the options of each `field()`."""
    declared = fields(cls)
    # `attrgetter` needs at least one name, and a class may have no fields.
    compared = attrgetter("__module__", *(field.name for field in declared if field.compare))
    hashed = attrgetter(
        "__module__", *(field.name for field in declared if field.compare and field.hash is not False)
    )

    def equals(self: object, other: object) -> Any:
        return compared(self) == compared(other) if type(other) is type(self) else NotImplemented

    def describe(self: object) -> str:
        shown = ", ".join(f"{field.name}={getattr(self, field.name)!r}" for field in declared if field.repr)
        return f"{type(self).__qualname__}({shown})"

    return {"__eq__": equals, "__hash__": lambda self: hash(hashed(self)), "__repr__": describe}
