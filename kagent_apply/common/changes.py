"""Find what has changed between two versions of a mapping, without looking into its values.

The server replaces an object, an agent's entry or a status when it changes, and otherwise keeps the very same
one. Comparing references therefore finds every change, and no component has to report its own.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeVar

Key = TypeVar("Key")


def find_changed(before: Mapping[Key, object], after: Mapping[Key, object]) -> set[Key]:
    """Return the keys that were added or removed, or whose value was replaced. No value may be None."""
    if before is after:
        return set()
    removed = set(before).difference(after)
    return removed | {key for key, value in after.items() if before.get(key) is not value}
