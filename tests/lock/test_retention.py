"""Tests for selecting retained revisions from lock histories."""

from __future__ import annotations

import dataclasses

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kagent_render.formats.json import json_digest
from kagent_render.lock.io import dump_lock
from kagent_render.lock.model import Lock
from kagent_render.lock.retention import (
    LockHistory,
    RetainedRevision,
    decode_histories,
    descends_from,
    drop_pruned,
    encode_histories,
    merge_histories,
    read_history,
    select_retained,
)
from tests.lock.locks import boundary, full_lock

NAMES = st.frozensets(st.sampled_from(["n1", "n2", "n3", "n4", "n5"]), min_size=1, max_size=3)


def lock(revision: str, *names: str) -> Lock:
    boundaries = tuple(boundary(f"b{index}", name) for index, name in enumerate(names))
    return dataclasses.replace(
        full_lock(), revision=json_digest(revision), boundaries=boundaries, retained=()
    )


def revision(name: str, *names: str) -> RetainedRevision:
    return RetainedRevision(json_digest(name), names)


def history(current: RetainedRevision, *earlier: RetainedRevision) -> LockHistory:
    return LockHistory(current, earlier)


A, B, C, D = (revision(name, f"{name}-1") for name in "abcd")
NEW = lock("new", "new-1")


@pytest.mark.parametrize(
    ("committed", "revisions", "in_use", "expected"),
    [
        pytest.param(None, 3, (), [], id="nothing was committed"),
        pytest.param(history(A), 1, (), [], id="limit includes current revision"),
        pytest.param(history(A), 2, (), [A], id="one earlier revision"),
        pytest.param(history(C, B, A), 3, (), [C, B], id="the newest ones"),
        pytest.param(history(C, B, A), 9, (), [C, B, A], id="all that are known"),
        pytest.param(history(C, B, A), 1, ("a-1",), [A], id="in use beyond the limit"),
        pytest.param(history(C, B, A), 2, ("a-1", "x"), [C, A], id="in use and recent"),
        pytest.param(history(revision("new", "new-1"), B, A), 3, (), [B, A], id="the same revision again"),
        pytest.param(
            history(B, revision("new", "new-1"), A), 3, (), [B, A], id="reverted to earlier revision"
        ),
        pytest.param(
            history(revision("b", "b-1", "new-1")), 3, (), [B], id="current ActorTemplate is excluded"
        ),
        pytest.param(history(revision("b", "new-1")), 3, (), [], id="all ActorTemplates are current"),
        pytest.param(
            history(revision("b", "b-1", "b-2")), 1, ("b-2",), [revision("b", "b-2")], id="one of two"
        ),
        pytest.param(history(B, B, A), 3, (), [B, A], id="one revision twice"),
    ],
)
def test_select_retained(
    committed: LockHistory | None, revisions: int, in_use: tuple[str, ...], expected: list[RetainedRevision]
) -> None:
    assert list(select_retained(NEW, committed, revisions, frozenset(in_use))) == expected


@given(st.lists(st.sampled_from("abcdef"), max_size=6, unique=True), st.integers(1, 8))
def test_retention_is_stable_after_commit(names: list[str], revisions: int) -> None:
    earlier = [revision(name, f"{name}-1") for name in names]
    committed = history(earlier[0], *earlier[1:]) if earlier else None
    once = select_retained(NEW, committed, revisions)
    assert len(once) <= revisions - 1
    assert select_retained(NEW, history(revision("new", "new-1"), *once), revisions) == once


PRUNED = [
    pytest.param(history(C, B, A), history(C, B, A), (), [B, A], id="the same lock"),
    pytest.param(history(C, B, A), history(C, B), (), [B], id="oldest pruned"),
    pytest.param(history(C, B, A), history(D, C, B), (), [B], id="pruned and then edited"),
    pytest.param(history(C, B, A), history(C), (), [], id="all pruned"),
    pytest.param(history(C, B, A), history(C), ("a-1",), [A], id="in use is kept"),
    pytest.param(history(C, B, A), history(D, B), (), [B, A], id="unrelated lock"),
    pytest.param(history(C, B, A), history(B, A), (), [B, A], id="an older lock"),
    pytest.param(
        history(C, B, A),
        history(revision("e", "c-1"), B),
        (),
        [B],
        id="a revision with the same ActorTemplates",
    ),
    pytest.param(
        history(C, B, A),
        history(revision("e", "a-1"), C, B),
        (),
        [B, A],
        id="ActorTemplate is current again",
    ),
]


