"""Kill a replica at every step and check that another one completes the operation."""

from __future__ import annotations

from functools import cache

import pytest

from kagent_apply.model.errors import RefusedError
from kagent_apply.model.instance import Operation, State
from tests.apply.instances.memory_driver import Fault
from tests.apply.instances.scenario import ENDS, OPERATIONS, Kill, Killed, Scenario, arm, disarm

NEVER = 10_000


def _attempt(scenario: Scenario, operation: Operation, at: int) -> bool:
    """Run an operation on a replica that is killed at step `at`. Return whether it finished first."""
    kill = Kill(at)
    arm(scenario, kill)
    try:
        scenario.request(scenario.process(), operation)
    except Killed:
        return False
    finally:
        disarm(scenario)
    return True


@cache
def _steps(operation: Operation, members: int) -> int:
    scenario = Scenario(members)
    scenario.advance_to(operation)
    kill = Kill(NEVER)
    arm(scenario, kill)
    scenario.request(scenario.process(), operation)
    return kill.steps


CASES = [(operation, members) for operation in OPERATIONS for members in (1, 2, 4)]


@pytest.mark.parametrize(("operation", "members"), CASES)
def test_recovery_completes_killed_operation(operation: Operation, members: int) -> None:
    for at in range(_steps(operation, members)):
        scenario = Scenario(members)
        scenario.advance_to(operation)
        before = scenario.instance().status.state if scenario.store.all() else None
        assert not _attempt(scenario, operation, at)
        started = bool(scenario.store.all()) and scenario.instance().status.operation is operation
        scenario.settle()
        if not scenario.store.all():
            assert operation is Operation.CREATE
            assert not scenario.driver.actors, "an Actor without an instance"
            continue
        state = scenario.instance().status.state
        assert state in ({ENDS[operation]} if started else {before, ENDS[operation]}), f"killed at {at}"
        scenario.assert_consistent()


@pytest.mark.parametrize(("operation", "members"), CASES)
def test_retry_completes_killed_operation(operation: Operation, members: int) -> None:
    for at in range(_steps(operation, members)):
        scenario = Scenario(members)
        scenario.advance_to(operation)
        assert not _attempt(scenario, operation, at)
        ended = bool(scenario.store.all()) and scenario.instance().status.state is ENDS[operation]
        if ended and operation is not Operation.CREATE:  # The operation had already finished.
            with pytest.raises(RefusedError, match=r"requires state|not found"):
                scenario.request(scenario.process(), operation)
        else:
            result = scenario.request(scenario.process(), operation)
            assert result.status.state is ENDS[operation], f"killed at {at}"
        scenario.assert_consistent()


@pytest.mark.parametrize("operation", OPERATIONS)
def test_survives_kill_during_recovery(operation: Operation) -> None:
    steps = _steps(operation, 2)
    for first in range(1, steps, 2):
        for second in range(0, steps, 2):
            scenario = Scenario(2)
            scenario.advance_to(operation)
            _attempt(scenario, operation, first)
            kill = Kill(second)
            scenario.seconds.now += 120
            arm(scenario, kill)
            try:
                scenario.process().recover()
            except Killed:
                pass
            finally:
                disarm(scenario)
            scenario.settle()
            scenario.assert_consistent()
            assert scenario.instance().status.state is ENDS[operation] or first == 1


@pytest.mark.parametrize("operation", [Operation.SUSPEND, Operation.RESUME, Operation.DELETE])
def test_operation_is_not_abandoned_after_takeover(operation: Operation) -> None:
    scenario = Scenario(2)
    scenario.advance_to(operation)
    assert not _attempt(scenario, operation, at=2)  # Claimed but not yet issued.
    scenario.seconds.now += 120
    scenario.driver.faults[len(scenario.driver.calls)] = Fault.REQUEST_LOST
    assert scenario.process().recover() == 1
    assert scenario.instance().status.operation is operation
    assert not scenario.instance().status.issued
    scenario.settle()
    assert scenario.instance().status.state is ENDS[operation]


@pytest.mark.parametrize("operation", [Operation.SUSPEND, Operation.RESUME, Operation.DELETE])
def test_lost_actor_is_never_recreated(operation: Operation) -> None:
    for at in range(_steps(operation, 2)):
        scenario = Scenario(2)
        scenario.advance_to(operation)
        _attempt(scenario, operation, at)
        if scenario.driver.actors:
            scenario.driver.actors.popitem()
        scenario.settle()
        assert scenario.instance().status.operation is None
        assert all(created == 1 for created in scenario.driver.created.values())
        left = scenario.states()
        assert (scenario.instance().status.state is State.DELETED) <= (left == [None, None])


def test_create_recreates_lost_actor_only_before_uids_are_stored() -> None:
    ends = set()
    for at in range(_steps(Operation.CREATE, 2)):
        scenario = Scenario(2)
        _attempt(scenario, Operation.CREATE, at)
        known = bool(scenario.store.all()) and all(member.uid for member in scenario.instance().members)
        ended = known and scenario.instance().status.state is State.READY
        gone = scenario.driver.actors.popitem()[0] if scenario.driver.actors else None
        scenario.settle()
        if not scenario.store.all() or ended:
            continue
        state = scenario.instance().status.state
        ends.add((known, state))
        assert state is (State.FAILED if known else State.READY)
        assert gone is None or scenario.driver.created[gone] == (1 if known else 2)
    assert ends == {(True, State.FAILED), (False, State.READY)}
