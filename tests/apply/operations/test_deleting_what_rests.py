"""Test that DELETE can preempt a stalled operation."""

from __future__ import annotations

import pytest

from kagent_apply.model.errors import Reason, StatusCode
from kagent_apply.model.instance import Operation, State
from kagent_apply.operations.errors import OperationError
from kagent_apply.operations.service import Operations
from kagent_apply.substrate.driver import ActorName
from tests.apply.operations.memory_compute import Trouble
from tests.apply.operations.memory_store import nothing
from tests.apply.operations.scene import AGENT, Scene

ISSUED_CALLS = {Operation.CREATE: range(7), Operation.SUSPEND: range(2, 4), Operation.RESUME: range(2, 6)}
"""Indexes of the driver calls made after a two-member operation is issued."""

CALLS_BEFORE_UIDS = range(3)
"""Indexes of the CREATE calls made before the UIDs are stored."""

CASES = [
    (operation, place, trouble)
    for operation, places in ISSUED_CALLS.items()
    for place in places
    for trouble in (Trouble.REFUSED, Trouble.DENIED, Trouble.NO_ANSWER, Trouble.LOST_ANSWER)
    if (operation, trouble) != (Operation.CREATE, Trouble.REFUSED)  # This fails the instance instead.
]


def _stall(operation: Operation, place: int, trouble: Trouble) -> tuple[Scene, Operations]:
    """Stall an issued operation with a fault. Return the scenario and the lease holder."""
    scene = Scene(2)
    scene.until(operation)
    process = scene.process()
    scene.compute.trouble[place] = trouble
    with pytest.raises(OperationError):
        scene.ask(process, operation)
    standing = scene.instance().status
    assert (standing.operation, standing.issued) == (operation, True)
    scene.compute.calls.clear()
    return scene, process


def _delete_error(scene: Scene, process: Operations) -> OperationError:
    with pytest.raises(OperationError) as refused:
        scene.ask(process, Operation.DELETE)
    return refused.value


@pytest.mark.parametrize(("operation", "place", "trouble"), CASES)
def test_lease_holder_can_delete_without_waiting_for_expiry(
    operation: Operation, place: int, trouble: Trouble
) -> None:
    scene, process = _stall(operation, place, trouble)
    begun = scene.seconds.now
    assert scene.ask(process, Operation.DELETE).status.state is State.DELETED
    waits = operation is Operation.CREATE and place in CALLS_BEFORE_UIDS
    assert scene.seconds.now - begun == (scene.limits.rpc_timeout if waits else 0)
    assert not scene.compute.actors
    scene.is_whole()


def test_other_replica_can_delete_after_lease_expires() -> None:
    scene, _ = _stall(Operation.RESUME, 4, Trouble.REFUSED)
    another = scene.process()
    told = _delete_error(scene, another)
    assert (told.status, told.reason) == (StatusCode.ABORTED, Reason.OPERATION_IN_PROGRESS)
    scene.seconds.now += scene.limits.lease_seconds
    assert scene.ask(another, Operation.DELETE).status.state is State.DELETED
    scene.is_whole()


def test_running_operation_is_not_preempted() -> None:
    scene = Scene(2)
    scene.until(Operation.SUSPEND)
    process = scene.process()
    told: list[StatusCode] = []

    def meet(moment: str, call: str) -> None:
        if (moment, call) == ("before", "suspend"):
            told.extend(_delete_error(scene, asking).status for asking in (process, scene.process()))

    scene.compute.meet = meet
    assert scene.ask(process, Operation.SUSPEND).status.state is State.SUSPENDED
    assert set(told) == {StatusCode.ABORTED}


def test_actor_from_late_create_call_is_deleted() -> None:
    scene, process = _stall(Operation.CREATE, 2, Trouble.NO_ANSWER)
    late = ActorName(AGENT.namespace, scene.instance().members[0].actor)

    def arrive(moment: str, call: str) -> None:
        if (moment, call) == ("after", "replace"):  # The deletion has just been claimed.
            scene.store.meet = nothing
            scene.compute._create(late, "triage-0")

    scene.store.meet = arrive
    assert scene.ask(process, Operation.DELETE).status.state is State.DELETED
    assert scene.compute.made[late] == 1
    assert not scene.compute.actors
    scene.is_whole()


