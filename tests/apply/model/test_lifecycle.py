"""Test every transition of the instance state machine."""

from __future__ import annotations

from dataclasses import replace
from typing import cast

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_apply.model.errors import RefusedError, RpcReason, StatusCode
from kagent_apply.model.instance import (
    AgentName,
    FailureReason,
    InstanceFailure,
    LifecycleStatus,
    Operation,
    State,
    admits_messages,
    identify_operation,
)
from kagent_apply.model.lifecycle import (
    AlreadyDone,
    Claimed,
    Joined,
    Outcome,
    abandon,
    begin,
    fail,
    finish,
    issue,
    repeat_creation,
)

AGENT = AgentName("payments", "python", "triage")
GONE = InstanceFailure(FailureReason.ACTOR_MISSING, "the Actor of the root is gone")
MISMATCH = InstanceFailure(FailureReason.ACTOR_MISMATCH, "the Actor of the root has another template")

STATUSES = {
    "none": None,
    "creating": LifecycleStatus(State.CREATING, Operation.CREATE, 1),
    "ready": LifecycleStatus(State.READY, None, 1),
    "ready, to be suspended": LifecycleStatus(State.READY, Operation.SUSPEND, 2),
    "ready, to be deleted": LifecycleStatus(State.READY, Operation.DELETE, 2),
    "suspended": LifecycleStatus(State.SUSPENDED, None, 2),
    "suspended, to be resumed": LifecycleStatus(State.SUSPENDED, Operation.RESUME, 3),
    "suspended, to be deleted": LifecycleStatus(State.SUSPENDED, Operation.DELETE, 3),
    "failed": LifecycleStatus(State.FAILED, None, 2, failure=GONE),
    "failed, to be deleted": LifecycleStatus(State.FAILED, Operation.DELETE, 3, failure=GONE),
    "deleting": LifecycleStatus(State.DELETING, Operation.DELETE, 3, issued=True),
    "deleted": LifecycleStatus(State.DELETED, None, 3),
}
"""Every reachable combination of state and operation, except CHECKPOINT, which has its own test."""

TABLE = """
                          | create again        | suspend   | resume    | delete    | checkpoint
none                      | -                   | NOT_FOUND | NOT_FOUND | NOT_FOUND | NOT_FOUND
creating                  | joined              | ABORTED   | ABORTED   | ABORTED   | ABORTED
ready                     | alreadydone         | claimed   | ABORTED   | claimed   | claimed
ready, to be suspended    | alreadydone         | joined    | ABORTED   | ABORTED   | ABORTED
ready, to be deleted      | alreadydone         | ABORTED   | ABORTED   | joined    | ABORTED
suspended                 | FAILED_PRECONDITION | ABORTED   | claimed   | claimed   | claimed
suspended, to be resumed  | FAILED_PRECONDITION | ABORTED   | joined    | ABORTED   | ABORTED
suspended, to be deleted  | FAILED_PRECONDITION | ABORTED   | ABORTED   | joined    | ABORTED
failed                    | FAILED_PRECONDITION | ABORTED   | ABORTED   | claimed   | ABORTED
failed, to be deleted     | FAILED_PRECONDITION | ABORTED   | ABORTED   | joined    | ABORTED
deleting                  | FAILED_PRECONDITION | ABORTED   | ABORTED   | joined    | ABORTED
deleted                   | FAILED_PRECONDITION | NOT_FOUND | NOT_FOUND | NOT_FOUND | NOT_FOUND
"""
ROWS = [[cell.strip() for cell in line.split("|")] for line in TABLE.strip("\n").splitlines()]
CASES = [
    pytest.param(row[0], operation, expected, id=f"{operation.name} of {row[0]}")
    for row in ROWS[1:]
    for operation, expected in zip(Operation, [*row[1:], row[-1]], strict=True)  # UPDATE is like CHECKPOINT
    if expected != "-"
]


def _request(operation: Operation, current: LifecycleStatus | None) -> Outcome:
    if operation is Operation.CREATE:
        assert current is not None
        return repeat_creation(current, same_agent=True)
    return begin(operation, current)


def _outcome_name(outcome: Outcome) -> str:
    return str(outcome.status) if isinstance(outcome, RefusedError) else type(outcome).__name__.lower()


