"""Trigger every operation error and check its status, reason, message and hint."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_apply.instances.lease import OperationLimits
from kagent_apply.instances.waiting import _result_or_raise
from kagent_apply.model.errors import RefusedError, RpcReason, StatusCode
from kagent_apply.model.instance import (
    AgentName,
    FailureReason,
    InstanceName,
    LifecycleStatus,
    Operation,
    State,
    identify_operation,
)
from kagent_apply.model.requests import CreateRequest
from kagent_apply.store.interface import StoreError
from tests.apply.instances.memory_driver import Fault
from tests.apply.instances.scenario import CREATION, CREATOR, OPERATIONS, TIMEOUT, Scenario

Arrange = Callable[[], object]
"""Runs a scenario that raises RefusedError."""


def after_operations(operation: Operation, *before: Operation) -> Arrange:

    def arrange() -> object:
        scenario = Scenario()
        for each in before:
            scenario.request(scenario.process(), each)
        return scenario.request(scenario.process(), operation)

    return arrange


def with_fault(operation: Operation, fault: Fault, index: int = 0) -> Arrange:

    def arrange() -> object:
        scenario = Scenario()
        scenario.advance_to(operation)
        scenario.driver.faults[index] = fault
        return scenario.request(scenario.process(), operation)

    return arrange


def crashed_before_the_creation_is_retried() -> object:
    scenario = Scenario()
    scenario.driver.faults = {2: Fault.REQUEST_LOST, 4: Fault.CRASHED}
    with pytest.raises(RefusedError):
        scenario.request(scenario.process(), Operation.CREATE)
    return scenario.request(scenario.process(), Operation.CREATE)


def no_revision() -> object:
    scenario = Scenario()
    scenario.revisions.served = RefusedError(
        RpcReason.NO_REVISION_SERVES, "no revision of the agent serves", "commit its lock"
    )
    return scenario.request(scenario.process(), Operation.CREATE)


def ref_not_read() -> object:
    scenario = Scenario()
    scenario.revisions.served = RefusedError(RpcReason.REVISION_UNKNOWN, "the ref was not read", "retry")
    return scenario.request(scenario.process(), Operation.CREATE)


def used_for_another_agent() -> object:
    scenario = Scenario()
    scenario.request(scenario.process(), Operation.CREATE)
    other = CreateRequest(AgentName("payments", "python", "other"), CREATION.request_id)
    return scenario.process().create(CREATOR, other, TIMEOUT)


def unknown_instance() -> object:
    return Scenario().process().suspend(CREATOR, InstanceName("payments", "0" * 32), TIMEOUT)


def other_creator() -> object:
    scenario = Scenario()
    scenario.request(scenario.process(), Operation.CREATE)
    return scenario.process().delete("bob", scenario.instance_name(), TIMEOUT)


def operation_in_progress() -> object:
    scenario = Scenario()
    scenario.driver.faults[0] = Fault.REQUEST_LOST
    with pytest.raises(RefusedError):
        scenario.request(scenario.process(), Operation.CREATE)
    return scenario.request(scenario.process(), Operation.DELETE)


def after_waiting(claimed: LifecycleStatus, now: LifecycleStatus) -> Arrange:
    """Simulate a request that finds status `now` after waiting."""

    def arrange() -> object:
        scenario = Scenario()
        scenario.request(scenario.process(), Operation.CREATE)
        return _result_or_raise(replace(scenario.instance(), status=now), identify_operation(claimed))

    return arrange


def too_many_operations() -> object:
    process = Scenario(limits=OperationLimits(max_operations=1)).process(submit=lambda *_: None)
    with pytest.raises(RefusedError):
        process.create("first", CREATION, 10)
    return process.create("second", CREATION, 10)


def waited_for_too_long() -> object:
    scenario = Scenario()
    return scenario.request(scenario.process(submit=lambda *_: None), Operation.CREATE, timeout=5)


def while_stopping() -> object:
    scenario = Scenario()
    process = scenario.process()
    process.drain(0)
    return scenario.request(process, Operation.CREATE)


def without_a_store() -> object:
    scenario = Scenario()

    def hook(_moment: str, _call: str) -> None:
        raise StoreError("the database is unavailable")

    scenario.store.hook = hook
    return scenario.request(scenario.process(), Operation.CREATE)


def with_a_bug() -> object:
    scenario = Scenario()

    def hook(_moment: str, _call: str) -> None:
        raise KeyError("a secret")

    scenario.driver.hook = hook
    return scenario.request(scenario.process(), Operation.CREATE)


CLAIMED = LifecycleStatus(State.READY, Operation.SUSPEND, 2)
CREATE, SUSPEND, RESUME, DELETE = OPERATIONS
CASES: list[tuple[Arrange, StatusCode, RpcReason | FailureReason]] = [
    (no_revision, StatusCode.FAILED_PRECONDITION, RpcReason.NO_REVISION_SERVES),
    (ref_not_read, StatusCode.UNAVAILABLE, RpcReason.REVISION_UNKNOWN),
    (used_for_another_agent, StatusCode.ALREADY_EXISTS, RpcReason.REQUEST_ID_USED),
    (after_operations(CREATE, CREATE, SUSPEND), StatusCode.FAILED_PRECONDITION, RpcReason.WRONG_STATE),
    (after_operations(CREATE, CREATE, DELETE), StatusCode.FAILED_PRECONDITION, RpcReason.WRONG_STATE),
    (after_operations(RESUME, CREATE), StatusCode.ABORTED, RpcReason.WRONG_STATE),
    (after_operations(SUSPEND, CREATE, SUSPEND), StatusCode.ABORTED, RpcReason.WRONG_STATE),
    (after_operations(DELETE, CREATE, DELETE), StatusCode.NOT_FOUND, RpcReason.INSTANCE_NOT_FOUND),
    (unknown_instance, StatusCode.NOT_FOUND, RpcReason.INSTANCE_NOT_FOUND),
    (other_creator, StatusCode.NOT_FOUND, RpcReason.INSTANCE_NOT_FOUND),
    (operation_in_progress, StatusCode.ABORTED, RpcReason.OPERATION_IN_PROGRESS),
    (
        after_waiting(CLAIMED, LifecycleStatus(State.READY, None, 3)),
        StatusCode.ABORTED,
        RpcReason.OPERATION_SUPERSEDED,
    ),
    (
        after_waiting(CLAIMED, LifecycleStatus(State.READY, None, 2)),
        StatusCode.UNAVAILABLE,
        RpcReason.OPERATION_ABANDONED,
    ),
    (with_fault(CREATE, Fault.NOT_READY), StatusCode.UNAVAILABLE, RpcReason.TEMPLATES_NOT_READY),
    (with_fault(CREATE, Fault.REQUEST_LOST), StatusCode.UNAVAILABLE, RpcReason.SUBSTRATE_UNAVAILABLE),
    (with_fault(CREATE, Fault.DENIED), StatusCode.UNAVAILABLE, RpcReason.SUBSTRATE_DENIED),
    (with_fault(SUSPEND, Fault.REFUSED), StatusCode.FAILED_PRECONDITION, RpcReason.SUBSTRATE_REFUSED),
    (with_fault(CREATE, Fault.REFUSED), StatusCode.FAILED_PRECONDITION, FailureReason.ACTOR_REFUSED),
    (with_fault(CREATE, Fault.GONE, 2), StatusCode.FAILED_PRECONDITION, FailureReason.ACTOR_MISSING),
    (crashed_before_the_creation_is_retried, StatusCode.FAILED_PRECONDITION, FailureReason.ACTOR_CRASHED),
    (with_fault(CREATE, Fault.NAME_CLASH, 1), StatusCode.FAILED_PRECONDITION, FailureReason.ACTOR_MISMATCH),
    (too_many_operations, StatusCode.UNAVAILABLE, RpcReason.TOO_MANY_OPERATIONS),
    (while_stopping, StatusCode.UNAVAILABLE, RpcReason.SERVER_STOPPING),
    (waited_for_too_long, StatusCode.DEADLINE_EXCEEDED, RpcReason.DEADLINE_EXCEEDED),
    (without_a_store, StatusCode.INTERNAL, RpcReason.DATABASE_FAILED),
    (with_a_bug, StatusCode.INTERNAL, RpcReason.INTERNAL),
]

RPC_REASONS = {
    RpcReason.TASK_NOT_FOUND,
    RpcReason.TASK_IN_PROGRESS,
    RpcReason.TASK_FINISHED,
    RpcReason.MESSAGE_ID_USED,
    RpcReason.NOT_DELIVERED,
    RpcReason.UNSUPPORTED_CONTENT,
    RpcReason.PUSH_NOT_SUPPORTED,
    RpcReason.VERSION_NOT_SUPPORTED,
    RpcReason.INPUT_REQUIRED,
    RpcReason.UPDATE_REFUSED,
    RpcReason.REVISION_WITHDRAWN,
    RpcReason.INVALID_REQUEST,
    RpcReason.MALFORMED_REQUEST,
    RpcReason.NOT_ALLOWED,
    RpcReason.APPROVER_REQUIRED,
    RpcReason.AUDIT_REQUIRED,
    RpcReason.LIMIT_EXCEEDED,
    RpcReason.UNAUTHENTICATED,
    RpcReason.AUTHENTICATION_UNAVAILABLE,
    RpcReason.CHECKPOINT_NOT_FOUND,
    RpcReason.TOO_MANY_CHECKPOINTS,
    RpcReason.ACTOR_UNUSABLE,
    RpcReason.DATABASE_UNAVAILABLE,
    RpcReason.DATABASE_FULL,
    FailureReason.SNAPSHOT_UNUSABLE,
    RpcReason.CALL_NOT_SERVED,
}
"""Reasons that are tested in `tests/apply/server`, `tests/apply/cli` and `tests/apply/checkpoints`."""


@pytest.mark.parametrize(
    ("arrange", "status", "reason"), CASES, ids=[f"{status} {reason}" for _, status, reason in CASES]
)
def test_error_status_reason_and_message(
    arrange: Arrange, status: StatusCode, reason: RpcReason | FailureReason, snapshot: SnapshotAssertion
) -> None:
    with pytest.raises(RefusedError) as caught:
        arrange()
    error = caught.value
    assert (error.status, error.reason) == (status, reason)
    assert re.sub(r"[0-9a-f-]{36}", "ID", f"{error.message} ({error.hint})") == snapshot
    for text in (error.message, error.hint):
        assert text
        assert not text.endswith(".")
        assert "secret" not in text


def test_cases_cover_every_reason() -> None:
    assert {reason for *_, reason in CASES} == {*RpcReason, *FailureReason} - RPC_REASONS