@pytest.mark.parametrize(("committed", "present", "in_use", "expected"), PRUNED)
def test_drop_pruned(
    committed: LockHistory, present: LockHistory, in_use: tuple[str, ...], expected: list[RetainedRevision]
) -> None:
    remaining = drop_pruned(committed, present, 4, frozenset(in_use))
    assert (remaining.current, list(remaining.retained)) == (committed.current, expected)


@given(st.integers(1, 6), st.integers(1, 6), st.lists(st.integers(0, 7), max_size=4))
def test_reverted_edits_prune_nothing(count: int, revisions: int, edits: list[int]) -> None:
    known = [revision(f"r{index}", f"r{index}-1") for index in range(8)]
    committed = history(known[0], *select_retained(known[0], history(known[0], *known[1:count]), revisions))
    present = committed
    for edited in (*edits, 0):
        remaining = drop_pruned(committed, present, revisions)
        present = history(known[edited], *select_retained(known[edited], remaining, revisions))
    assert present == committed


@given(
    st.lists(NAMES, min_size=1, max_size=6),
    st.one_of(st.none(), NAMES),
    st.integers(1, 6),
    st.integers(1, 6),
    st.frozensets(st.sampled_from(["n1", "n2", "n3", "n4", "n5"]), max_size=3),
)
def test_render_agrees_with_prune_before_and_after_commit(
    sets: list[frozenset[str]],
    edited: frozenset[str] | None,
    revisions: int,
    keep: int,
    in_use: frozenset[str],
) -> None:
    earlier = [revision(f"r{index}", *sorted(names)) for index, names in enumerate(sets)]
    committed = history(
        earlier[0], *select_retained(earlier[0], history(earlier[0], *earlier[1:]), revisions, in_use)
    )
    current = revision("edited", *sorted(edited)) if edited is not None else committed.current
    rendered = history(current, *select_retained(current, committed, revisions, in_use))
    if not descends_from(rendered, committed):
        return
    count = min(keep, revisions)
    count = count if edited is None else max(count, min(revisions, 2))
    base = drop_pruned(committed, rendered, revisions, in_use)
    pruned = history(current, *select_retained(current, base, count, in_use))
    remaining = drop_pruned(committed, pruned, revisions, in_use)
    assert select_retained(current, remaining, revisions, in_use) == pruned.retained
    after = history(pruned.current, *pruned.retained)
    assert select_retained(current, after, revisions, in_use) == pruned.retained


def test_read_history() -> None:
    full = full_lock()
    found = read_history(dump_lock(full).encode())
    assert found is not None
    assert found.current.revision == full.revision
    assert set(found.current.actor_templates) == set(full.actor_templates)
    assert found.retained == tuple(
        RetainedRevision(entry.revision, tuple(sorted(entry.actor_templates))) for entry in full.retained
    )


@pytest.mark.parametrize("text", [b"", b"kind: Other\n", b"\xff\xfe", b"spec:\n  revision: none\n"])
def test_non_lock_has_no_history(text: bytes) -> None:
    assert read_history(text) is None


def test_prompt_cannot_spoof_history() -> None:
    entry = f"  - revision: {json_digest('spoof')}\n    actorTemplates:\n    - spoof-1\n"
    spoof = f"x\n  revision: {json_digest('spoof')}\n  retained:\n{entry}"
    full = full_lock()
    prompts = tuple(dataclasses.replace(prompt, text=spoof) for prompt in full.prompts)
    found = read_history(dump_lock(dataclasses.replace(full, prompts=prompts)).encode())
    assert found is not None
    assert found.current.revision == full.revision
    assert "spoof-1" not in {
        name for entry in (found.current, *found.retained) for name in entry.actor_templates
    }


def test_history_cache_round_trip() -> None:
    histories = {"a": history(C, B, A), "b": history(D)}
    assert decode_histories(encode_histories(histories)) == histories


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