def test_table_covers_every_status() -> None:
    assert [row[0] for row in ROWS[1:]] == list(STATUSES)


@pytest.mark.parametrize(("status", "operation", "expected"), CASES)
def test_outcome_matches_table(status: str, operation: Operation, expected: str) -> None:
    current = STATUSES[status]
    outcome = _request(operation, current)
    assert _outcome_name(outcome) == expected
    if isinstance(outcome, Joined | AlreadyDone):
        assert outcome.status is current
    elif isinstance(outcome, Claimed):
        number = current.operation_number if current else 0
        started = current or LifecycleStatus(State.CREATING)
        assert outcome.status == replace(started, operation=operation, operation_number=number + 1)


@pytest.mark.parametrize(("status", "operation", "expected"), CASES)
@pytest.mark.parametrize("issued", [False, True])
def test_delete_preempts_stalled_operation(
    status: str, operation: Operation, expected: str, issued: bool
) -> None:
    current = STATUSES[status]
    if current is None or operation is Operation.CREATE:
        return
    current = replace(current, issued=issued and current.operation is not None)
    outcome = begin(operation, current, stalled=True)
    if operation is Operation.DELETE is not current.operation and current.operation is not None:
        assert expected == "ABORTED"
        assert outcome == Claimed(
            replace(current, operation=operation, operation_number=current.operation_number + 1)
        )
    else:
        assert _outcome_name(outcome) == expected


@pytest.mark.parametrize("status", [name for name, current in STATUSES.items() if current])
def test_request_id_cannot_be_reused_for_another_agent(status: str) -> None:
    current = STATUSES[status]
    assert current is not None
    outcome = repeat_creation(current, same_agent=False)
    assert isinstance(outcome, RefusedError)
    assert (outcome.status, outcome.reason) == (StatusCode.ALREADY_EXISTS, RpcReason.REQUEST_ID_USED)


REJECTIONS = [
    (Operation.SUSPEND, "none"),
    (Operation.DELETE, "creating"),
    (Operation.SUSPEND, "creating"),
    (Operation.SUSPEND, "suspended"),
    (Operation.RESUME, "ready"),
    (Operation.RESUME, "failed"),
    (Operation.CREATE, "suspended"),
    (Operation.CREATE, "failed"),
    (Operation.CREATE, "deleting"),
    (Operation.CREATE, "deleted"),
]


@pytest.mark.parametrize(("operation", "status"), REJECTIONS)
def test_rejection_message(operation: Operation, status: str, snapshot: SnapshotAssertion) -> None:
    outcome = _request(operation, STATUSES[status])
    assert isinstance(outcome, RefusedError)
    assert f"{outcome.reason}: {outcome.message} ({outcome.hint})" == snapshot


REASONS = {
    "NOT_FOUND": {RpcReason.INSTANCE_NOT_FOUND},
    "ABORTED": {RpcReason.OPERATION_IN_PROGRESS, RpcReason.WRONG_STATE},
    "FAILED_PRECONDITION": {RpcReason.WRONG_STATE},
}


@pytest.mark.parametrize(("status", "operation", "expected"), CASES)
def test_reason_distinguishes_busy_from_wrong_state(status: str, operation: Operation, expected: str) -> None:
    current = STATUSES[status]
    outcome = _request(operation, current)
    if not isinstance(outcome, RefusedError):
        return
    assert outcome.reason in REASONS[expected]
    assert (
        current is None
        or expected != "ABORTED"
        or (outcome.reason is RpcReason.WRONG_STATE) == (not current.operation)
    )


IN_PROGRESS = {name: current for name, current in STATUSES.items() if current and current.operation}
STATUS_AFTER_ABANDON = {name: name.partition(",")[0] for name in IN_PROGRESS if "," in name}
ENDS = {
    "creating": State.READY,
    "ready, to be suspended": State.SUSPENDED,
    "ready, to be deleted": State.DELETED,
    "suspended, to be resumed": State.READY,
    "suspended, to be deleted": State.DELETED,
    "failed, to be deleted": State.DELETED,
    "deleting": State.DELETED,
}


