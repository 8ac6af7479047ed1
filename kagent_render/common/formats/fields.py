"""Read unvalidated JSON or YAML data, in which any field may be missing or have the wrong type."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.formats.document import as_list


def get_field(value: Any, *field: str | int) -> Any:
    """Return the value at a path of keys and list indexes in unvalidated data, or None if it is missing."""
    for key in field:
        if isinstance(value, dict):
            value = value.get(key)
        elif isinstance(value, list) and isinstance(key, int) and key < len(value):
            value = value[key]
        else:
            return None
    return value


def get_list(value: Any, *field: str | int) -> list[Any]:
    """Return the list at a path in unvalidated data, or an empty list if there is none."""
    return as_list(get_field(value, *field))


def walk_fields(value: object, field: FieldPath = ()) -> Iterator[tuple[FieldPath, str]]:
    """Yield the path and the text of every string in JSON-compatible data."""
    if isinstance(value, str):
        yield field, value
    elif isinstance(value, dict):
        for key, item in value.items():
            yield from walk_fields(item, (*field, key))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from walk_fields(item, (*field, index))


def walk_strings(value: object, *, with_keys: bool = False) -> Iterator[str]:
    """Yield every string value in JSON-compatible data, from first to last, and optionally every key."""
    pending = [value]
    while pending:
        item = pending.pop()
        if isinstance(item, str):
            yield item
        elif isinstance(item, dict):
            for key in reversed(item):
                pending += (item[key], key) if with_keys else (item[key],)
        elif isinstance(item, list):
            pending += reversed(item)


def walk_keys_and_strings(value: object) -> Iterator[str]:
    """Yield every key and every string value in JSON-compatible data, from first to last."""
    return walk_strings(value, with_keys=True)