def test_create_retry_is_rejected_during_deletion() -> None:
    scene, process = _stall(Operation.CREATE, 1, Trouble.NO_ANSWER)
    told: list[OperationError] = []

    def ask(moment: str, call: str) -> None:
        if (moment, call) == ("before", "actor") and not told:
            with pytest.raises(OperationError) as refused:
                scene.ask(process, Operation.CREATE)
            told.append(refused.value)

    scene.compute.meet = ask
    assert scene.instance().status.state is State.CREATING
    scene.ask(process, Operation.DELETE)
    assert (told[0].status, told[0].reason) == (StatusCode.FAILED_PRECONDITION, Reason.WRONG_STATE)
    assert "being deleted" in told[0].message


def test_waiting_deletion_stops_on_shutdown_and_is_recovered() -> None:
    scene, process = _stall(Operation.CREATE, 1, Trouble.NO_ANSWER)
    process._executor.stop.set()
    with pytest.raises(OperationError) as told:
        scene.ask(process, Operation.DELETE)
    assert told.value.reason is Reason.SERVER_STOPPING
    assert scene.compute.calls == []
    assert (scene.instance().status.state, scene.instance().status.operation) == (
        State.CREATING,
        Operation.DELETE,
    )
    scene.settle()
    assert scene.instance().status.state is State.DELETED
    scene.is_whole()


def test_delete_request_stops_repeated_timeouts() -> None:
    """Simulate an image that cannot be pulled, which makes every call time out."""
    scene = Scene()
    process = scene.process()
    scene.compute.trouble = dict.fromkeys(range(3, 30), Trouble.SLOW)
    told: list[OperationError] = []

    def ask(moment: str, call: str) -> None:
        if (moment, call) == ("before", "resume"):
            scene.compute.meet = nothing
            told.append(_delete_error(scene, process))

    scene.compute.meet = ask
    with pytest.raises(OperationError) as ended:
        scene.ask(process, Operation.CREATE)
    assert (ended.value.status, told[0].status) == (StatusCode.UNAVAILABLE, StatusCode.ABORTED)
    assert scene.seconds.now == scene.limits.rpc_timeout
    scene.compute.trouble.clear()
    assert scene.ask(process, Operation.DELETE).status.state is State.DELETED
    scene.is_whole()


@pytest.mark.parametrize("trouble", [Trouble.REFUSED, Trouble.NO_ANSWER, Trouble.LOST_ANSWER])
@pytest.mark.parametrize("place", range(6))
def test_preempting_deletion_is_never_abandoned(place: int, trouble: Trouble) -> None:
    """Abandoning it would report READY for a partly suspended instance."""
    scene, process = _stall(Operation.SUSPEND, 2, Trouble.REFUSED)
    scene.compute.trouble[place] = trouble
    with pytest.raises(OperationError):
        scene.ask(process, Operation.DELETE)
    standing = scene.instance().status
    assert (standing.operation, standing.issued) == (Operation.DELETE, True)
    scene.settle()
    assert scene.instance().status.state is State.DELETED
    scene.is_whole()


def test_stuck_actor_is_deleted_by_force() -> None:
    scene = Scene(2)
    scene.until(Operation.DELETE)
    stuck = scene.compute.actors[ActorName(AGENT.namespace, scene.instance().members[1].actor)]
    scene.compute.trouble = dict.fromkeys(range(3, 15), Trouble.SLOW)  # Every attempt to suspend the child.
    assert scene.ask(scene.process(), Operation.DELETE).status.state is State.DELETED
    assert scene.compute.calls.count(("suspend", stuck.name.name)) == 12
    assert scene.seconds.now == scene.limits.step_timeout
    assert not scene.compute.actors
    scene.is_whole()


def test_waiter_on_preempted_operation_is_aborted() -> None:
    scene, process = _stall(Operation.SUSPEND, 2, Trouble.REFUSED)
    reads: list[str] = []

    def meet(_moment: str, call: str) -> None:
        reads.append(call)
        if reads.count("instance") == 2:  # The request has joined the operation.
            scene.store.meet = nothing
            scene.ask(process, Operation.DELETE)

    scene.store.meet = meet
    with pytest.raises(OperationError) as refused:
        scene.ask(scene.process(), Operation.SUSPEND)
    assert (refused.value.status, scene.instance().status.state) == (StatusCode.ABORTED, State.DELETED)
