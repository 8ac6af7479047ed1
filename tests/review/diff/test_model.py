"""Tests for lock states, caveats and the verdict."""

from __future__ import annotations

import pytest
from kagent_review.diff.locks import classify_lock
from syrupy.assertion import SnapshotAssertion

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.review.changes import ChangeKind, Effect
from kagent_render.review.model import (
    LockState,
    Review,
    SubjectType,
    make_subject,
)
from kagent_render.review.report.verdict import format_verdict
from tests.review.diff.builders import BASE, HEAD, PAIR, edited, review, side, subject


def test_identical_snapshots_give_no_subject() -> None:
    assert make_subject(SubjectType.AGENT, PAIR, "", side(), side(), ()) is None


UNCERTAIN_STATES = [state for state in LockState if state not in (LockState.CURRENT, LockState.OTHER_RELEASE)]


@pytest.mark.parametrize("state", UNCERTAIN_STATES)
@pytest.mark.parametrize("which", [0, 1])
def test_outdated_lock_on_either_side_widens(state: LockState, which: int) -> None:
    sides = [side(), side()]
    sides[which] = side(state=state, messages=("why",))
    result = subject(sides[0], sides[1])
    assert result.effect is Effect.WIDENS
    (caveat,) = result.caveats
    assert (caveat.side, caveat.state, caveat.messages) == (("base", "head")[which], state, ("why",))


def test_lock_from_other_release_widens_only_in_head() -> None:
    other = side(state=LockState.OTHER_RELEASE)
    assert subject(other, side()).effect is Effect.NEUTRAL
    assert subject(side(), other).effect is Effect.WIDENS
    assert subject(other, other).effect is Effect.WIDENS


def test_new_agent_widens_and_removed_agent_narrows() -> None:
    new, removed = subject(None, side()), subject(side(), None)
    assert (new.kind, new.effect) == (ChangeKind.ADDED, Effect.WIDENS)
    assert (removed.kind, removed.effect) == (ChangeKind.REMOVED, Effect.NARROWS)


def test_orphaned_lock_is_removed_but_uncertain() -> None:
    result = subject(side(), side(LockState.ORPHANED))
    assert (result.kind, result.effect) == (ChangeKind.REMOVED, Effect.WIDENS)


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
    added, removed = subject(None, side()), subject(side(), None)
    reviews = {
        "no agents": Review(BASE, HEAD),
        "unchanged": review(same=3),
        "every effect": review(added, removed, edited({"prompt": "a"}, {"prompt": "b"}), same=1),
        "plural": review(removed, subject(side(), None, "team/runtime/other")),
        "mixed types": review(added, subject(None, side(), "ops/agent", SubjectType.PLATFORM_AGENT)),
        "upgrade": review(subject(side(state=LockState.OTHER_RELEASE), side())),
        "stale lock": review(subject(side(), side(state=LockState.STALE)), same=1),
    }
    assert {name: format_verdict(result) for name, result in reviews.items()} == snapshot


def test_stale_lock_makes_review_differ_and_widen() -> None:
    result = review(subject(side(), side(state=LockState.STALE)), same=1)
    assert (result.differs, result.widens) == (True, True)