@pytest.mark.parametrize("status", IN_PROGRESS)
def test_finish_sets_end_state_and_keeps_operation_number(status: str) -> None:
    claimed = IN_PROGRESS[status]
    assert finish(claimed, identify_operation(claimed)) == LifecycleStatus(
        ENDS[status], operation_number=claimed.operation_number
    )


@pytest.mark.parametrize("status", IN_PROGRESS)
def test_unissued_operation_can_be_abandoned_except_create(status: str) -> None:
    claimed = IN_PROGRESS[status]
    before = STATUSES[STATUS_AFTER_ABANDON.get(status, status)]
    assert before is not None
    assert abandon(claimed, identify_operation(claimed)) == replace(
        before, operation_number=claimed.operation_number
    )


@pytest.mark.parametrize("status", IN_PROGRESS)
def test_issued_operation_can_be_joined_but_not_abandoned(status: str) -> None:
    claimed = IN_PROGRESS[status]
    issued = issue(claimed, identify_operation(claimed))
    assert isinstance(issued, LifecycleStatus)
    assert issued.issued
    assert issued.failure is None
    assert issued.state is (State.DELETING if claimed.operation is Operation.DELETE else claimed.state)
    assert (
        issue(issued, identify_operation(claimed)) == abandon(issued, identify_operation(claimed)) == issued
    )
    assert claimed.operation is not None
    assert _request(claimed.operation, issued) == Joined(issued)


@pytest.mark.parametrize("status", IN_PROGRESS)
@pytest.mark.parametrize("reason", FailureReason)
def test_only_a_creation_can_fail(status: str, reason: FailureReason) -> None:
    claimed = IN_PROGRESS[status]
    failure = InstanceFailure(reason, "as it is")
    assert claimed.operation is not None
    if claimed.operation is Operation.CREATE:
        assert fail(claimed, identify_operation(claimed), failure) == LifecycleStatus(
            State.FAILED, operation_number=claimed.operation_number, failure=failure
        )
    else:
        with pytest.raises(ValueError, match="not a valid failure reason"):
            fail(claimed, identify_operation(claimed), failure)


@pytest.mark.parametrize("status", IN_PROGRESS)
def test_second_worker_sees_first_workers_result(status: str) -> None:
    claimed = IN_PROGRESS[status]
    ended = finish(claimed, identify_operation(claimed))
    assert isinstance(ended, LifecycleStatus)
    assert finish(ended, identify_operation(claimed)) is ended
    if claimed.operation is not Operation.CREATE:  # Only a creation can fail.
        return
    assert isinstance(fail(ended, identify_operation(claimed), MISMATCH), RefusedError)
    failed = fail(claimed, identify_operation(claimed), MISMATCH)
    assert isinstance(failed, LifecycleStatus)
    assert _outcome_name(cast("RefusedError", finish(failed, identify_operation(claimed)))) == "ABORTED"


@pytest.mark.parametrize("status", IN_PROGRESS)
def test_stale_worker_cannot_end_later_operation(status: str) -> None:
    claimed = IN_PROGRESS[status]
    later = replace(claimed, operation_number=claimed.operation_number + 2)
    assert all(isinstance(step(later, identify_operation(claimed)), RefusedError) for step in (issue, finish))
    if claimed.operation is Operation.CREATE:  # Only a creation can fail.
        assert isinstance(fail(later, identify_operation(claimed), MISMATCH), RefusedError)
    assert abandon(later, identify_operation(claimed)) is later


@pytest.mark.parametrize("status", [current for current in STATUSES.values() if current])
def test_admits_messages_only_when_ready_and_idle(status: LifecycleStatus) -> None:
    assert admits_messages(status) == (status == STATUSES["ready"])


@pytest.mark.parametrize("state", [State.READY, State.SUSPENDED])
def test_checkpoint_keeps_the_state_and_gives_way_only_to_a_deletion(state: State) -> None:
    saving = LifecycleStatus(state, Operation.CHECKPOINT, 2)
    deleting = LifecycleStatus(state, Operation.DELETE, 3)
    assert finish(saving, identify_operation(saving)) == LifecycleStatus(state, None, 2)
    assert isinstance(begin(Operation.DELETE, saving), RefusedError)
    assert begin(Operation.DELETE, saving, stalled=True) == Claimed(deleting)
    assert finish(deleting, identify_operation(saving)) == deleting
