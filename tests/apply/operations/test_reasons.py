"""Trigger every operation error and check its status, reason, message and hint."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace

import pytest

from kagent_apply.model.errors import Reason, StatusCode
from kagent_apply.model.instance import (
    AgentName,
    FailureReason,
    InstanceName,
    LifecycleStatus,
    Operation,
    State,
)
from kagent_apply.model.requests import CreateRequest
from kagent_apply.operations.errors import OperationError
from kagent_apply.operations.lease import OperationLimits
from kagent_apply.operations.service import _result_or_raise
from kagent_apply.revisions.status import NotServed
from kagent_apply.store.interface import StoreError
from tests.apply.operations.memory_compute import Trouble
from tests.apply.operations.scene import CREATION, CREATOR, TIMEOUT, Scene

Arrange = Callable[[], object]
"""Runs a scenario that raises OperationError."""


def after_operations(operation: Operation, *before: Operation) -> Arrange:

    def arrange() -> object:
        scene = Scene()
        for each in before:
            scene.ask(scene.process(), each)
        return scene.ask(scene.process(), operation)

    return arrange


def with_fault(operation: Operation, trouble: Trouble, place: int = 0) -> Arrange:

    def arrange() -> object:
        scene = Scene()
        scene.until(operation)
        scene.compute.trouble[place] = trouble
        return scene.ask(scene.process(), operation)

    return arrange


def no_revision() -> object:
    scene = Scene()
    scene.revisions.served = NotServed("no revision of the agent serves", "commit its lock")
    return scene.ask(scene.process(), Operation.CREATE)


def ref_not_read() -> object:
    scene = Scene()
    scene.revisions.served = NotServed("the ref was not read", "ask for the same again", unknown=True)
    return scene.ask(scene.process(), Operation.CREATE)


def used_for_another_agent() -> object:
    scene = Scene()
    scene.ask(scene.process(), Operation.CREATE)
    other = CreateRequest(AgentName("payments", "python", "other"), CREATION.request_id)
    return scene.process().create(CREATOR, other, TIMEOUT)


def unknown_instance() -> object:
    return Scene().process().suspend(CREATOR, InstanceName("payments", "0" * 32), TIMEOUT)


def other_creator() -> object:
    scene = Scene()
    scene.ask(scene.process(), Operation.CREATE)
    return scene.process().delete("bob", scene.named(), TIMEOUT)


def operation_in_progress() -> object:
    scene = Scene()
    scene.compute.trouble[0] = Trouble.NO_ANSWER
    with pytest.raises(OperationError):
        scene.ask(scene.process(), Operation.CREATE)
    return scene.ask(scene.process(), Operation.DELETE)


def after_waiting(mine: LifecycleStatus, now: LifecycleStatus) -> Arrange:
    """Simulate a request that finds status `now` after waiting."""

    def arrange() -> object:
        scene = Scene()
        scene.ask(scene.process(), Operation.CREATE)
        return _result_or_raise(replace(scene.instance(), status=now), mine)

    return arrange


def too_many_operations() -> object:
    process = Scene(limits=OperationLimits(max_operations=1)).process(submit=lambda _: None)
    with pytest.raises(OperationError):
        process.create("first", CREATION, 10)
    return process.create("second", CREATION, 10)


def waited_for_too_long() -> object:
    scene = Scene()
    return scene.ask(scene.process(submit=lambda _: None), Operation.CREATE, timeout=5)


def while_stopping() -> object:
    scene = Scene()
    process = scene.process()
    process.drain(0)
    return scene.ask(process, Operation.CREATE)


def without_a_store() -> object:
    scene = Scene()

    def meet(_moment: str, _call: str) -> None:
        raise StoreError("the store does not answer")

    scene.store.meet = meet
    return scene.ask(scene.process(), Operation.CREATE)


def with_a_bug() -> object:
    scene = Scene()

    def meet(_moment: str, _call: str) -> None:
        raise KeyError("a secret")

    scene.compute.meet = meet
    return scene.ask(scene.process(), Operation.CREATE)


CLAIMED = LifecycleStatus(State.READY, Operation.SUSPEND, 2)
CREATE, SUSPEND, RESUME, DELETE = Operation
CASES: list[tuple[Arrange, StatusCode, Reason | FailureReason]] = [
    (no_revision, StatusCode.FAILED_PRECONDITION, Reason.NO_REVISION_SERVES),
    (ref_not_read, StatusCode.UNAVAILABLE, Reason.REVISION_UNKNOWN),
    (used_for_another_agent, StatusCode.ALREADY_EXISTS, Reason.REQUEST_ID_USED),
    (after_operations(CREATE, CREATE, SUSPEND), StatusCode.FAILED_PRECONDITION, Reason.WRONG_STATE),
    (after_operations(CREATE, CREATE, DELETE), StatusCode.FAILED_PRECONDITION, Reason.WRONG_STATE),
    (after_operations(RESUME, CREATE), StatusCode.ABORTED, Reason.WRONG_STATE),
    (after_operations(SUSPEND, CREATE, SUSPEND), StatusCode.ABORTED, Reason.WRONG_STATE),
    (after_operations(DELETE, CREATE, DELETE), StatusCode.NOT_FOUND, Reason.INSTANCE_NOT_FOUND),
    (unknown_instance, StatusCode.NOT_FOUND, Reason.INSTANCE_NOT_FOUND),
    (other_creator, StatusCode.NOT_FOUND, Reason.INSTANCE_NOT_FOUND),
    (operation_in_progress, StatusCode.ABORTED, Reason.OPERATION_IN_PROGRESS),
    (
        after_waiting(CLAIMED, LifecycleStatus(State.READY, None, 3)),
        StatusCode.ABORTED,
        Reason.OPERATION_SUPERSEDED,
    ),
    (
        after_waiting(CLAIMED, LifecycleStatus(State.READY, None, 2)),
        StatusCode.UNAVAILABLE,
        Reason.OPERATION_ABANDONED,
    ),
    (with_fault(CREATE, Trouble.NOT_READY), StatusCode.UNAVAILABLE, Reason.TEMPLATES_NOT_READY),
    (with_fault(CREATE, Trouble.NO_ANSWER), StatusCode.UNAVAILABLE, Reason.SUBSTRATE_UNAVAILABLE),
    (with_fault(CREATE, Trouble.DENIED), StatusCode.UNAVAILABLE, Reason.SUBSTRATE_DENIED),
    (with_fault(SUSPEND, Trouble.REFUSED), StatusCode.FAILED_PRECONDITION, Reason.SUBSTRATE_REFUSED),
    (with_fault(CREATE, Trouble.REFUSED), StatusCode.FAILED_PRECONDITION, FailureReason.ACTOR_REFUSED),
    (with_fault(SUSPEND, Trouble.GONE), StatusCode.FAILED_PRECONDITION, FailureReason.ACTOR_MISSING),
    (with_fault(SUSPEND, Trouble.CRASHED), StatusCode.FAILED_PRECONDITION, FailureReason.ACTOR_CRASHED),
    (with_fault(DELETE, Trouble.OTHERS), StatusCode.FAILED_PRECONDITION, FailureReason.ACTOR_MISMATCH),
    (too_many_operations, StatusCode.UNAVAILABLE, Reason.TOO_MANY_OPERATIONS),
    (while_stopping, StatusCode.UNAVAILABLE, Reason.SERVER_STOPPING),
    (waited_for_too_long, StatusCode.DEADLINE_EXCEEDED, Reason.DEADLINE_EXCEEDED),
    (without_a_store, StatusCode.INTERNAL, Reason.STORE_FAILED),
    (with_a_bug, StatusCode.INTERNAL, Reason.INTERNAL),
]

RPC_REASONS = {
    *(Reason.INVALID_REQUEST, Reason.MALFORMED_REQUEST, Reason.NOT_ALLOWED, Reason.LIMIT_EXCEEDED),
    *(Reason.UNAUTHENTICATED, Reason.AUTHENTICATION_UNAVAILABLE, Reason.SHARE_NOT_FOUND),
    *(Reason.CHECKPOINTS_NOT_SERVED, Reason.CALL_NOT_SERVED),
}
"""Reasons returned before an operation begins. They are tested in `tests/apply/server`."""


@pytest.mark.parametrize(
    ("arrange", "status", "reason"), CASES, ids=[f"{status} {reason}" for _, status, reason in CASES]
)
def test_error_status_reason_and_message(
    arrange: Arrange, status: StatusCode, reason: Reason | FailureReason
) -> None:
    with pytest.raises(OperationError) as caught:
        arrange()
    error = caught.value
    assert (error.status, error.reason) == (status, reason)
    for text in (error.message, error.hint):
        assert text
        assert not text.endswith(".")
        assert "secret" not in text


def test_cases_cover_every_reason() -> None:
    assert {reason for *_, reason in CASES} == {*Reason, *FailureReason} - RPC_REASONS


def test_an_instance_whose_actor_is_anothers_says_that_this_one_has_to_go_first() -> None:
    with pytest.raises(OperationError) as caught:
        with_fault(DELETE, Trouble.OTHERS)()
    assert re.fullmatch(
        r"see who made that Actor, and once it is gone delete the instance `[0-9a-f-]{36}`,"
        r" and create one with another `request_id`",
        caught.value.hint,
    )


def test_an_instance_whose_actor_crashed_says_where_it_is_told_why() -> None:
    with pytest.raises(OperationError) as caught:
        with_fault(SUSPEND, Trouble.CRASHED)()
    assert caught.value.hint.startswith(
        "see why in the log of the server or of Substrate, delete the instance"
    )
