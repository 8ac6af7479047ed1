"""Test every transition of the instance state machine."""

from __future__ import annotations

from dataclasses import replace
from typing import cast

import pytest

from kagent_apply.model.errors import Reason, StatusCode
from kagent_apply.model.instance import (
    AgentName,
    Failure,
    FailureReason,
    LifecycleStatus,
    Operation,
    Reservation,
    State,
    admits_messages,
)
from kagent_apply.model.lifecycle import (
    FAILURE_REASONS,
    AlreadyDone,
    Claimed,
    Joined,
    Outcome,
    Rejected,
    abandon,
    begin,
    begin_creation,
    fail,
    finish,
    issue,
)

AGENT = AgentName("payments", "python", "triage")
GONE = Failure(FailureReason.ACTOR_MISSING, "the Actor of the root is gone")
MISMATCH = Failure(FailureReason.ACTOR_MISMATCH, "the Actor of the root has another template")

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
"""Every reachable combination of state and operation."""

TABLE = """
                          | create again        | suspend   | resume    | delete
none                      | claimed             | NOT_FOUND | NOT_FOUND | NOT_FOUND
creating                  | joined              | ABORTED   | ABORTED   | ABORTED
ready                     | alreadydone         | claimed   | ABORTED   | claimed
ready, to be suspended    | alreadydone         | joined    | ABORTED   | ABORTED
ready, to be deleted      | alreadydone         | ABORTED   | ABORTED   | joined
suspended                 | FAILED_PRECONDITION | ABORTED   | claimed   | claimed
suspended, to be resumed  | FAILED_PRECONDITION | ABORTED   | joined    | ABORTED
suspended, to be deleted  | FAILED_PRECONDITION | ABORTED   | ABORTED   | joined
failed                    | FAILED_PRECONDITION | ABORTED   | ABORTED   | claimed
failed, to be deleted     | FAILED_PRECONDITION | ABORTED   | ABORTED   | joined
deleting                  | FAILED_PRECONDITION | ABORTED   | ABORTED   | joined
deleted                   | FAILED_PRECONDITION | NOT_FOUND | NOT_FOUND | NOT_FOUND
"""
ROWS = [[cell.strip() for cell in line.split("|")] for line in TABLE.strip("\n").splitlines()]
CASES = [
    pytest.param(row[0], operation, expected, id=f"{operation.name} of {row[0]}")
    for row in ROWS[1:]
    for operation, expected in zip(Operation, row[1:], strict=True)
]


def _request(operation: Operation, found: LifecycleStatus | None, *, prepared: bool = True) -> Outcome:
    if operation is Operation.CREATE:
        reserved = Reservation(AGENT, found) if found else None
        return begin_creation(AGENT, reserved, prepared=prepared)
    return begin(operation, found)


def _outcome_name(outcome: Outcome) -> str:
    return str(outcome.code) if isinstance(outcome, Rejected) else type(outcome).__name__.lower()


def test_table_covers_every_status() -> None:
    assert [row[0] for row in ROWS[1:]] == list(STATUSES)


@pytest.mark.parametrize(("standing", "operation", "expected"), CASES)
def test_outcome_matches_table(standing: str, operation: Operation, expected: str) -> None:
    found = STATUSES[standing]
    outcome = _request(operation, found)
    assert _outcome_name(outcome) == expected
    if isinstance(outcome, Joined | AlreadyDone):
        assert outcome.status is found
    elif isinstance(outcome, Claimed):
        number = found.claim if found else 0
        begun = found or LifecycleStatus(State.CREATING)
        assert outcome.status == replace(begun, operation=operation, claim=number + 1)


@pytest.mark.parametrize(("standing", "operation", "expected"), CASES)
@pytest.mark.parametrize("issued", [False, True])
def test_delete_preempts_stalled_operation(
    standing: str, operation: Operation, expected: str, issued: bool
) -> None:
    found = STATUSES[standing]
    if found is None or operation is Operation.CREATE:
        return
    found = replace(found, issued=issued and found.operation is not None)
    outcome = begin(operation, found, stalled=True)
    if operation is Operation.DELETE is not found.operation and found.operation is not None:
        assert expected == "ABORTED"
        assert outcome == Claimed(replace(found, operation=operation, claim=found.claim + 1))
    else:
        assert _outcome_name(outcome) == expected


@pytest.mark.parametrize("standing", [name for name, found in STATUSES.items() if found])
def test_request_id_cannot_be_reused_for_another_agent(standing: str) -> None:
    found = STATUSES[standing]
    assert found is not None
    outcome = begin_creation(replace(AGENT, harness="claude"), Reservation(AGENT, found), prepared=True)
    assert outcome == Rejected(
        StatusCode.ALREADY_EXISTS,
        Reason.REQUEST_ID_USED,
        "`request_id` was used for another agent",
        "create an instance with another `request_id`",
    )


@pytest.mark.parametrize("standing", STATUSES)
def test_only_new_instance_requires_revision(standing: str) -> None:
    with_it, without = (_request(Operation.CREATE, STATUSES[standing], prepared=now) for now in (True, False))
    if standing == "none":
        assert _outcome_name(without) == "FAILED_PRECONDITION"
    else:
        assert without == with_it


