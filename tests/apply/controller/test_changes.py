"""Test the comparison from which every loop of the server learns what to visit."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from kagent_apply.controller.changes import find_changed

_VERSIONS = st.dictionaries(st.integers(0, 5), st.integers(0, 1))
_VALUES = {(key, version): [key] for key in range(6) for version in range(2)}
"""Two versions of a key's value are equal, but are not the same object."""


@given(_VERSIONS, _VERSIONS)
def test_changes_are_found_in_any_order_of_the_keys(earlier: dict[int, int], later: dict[int, int]) -> None:
    before = {key: _VALUES[key, version] for key, version in earlier.items()}
    after = {key: _VALUES[key, version] for key, version in later.items()}
    assert find_changed(before, after) == {key for key, _ in earlier.items() ^ later.items()}
