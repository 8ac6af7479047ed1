"""Inject every fault into every driver call of every operation."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import cache
from unittest.mock import patch

import pytest

from kagent_apply.model.errors import DriverRejectedError, Reason, StatusCode
from kagent_apply.model.instance import FailureReason, Operation, State
from kagent_apply.operations.errors import OperationError
from kagent_apply.operations.events import OperationEvent, Phase, PhaseResult
from kagent_apply.operations.service import Operations
from kagent_apply.substrate.driver import ActorDriver, ActorState
from tests.apply.operations.memory_compute import Trouble
from tests.apply.operations.scene import ENDS, Scene, at_once

ACTOR_FAULTS = {
    Trouble.CRASHED: FailureReason.ACTOR_CRASHED,
    Trouble.GONE: FailureReason.ACTOR_MISSING,
    Trouble.REPLACED: FailureReason.ACTOR_MISMATCH,
    Trouble.OTHERS: FailureReason.ACTOR_MISMATCH,
}
"""The failure reason if a read detects the fault. In later calls, a replaced actor appears as missing."""


STATUSES = {
    Trouble.NO_ANSWER: StatusCode.UNAVAILABLE,
    Trouble.LOST_ANSWER: StatusCode.UNAVAILABLE,
    Trouble.REFUSED: StatusCode.FAILED_PRECONDITION,
    Trouble.DENIED: StatusCode.UNAVAILABLE,
    Trouble.NOT_READY: StatusCode.UNAVAILABLE,
}
"""The status returned for faults that do not affect an actor."""


@dataclass(frozen=True)
class Case:
    """A fault in one call of a two-member operation."""

    operation: Operation
    place: int
    call: str
    trouble: Trouble
    recovered: bool = False

    def __str__(self) -> str:
        where = f"{self.operation.name}, call {self.place} ({self.call})"
        return f"{where}: {self.trouble}" + (", then recovered" if self.recovered else "")


@cache
def _calls(operation: Operation) -> list[str]:
    scene = Scene(2)
    scene.until(operation)
    scene.ask(scene.process(), operation)
    return [call for call, _ in scene.compute.calls]


def _cases() -> Iterator[Case]:
    for operation in Operation:
        for place, call in enumerate(_calls(operation)):
            for trouble in Trouble:
                if (trouble is Trouble.NOT_READY) <= (call == "prepare"):
                    yield Case(operation, place, call, trouble)
                    yield Case(operation, place, call, trouble, recovered=True)


CASES = [case for case in _cases() if not case.recovered or case.trouble in STATUSES]


def _is_abandoned(case: Case) -> bool:
    return case.operation is not Operation.CREATE and case.call == "actor"


def _reason(case: Case) -> FailureReason | None:
    """Return the expected failure reason, or None if the instance should not fail."""
    if case.operation is Operation.CREATE and case.trouble is Trouble.REFUSED:
        return FailureReason.ACTOR_REFUSED
    if case.trouble not in ACTOR_FAULTS or case.call == "prepare":
        return None
    if case.call == "create":  # The actor does not exist yet, so only a name clash matters.
        return FailureReason.ACTOR_MISMATCH if case.trouble is Trouble.OTHERS else None
    if case.operation is Operation.DELETE:
        others = case.trouble in {Trouble.REPLACED, Trouble.OTHERS} and case.call == "actor"
        return FailureReason.ACTOR_MISMATCH if others else None
    if case.trouble is Trouble.CRASHED and case.call == "restrict":
        return FailureReason.ACTOR_CRASHED  # Detected by the following resume.
    read = case.call == "actor" or case.trouble is Trouble.CRASHED
    return ACTOR_FAULTS[case.trouble] if read else FailureReason.ACTOR_MISSING


RETRYABLE_REASONS = {
    *(Reason.SUBSTRATE_REFUSED, Reason.SUBSTRATE_DENIED, Reason.SUBSTRATE_UNAVAILABLE),
    Reason.TEMPLATES_NOT_READY,
}
"""Reasons for errors that do not fail the instance."""


def _try_request(scene: Scene, operation: Operation) -> OperationError | None:
    try:
        given = scene.ask(scene.process(), operation)
    except OperationError as error:
        return error
    assert given.status.state is ENDS[operation]
    return None


@pytest.mark.parametrize("case", CASES, ids=str)
def test_fault_at_each_call(case: Case) -> None:
    scene = Scene(2)
    scene.until(case.operation)
    state = None if case.operation is Operation.CREATE else scene.instance().status.state
    scene.compute.trouble[case.place] = case.trouble
    error = _try_request(scene, case.operation)
    assert not scene.compute.trouble, "the call was not made"
    reason = _reason(case)
    if reason is not None:
        assert error is not None
        assert (error.status, error.reason) == (StatusCode.FAILED_PRECONDITION, reason)
        _assert_deletable(scene, case, reason)
    elif case.trouble in STATUSES:
        assert error is not None
        assert error.status is STATUSES[case.trouble]
        assert error.reason in RETRYABLE_REASONS
        _assert_completes(scene, case, state)
    else:
        assert error is None
    if scene.instance().status.state is not State.FAILED:
        scene.is_whole()


def _assert_deletable(scene: Scene, case: Case, reason: FailureReason) -> None:
    standing = scene.instance().status
    assert (standing.state, standing.operation) == (State.FAILED, None)
    assert standing.failure is not None
    assert standing.failure.reason is reason
    others = {
        name: actor for name, actor in scene.compute.actors.items() if actor.uid in scene.compute.foreign
    }
    deletion = _try_request(scene, Operation.DELETE)
    assert {name: scene.compute.actors.get(name) for name in others} == others, (
        "an unrelated Actor was modified"
    )
    if others:
        assert deletion is not None
        assert deletion.reason is FailureReason.ACTOR_MISMATCH
        for name in others:
            del scene.compute.actors[name]
        assert _try_request(scene, Operation.DELETE) is None
    else:
        assert deletion is None
    assert not scene.compute.actors


def _assert_completes(scene: Scene, case: Case, state: State | None) -> None:
    standing = scene.instance().status
    recovered = case.recovered and not _is_abandoned(case)
    if _is_abandoned(case):
        assert (standing.state, standing.operation, standing.issued) == (state, None, False)
        assert scene.instance().lease is None
        scene.is_whole()
    else:
        assert (standing.operation, standing.issued) == (case.operation, True)
    if recovered:
        scene.settle()
    else:
        assert _try_request(scene, case.operation) is None
    assert scene.instance().status.state is ENDS[case.operation]


@pytest.mark.parametrize(
    ("trouble", "outcome"),
    [
        (Trouble.DENIED, PhaseResult.DENIED),
        (Trouble.NO_ANSWER, PhaseResult.UNAVAILABLE),
        (Trouble.NOT_READY, PhaseResult.UNAVAILABLE),
        (Trouble.REFUSED, PhaseResult.FAILED),
        (None, PhaseResult.DONE),
    ],
)
def test_event_reports_outcome_of_attempt(trouble: Trouble | None, outcome: PhaseResult) -> None:
    scene, events = Scene(), list[OperationEvent]()
    scene.compute.trouble = {0: trouble} if trouble else {}
    try:
        scene.ask(scene.process(on_event=events.append), Operation.CREATE)
        told = ""
    except OperationError as error:
        told = error.message
    assert (events[-1].phase, events[-1].outcome, events[-1].problem) == (Phase.WHOLE, outcome, told)


@pytest.mark.parametrize("operation", Operation)
def test_replica_with_wrong_target_does_not_fail_instance(operation: Operation) -> None:
    """After a mistyped `--target` is corrected, the operation must be able to continue."""
    scene = Scene(2)
    scene.until(operation)
    scene.compute.trouble[len(_calls(operation)) - 1] = Trouble.NO_ANSWER
    _try_request(scene, operation)
    scene.seconds.now += 2 * scene.limits.lease_seconds

    def none_of(_target: str) -> ActorDriver:
        raise DriverRejectedError("the revision is for another target", "give another `--target`")

    mistaken = Operations(scene.store, scene.revisions, none_of, clock=scene.seconds.clock(), submit=at_once)
    with pytest.raises(OperationError) as refused:
        scene.ask(mistaken, operation)
    assert (refused.value.status, refused.value.reason) == (
        StatusCode.FAILED_PRECONDITION,
        Reason.SUBSTRATE_REFUSED,
    )
    assert scene.instance().status.operation is operation
    scene.settle()
    assert scene.instance().status.state is ENDS[operation]
    scene.is_whole()


def test_resumed_create_detects_lost_actor() -> None:
    scene = Scene(3)
    scene.compute.trouble[4] = Trouble.NO_ANSWER  # The first call after the UIDs are stored.
    _try_request(scene, Operation.CREATE)
    gone = next(iter(scene.compute.actors))
    del scene.compute.actors[gone]
    error = _try_request(scene, Operation.CREATE)
    assert error is not None
    assert (error.reason, error.message) == (
        "ActorMissing",
        "the Actor for `billing/ledger` no longer exists",
    )
    assert scene.compute.made[gone] == 1


@pytest.mark.parametrize("operation", Operation)
def test_persistent_error_is_returned_to_every_caller(operation: Operation) -> None:
    scene = Scene()
    scene.until(operation)
    for _ in range(3):
        scene.compute.trouble[len(scene.compute.calls)] = Trouble.NO_ANSWER
        error = _try_request(scene, operation)
        assert error is not None
        assert (error.status, error.message) == (StatusCode.UNAVAILABLE, "Substrate does not answer")


FAILING_STATES = {
    Operation.SUSPEND: {
        ActorState.CRASHED: FailureReason.ACTOR_CRASHED,
        ActorState.DELETING: FailureReason.ACTOR_MISSING,
    },
    Operation.RESUME: {
        ActorState.CRASHED: FailureReason.ACTOR_CRASHED,
        ActorState.DELETING: FailureReason.ACTOR_MISSING,
    },
    Operation.DELETE: {},
}
"""Actor states that fail each operation. It succeeds from all other states."""


@pytest.mark.parametrize("state", ActorState)
@pytest.mark.parametrize("operation", FAILING_STATES)
def test_operation_handles_every_actor_state(operation: Operation, state: ActorState) -> None:
    scene = Scene(2)
    scene.until(operation)
    for name, actor in scene.compute.actors.items():
        scene.compute.actors[name] = replace(actor, state=state)
    error = _try_request(scene, operation)
    assert (error.reason if error else None) == FAILING_STATES[operation].get(state)
    if error is None:
        scene.is_whole()


@pytest.mark.parametrize(
    ("operation", "call", "state"),
    [
        (Operation.CREATE, "resume", ActorState.RESUMING),
        (Operation.RESUME, "resume", ActorState.SUSPENDED),
        (Operation.SUSPEND, "suspend", ActorState.SUSPENDING),
    ],
)
def test_incomplete_transition_is_not_reported_as_success(
    operation: Operation, call: str, state: ActorState
) -> None:
    scene = Scene()
    scene.until(operation)
    with patch.object(scene.compute, call, lambda actor, timeout: replace(actor, state=state)):
        error = _try_request(scene, operation)
    assert error is not None
    assert (error.status, scene.instance().status.operation) == (StatusCode.UNAVAILABLE, operation)
    scene.settle()
    scene.is_whole()


def test_timed_out_call_repeats_until_step_timeout() -> None:
    scene = Scene()
    scene.compute.trouble = dict.fromkeys(range(30), Trouble.SLOW)
    error = _try_request(scene, Operation.CREATE)
    assert error is not None
    assert error.status is StatusCode.UNAVAILABLE
    assert 120 <= scene.seconds.now <= 135
    assert scene.instance().status.operation is Operation.CREATE
