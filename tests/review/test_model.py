"""Tests for lock states, caveats and the verdict."""

from __future__ import annotations

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.review import topics
from kagent_render.review.changes import ChangeKind
from kagent_render.review.facts import Fact
from kagent_render.review.model import (
    LockState,
    Review,
    SubjectSnapshot,
    SubjectType,
    classify_lock,
    compare_subject,
    format_verdict,
)
from kagent_render.review.topics import Effect
from tests.review.builders import BASE, HEAD, PAIR, review, side, subject

OLD, NEW = Fact(topics.PROMPT, "", "", "old"), Fact(topics.PROMPT, "", "", "new")


def test_identical_snapshots_give_no_subject() -> None:
    assert compare_subject(SubjectType.AGENT, PAIR, "", side(OLD), side(OLD)) is None


UNCERTAIN_STATES = [state for state in LockState if state not in (LockState.CURRENT, LockState.OTHER_RELEASE)]


@pytest.mark.parametrize("state", UNCERTAIN_STATES)
@pytest.mark.parametrize("which", [0, 1])
def test_outdated_lock_on_either_side_widens(state: LockState, which: int) -> None:
    sides = [side(OLD), side(OLD)]
    sides[which] = side(OLD, state=state, messages=("why",))
    result = subject(sides[0], sides[1])
    assert result.effect is Effect.WIDENS
    (caveat,) = result.caveats
    assert (caveat.side, caveat.state, caveat.messages) == (("base", "head")[which], state, ("why",))


def test_lock_from_other_release_widens_only_in_head() -> None:
    other = side(OLD, state=LockState.OTHER_RELEASE)
    assert subject(other, side(OLD)).effect is Effect.NEUTRAL
    assert subject(side(OLD), other).effect is Effect.WIDENS
    assert subject(other, other).effect is Effect.WIDENS


def test_new_agent_widens_and_removed_agent_narrows() -> None:
    new, removed = subject(None, side(OLD)), subject(side(OLD), None)
    assert (new.kind, new.effect) == (ChangeKind.ADDED, Effect.WIDENS)
    assert (removed.kind, removed.effect) == (ChangeKind.REMOVED, Effect.NARROWS)


def test_orphaned_lock_is_removed_but_uncertain() -> None:
    host = Fact(topics.HOST, "", "https://example.com:443")
    result = subject(side(host), SubjectSnapshot(LockState.ORPHANED, committed=lambda: (host,)))
    assert (result.kind, result.effect) == (ChangeKind.REMOVED, Effect.WIDENS)
    assert [change.kind for change in result.changes] == [ChangeKind.REMOVED]


def test_unexplained_file_difference_widens() -> None:
    before, after = side(OLD), side(OLD)
    result = subject(
        before, SubjectSnapshot(LockState.CURRENT, (), {"lock": b"other"}, after.prepared, after.committed)
    )
    assert [change.topic for change in result.changes] == [topics.OTHER]
    assert result.effect is Effect.WIDENS


def test_rendering_stale_lock_gives_lock_only_change() -> None:
    stale = SubjectSnapshot(LockState.STALE, (), {"lock": b"new"}, lambda: (NEW,), lambda: (OLD,))
    result = subject(
        stale, SubjectSnapshot(LockState.CURRENT, (), {"lock": b"new"}, lambda: (NEW,), lambda: (NEW,))
    )
    (change,) = result.changes
    assert (change.topic, change.lock_only) == (topics.PROMPT, True)


def test_unrendered_edit_is_reported_once() -> None:
    stale = SubjectSnapshot(LockState.STALE, (), {"lock": b"new"}, lambda: (NEW,), lambda: (OLD,))
    (change,) = subject(side(OLD), stale).changes
    assert (change.topic, change.lock_only) == (topics.PROMPT, False)


def test_locks_are_compared_if_compilation_fails() -> None:
    failed = SubjectSnapshot(LockState.FAILED, ("why",), committed=lambda: (OLD,))
    result = subject(failed, side(NEW))
    assert [(change.topic, change.lock_only) for change in result.changes] == [(topics.PROMPT, True)]
    assert result.effect is Effect.WIDENS


STATES: list[tuple[list[Reason], LockState]] = [
    ([], LockState.CURRENT),
    ([Reason.LOCK_MISSING], LockState.MISSING),
    ([Reason.LOCK_STALE], LockState.STALE),
    ([Reason.LOCK_INVALID], LockState.DAMAGED),
    ([Reason.LOCK_CONFLICT], LockState.DAMAGED),
    ([Reason.OUTPUT_DRIFT], LockState.DAMAGED),
    ([Reason.LOCK_STALE, Reason.OUTPUT_DRIFT], LockState.DAMAGED),
    ([Reason.ARTIFACT_DIGEST_MISMATCH], LockState.DAMAGED),
]


@pytest.mark.parametrize(("reasons", "state"), STATES)
def test_lock_state_follows_diagnostics(reasons: list[Reason], state: LockState) -> None:
    assert classify_lock([Diagnostic(reason, "m") for reason in reasons]) is state


def test_warning_does_not_affect_lock_state() -> None:
    assert classify_lock([Diagnostic(Reason.OUTPUT_DRIFT, "m", Severity.WARNING)]) is LockState.CURRENT


def test_verdict(snapshot: SnapshotAssertion) -> None:
    added, removed = subject(None, side(OLD)), subject(side(OLD), None)
    reviews = {
        "no agents": Review(BASE, HEAD),
        "unchanged": review(same=3),
        "every effect": review(added, removed, subject(side(OLD), side(NEW)), same=1),
        "plural": review(removed, removed),
        "mixed types": review(added, subject(None, side(OLD), "ops/agent", SubjectType.PLATFORM_AGENT)),
        "upgrade": review(subject(side(OLD, state=LockState.OTHER_RELEASE), side(OLD))),
        "stale lock": review(subject(side(OLD), side(OLD, state=LockState.STALE)), same=1),
    }
    assert {name: format_verdict(result) for name, result in reviews.items()} == snapshot


def test_stale_lock_makes_review_differ_and_widen() -> None:
    result = review(subject(side(OLD), side(OLD, state=LockState.STALE)), same=1)
    assert (result.differs, result.widens) == (True, True)
