from __future__ import annotations

import pytest

from kagent_render.lock.retention import LockHistory, RetainedRevision, merge_histories


def history_from_letters(revisions: str) -> LockHistory:
    current, *retained = (RetainedRevision(name, (f"template-{name}",)) for name in revisions)
    return LockHistory(current, tuple(retained))


@pytest.mark.parametrize(
    ("ours", "theirs", "joined"),
    [
        ("b", "c", "bc"),
        ("ba", "ca", "bca"),
        ("bxa", "cya", "bcxay"),
        ("b", "b", "b"),
        ("ba", "b", "ba"),
        ("b", "ba", "ba"),
        ("ba", "ab", "ba"),
        ("cb", "dcb", "cdb"),
    ],
)
def test_merge_histories(ours: str, theirs: str, joined: str) -> None:
    assert merge_histories(history_from_letters(ours), history_from_letters(theirs)) == history_from_letters(
        joined
    )
