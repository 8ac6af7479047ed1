"""Find what has changed between two versions of a mapping, without looking into its values.

A watch replaces a Kubernetes object when it changes, and otherwise keeps the very same one. So does the index
with an agent's status. Comparing references therefore finds every change of either.
"""

from __future__ import annotations

from collections.abc import Mapping
from itertools import chain, compress, repeat
from operator import is_not
from typing import TypeVar

Key = TypeVar("Key")


def find_changed(before: Mapping[Key, object], after: Mapping[Key, object]) -> set[Key]:
    """Return the keys that were added or removed, or whose value was replaced.

    No value may be None, or belong to more than one key.
    """
    if before is after:
        return set()
    # Most values keep their position too, and comparing positions is much faster than looking up each key.
    earlier_values = chain(before.values(), repeat(None))
    moved = compress(after, map(is_not, earlier_values, after.values()))
    changed = {key for key in moved if before.get(key) is not after[key]}
    return changed | set(before).difference(after)
