"""Test the result returned to a request that waited for an operation."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace
from typing import cast

import pytest

from kagent_apply.model.instance import Failure, FailureReason, LifecycleStatus, Operation, State
from kagent_apply.operations.errors import OperationError, abandoned_error
from kagent_apply.operations.executor import Run
from kagent_apply.operations.lease import HeldLease
from kagent_apply.operations.service import _await_operation, _result_or_raise, _start_waiter
from tests.apply.operations.scene import Scenario

CRASHED = Failure(FailureReason.ACTOR_CRASHED, "the Actor of the root has crashed")
SUSPENDING = LifecycleStatus(State.READY, Operation.SUSPEND, 2)
OUTCOMES = [
    (SUSPENDING, LifecycleStatus(State.SUSPENDED, claim=2), ""),
    (SUSPENDING, LifecycleStatus(State.SUSPENDED, Operation.RESUME, 3), ""),
    (SUSPENDING, LifecycleStatus(State.READY, claim=2), "UNAVAILABLE OPERATION_ABANDONED"),
    (SUSPENDING, LifecycleStatus(State.FAILED, claim=2, failure=CRASHED), "FAILED_PRECONDITION ActorCrashed"),
    (SUSPENDING, LifecycleStatus(State.READY, claim=3), "ABORTED OPERATION_SUPERSEDED"),
    (SUSPENDING, LifecycleStatus(State.FAILED, claim=3, failure=CRASHED), "ABORTED OPERATION_SUPERSEDED"),
    (
        SUSPENDING,
        LifecycleStatus(State.DELETING, Operation.DELETE, 3, issued=True),
        "ABORTED OPERATION_SUPERSEDED",
    ),
    (
        LifecycleStatus(State.CREATING, Operation.CREATE, 1),
        LifecycleStatus(State.READY, Operation.SUSPEND, 2),
        "",
    ),
    (LifecycleStatus(State.DELETING, Operation.DELETE, 3), LifecycleStatus(State.DELETED, claim=3), ""),
]


@pytest.mark.parametrize(("claimed", "now", "reported"), OUTCOMES)
def test_result_depends_on_final_status(
    claimed: LifecycleStatus, now: LifecycleStatus, reported: str
) -> None:
    scenario = Scenario()
    scenario.advance_to(Operation.SUSPEND)
    found = replace(scenario.instance(), status=now)
    if not reported:
        assert _result_or_raise(found, claimed) is found
        return
    with pytest.raises(OperationError) as caught:
        _result_or_raise(found, claimed)
    assert f"{caught.value.status} {caught.value.reason}" == reported


def test_error_of_later_operation_is_not_returned() -> None:
    """The later operation starts between reading the store and looking up the local run."""
    scenario = Scenario()
    scenario.advance_to(Operation.SUSPEND)
    executor = scenario.process()._executor
    later = cast("Run", executor.runs.begin(scenario.instance_name()))
    later.lease = cast(
        "HeldLease", SimpleNamespace(claimed=LifecycleStatus(State.READY, Operation.DELETE, 3))
    )
    later.error = abandoned_error()
    later.done.set()
    read = replace(scenario.instance(), status=SUSPENDING)
    with pytest.raises(OperationError) as caught:
        _await_operation(executor, read, SUSPENDING, _start_waiter(executor.clock, 10))
    assert caught.value.status == "ABORTED"
