"""Kill a replica at every step and check that another one completes the operation."""

from __future__ import annotations

from functools import cache

import pytest

from kagent_apply.model.instance import Operation, State
from kagent_apply.operations.errors import OperationError
from tests.apply.operations.killing import Kill, Killed, arm, bury
from tests.apply.operations.memory_compute import Trouble
from tests.apply.operations.scene import ENDS, Scene

NEVER = 10_000


def _attempt(scene: Scene, operation: Operation, at: int) -> bool:
    """Run an operation on a replica that is killed at step `at`. Return whether it finished first."""
    kill = Kill(at)
    arm(scene, kill)
    try:
        scene.ask(scene.process(), operation)
    except Killed:
        return False
    finally:
        bury(scene)
    return True


@cache
def _steps(operation: Operation, members: int) -> int:
    scene = Scene(members)
    scene.until(operation)
    kill = Kill(NEVER)
    arm(scene, kill)
    scene.ask(scene.process(), operation)
    return kill.steps


CASES = [(operation, members) for operation in Operation for members in (1, 2, 4)]


@pytest.mark.parametrize(("operation", "members"), CASES)
def test_recovery_completes_killed_operation(operation: Operation, members: int) -> None:
    for at in range(_steps(operation, members)):
        scene = Scene(members)
        scene.until(operation)
        before = scene.instance().status.state if scene.store.all() else None
        assert not _attempt(scene, operation, at)
        begun = bool(scene.store.all()) and scene.instance().status.operation is operation
        scene.settle()
        if not scene.store.all():
            assert operation is Operation.CREATE
            assert not scene.compute.actors, "an Actor without an instance"
            continue
        state = scene.instance().status.state
        assert state in ({ENDS[operation]} if begun else {before, ENDS[operation]}), f"killed at {at}"
        scene.is_whole()


@pytest.mark.parametrize(("operation", "members"), CASES)
def test_retry_completes_killed_operation(operation: Operation, members: int) -> None:
    for at in range(_steps(operation, members)):
        scene = Scene(members)
        scene.until(operation)
        assert not _attempt(scene, operation, at)
        ended = bool(scene.store.all()) and scene.instance().status.state is ENDS[operation]
        if ended and operation is not Operation.CREATE:  # The operation had already finished.
            with pytest.raises(OperationError, match=r"requires state|not found"):
                scene.ask(scene.process(), operation)
        else:
            given = scene.ask(scene.process(), operation)
            assert given.status.state is ENDS[operation], f"killed at {at}"
        scene.is_whole()


@pytest.mark.parametrize("operation", Operation)
def test_survives_kill_during_recovery(operation: Operation) -> None:
    steps = _steps(operation, 2)
    for first in range(1, steps, 2):
        for second in range(0, steps, 2):
            scene = Scene(2)
            scene.until(operation)
            _attempt(scene, operation, first)
            kill = Kill(second)
            scene.seconds.now += 120
            arm(scene, kill)
            try:
                scene.process().recover()
            except Killed:
                pass
            finally:
                bury(scene)
            scene.settle()
            scene.is_whole()
            assert scene.instance().status.state is ENDS[operation] or first == 1


@pytest.mark.parametrize("operation", [Operation.SUSPEND, Operation.RESUME, Operation.DELETE])
def test_operation_is_not_abandoned_after_takeover(operation: Operation) -> None:
    scene = Scene(2)
    scene.until(operation)
    assert not _attempt(scene, operation, at=2)  # Claimed but not yet issued.
    scene.seconds.now += 120
    scene.compute.trouble[len(scene.compute.calls)] = Trouble.NO_ANSWER
    assert scene.process().recover() == 1
    assert scene.instance().status.operation is operation
    assert not scene.instance().status.issued
    scene.settle()
    assert scene.instance().status.state is ENDS[operation]


@pytest.mark.parametrize("operation", [Operation.SUSPEND, Operation.RESUME, Operation.DELETE])
def test_lost_actor_is_never_recreated(operation: Operation) -> None:
    for at in range(_steps(operation, 2)):
        scene = Scene(2)
        scene.until(operation)
        _attempt(scene, operation, at)
        if scene.compute.actors:
            scene.compute.actors.popitem()
        scene.settle()
        assert scene.instance().status.operation is None
        assert all(made == 1 for made in scene.compute.made.values())
        left = scene.states()
        assert (scene.instance().status.state is State.DELETED) <= (left == [None, None])


def test_create_recreates_lost_actor_only_before_uids_are_stored() -> None:
    ends = set()
    for at in range(_steps(Operation.CREATE, 2)):
        scene = Scene(2)
        _attempt(scene, Operation.CREATE, at)
        known = bool(scene.store.all()) and all(member.uid for member in scene.instance().members)
        ended = known and scene.instance().status.state is State.READY
        gone = scene.compute.actors.popitem()[0] if scene.compute.actors else None
        scene.settle()
        if not scene.store.all() or ended:
            continue
        state = scene.instance().status.state
        ends.add((known, state))
        assert state is (State.FAILED if known else State.READY)
        assert gone is None or scene.compute.made[gone] == (1 if known else 2)
    assert ends == {(True, State.FAILED), (False, State.READY)}