REJECTIONS = [
    (Operation.SUSPEND, "none", "there is no such AgentInstance", "list those of the namespace"),
    (
        Operation.DELETE,
        "creating",
        "`CREATE` of the AgentInstance is under way",
        "wait until it has ended; one that has trouble gives way when you ask again between two attempts",
    ),
    (
        Operation.SUSPEND,
        "creating",
        "`CREATE` of the AgentInstance is under way",
        "wait until it has ended",
    ),
    (
        Operation.SUSPEND,
        "suspended",
        "`SUSPEND` needs an AgentInstance that is `READY`, and it is `SUSPENDED`",
        "there is nothing to do",
    ),
    (
        Operation.RESUME,
        "ready",
        "`RESUME` needs an AgentInstance that is `SUSPENDED`, and it is `READY`",
        "there is nothing to do",
    ),
    (
        Operation.RESUME,
        "failed",
        "`RESUME` needs an AgentInstance that is `SUSPENDED`, and it is `FAILED`",
        "see its `failure`, and delete it",
    ),
    (Operation.CREATE, "suspended", "the AgentInstance of `request_id` is `SUSPENDED`", "resume it"),
    (
        Operation.CREATE,
        "failed",
        "the AgentInstance of `request_id` is `FAILED`",
        "see its `failure`, delete it, and create an instance with another `request_id`",
    ),
    (
        Operation.CREATE,
        "deleting",
        "the AgentInstance of `request_id` is `DELETING`",
        "create an instance with another `request_id`",
    ),
    (
        Operation.CREATE,
        "deleted",
        "the AgentInstance of `request_id` is `DELETED`",
        "create an instance with another `request_id`",
    ),
]


@pytest.mark.parametrize(("operation", "standing", "message", "hint"), REJECTIONS)
def test_rejection_message(operation: Operation, standing: str, message: str, hint: str) -> None:
    outcome = _request(operation, STATUSES[standing])
    assert isinstance(outcome, Rejected)
    assert (outcome.message, outcome.hint) == (message, hint)


REASONS = {
    "NOT_FOUND": {Reason.INSTANCE_NOT_FOUND},
    "ABORTED": {Reason.OPERATION_IN_PROGRESS, Reason.WRONG_STATE},
    "FAILED_PRECONDITION": {Reason.WRONG_STATE},
}


@pytest.mark.parametrize(("standing", "operation", "expected"), CASES)
def test_reason_distinguishes_busy_from_wrong_state(
    standing: str, operation: Operation, expected: str
) -> None:
    found = STATUSES[standing]
    outcome = _request(operation, found)
    if not isinstance(outcome, Rejected):
        return
    assert outcome.reason in REASONS[expected]
    assert (
        found is None
        or expected != "ABORTED"
        or (outcome.reason is Reason.WRONG_STATE) == (not found.operation)
    )


IN_PROGRESS = {name: found for name, found in STATUSES.items() if found and found.operation}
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


@pytest.mark.parametrize("standing", IN_PROGRESS)
def test_finish_sets_end_state_and_keeps_claim_number(standing: str) -> None:
    mine = IN_PROGRESS[standing]
    assert finish(mine, mine) == LifecycleStatus(ENDS[standing], claim=mine.claim)


@pytest.mark.parametrize("standing", IN_PROGRESS)
def test_what_was_not_issued_is_expected_up_but_for_a_creation(standing: str) -> None:
    mine = IN_PROGRESS[standing]
    before = STATUSES[STATUS_AFTER_ABANDON.get(standing, standing)]
    assert before is not None
    assert abandon(mine, mine) == replace(before, claim=mine.claim)


@pytest.mark.parametrize("standing", IN_PROGRESS)
def test_issued_operation_can_be_joined_but_not_abandoned(standing: str) -> None:
    mine = IN_PROGRESS[standing]
    issued = issue(mine, mine)
    assert isinstance(issued, LifecycleStatus)
    assert issued.issued
    assert issued.failure is None
    assert issued.state is (State.DELETING if mine.operation is Operation.DELETE else mine.state)
    assert issue(issued, mine) == abandon(issued, mine) == issued
    assert mine.operation is not None
    assert _request(mine.operation, issued) == Joined(issued)


@pytest.mark.parametrize("standing", IN_PROGRESS)
@pytest.mark.parametrize("reason", FailureReason)
def test_fail_accepts_only_reasons_valid_for_operation(standing: str, reason: FailureReason) -> None:
    mine = IN_PROGRESS[standing]
    failure = Failure(reason, "as it is")
    assert mine.operation is not None
    if reason in FAILURE_REASONS[mine.operation]:
        assert fail(mine, mine, failure) == LifecycleStatus(State.FAILED, claim=mine.claim, failure=failure)
    else:
        with pytest.raises(ValueError, match="not a valid failure reason"):
            fail(mine, mine, failure)


@pytest.mark.parametrize("standing", IN_PROGRESS)
def test_second_worker_sees_first_workers_result(standing: str) -> None:
    mine = IN_PROGRESS[standing]
    ended = finish(mine, mine)
    assert isinstance(ended, LifecycleStatus)
    assert finish(ended, mine) is ended
    assert isinstance(fail(ended, mine, MISMATCH), Rejected)
    failed = fail(mine, mine, MISMATCH)
    assert isinstance(failed, LifecycleStatus)
    assert _outcome_name(cast("Rejected", finish(failed, mine))) == "ABORTED"


@pytest.mark.parametrize("standing", IN_PROGRESS)
def test_stale_worker_cannot_end_later_operation(standing: str) -> None:
    mine = IN_PROGRESS[standing]
    later = replace(mine, claim=mine.claim + 2)
    assert all(isinstance(step(later, mine), Rejected) for step in (issue, finish))
    assert isinstance(fail(later, mine, MISMATCH), Rejected)
    assert abandon(later, mine) is later


@pytest.mark.parametrize("standing", [found for found in STATUSES.values() if found])
def test_admits_messages_only_when_ready_and_idle(standing: LifecycleStatus) -> None:
    assert admits_messages(standing) == (standing == STATUSES["ready"])
