"""Test transitions of stuck, transitional and crashed actors, and a full worker pool."""

from __future__ import annotations

from typing import Any

import pytest

from kagent_apply.backends.driver import ActorState
from kagent_apply.model.errors import (
    ActorGoneError,
    DriverRejectedError,
    DriverUnavailableError,
    PoolFullError,
)
from tests.apply.backends.substrate.fake_control import HANG, Fault, states_in_turn
from tests.apply.backends.substrate.harness import (
    GET,
    KEY,
    TIMEOUT,
    DriverHarness,
    member,
    state_number,
    v1,
)

__all__ = ["v1"]


@pytest.mark.parametrize("action", ["resume", "suspend"])
def test_stuck_actor_times_out_without_flooding_server(v1: DriverHarness, action: str) -> None:
    stuck = ActorState.REVERTING
    actor = v1.create_actor(state_number(stuck))
    v1.control.next_state = lambda _: state_number(stuck)
    with pytest.raises(DriverUnavailableError, match=f"is still `{stuck}`"):
        getattr(v1.driver, action)(actor, TIMEOUT)
    assert TIMEOUT * 0.8 < v1.clock.now() <= TIMEOUT
    calls = v1.control.take_calls()
    assert len(calls) - calls.count(GET) <= 1
    assert calls.count(GET) < 40


@pytest.mark.parametrize("action", ["resume", "suspend"])
def test_waits_for_transitional_state(v1: DriverHarness, action: str) -> None:
    passing = ActorState.REVERTING
    actor = v1.create_actor(state_number(passing))
    turn = map(state_number, [passing, passing, ActorState.SUSPENDED])
    v1.control.next_state = states_in_turn(turn)
    v1.control.ends = {"ResumeActor": 2, "SuspendActor": 4}
    moved = getattr(v1.driver, action)(actor, TIMEOUT)
    assert moved.state is (ActorState.RUNNING if action == "resume" else ActorState.SUSPENDED)


def test_returns_actor_that_crashes_during_transition(v1: DriverHarness) -> None:
    actor = v1.create_actor()
    v1.control.ends["ResumeActor"] = state_number(ActorState.CRASHED)
    v1.control.fail("ResumeActor", Fault("ABORTED", "actor crashed", late=True))
    assert v1.driver.resume(actor, TIMEOUT).state is ActorState.CRASHED


def test_full_worker_pool_is_reported_at_once(v1: DriverHarness) -> None:
    actor = v1.create_actor()
    v1.control.workers = 0
    with pytest.raises(PoolFullError) as caught:
        v1.driver.resume(actor, TIMEOUT)
    assert "replicas" in caught.value.hint
    assert v1.control.take_calls() == ["ResumeActor"]


def test_sandbox_that_fits_no_worker_is_refused_with_its_cure(v1: DriverHarness) -> None:
    actor = v1.create_actor()
    v1.control.worker_memory_bytes = 1 << 20
    with pytest.raises(DriverRejectedError, match="larger than every eligible worker") as caught:
        v1.driver.resume(actor, TIMEOUT)
    assert "WorkerPool" in caught.value.hint


def test_actor_whose_first_suspend_failed_still_borrows_the_golden_snapshot(v1: DriverHarness) -> None:
    running = v1.driver.resume(v1.create_actor(), TIMEOUT)
    v1.control.crashes["SuspendActor"] = "the upload failed"
    crashed = v1.driver.suspend(running, TIMEOUT)
    assert len(v1.control.actors[KEY].status.snapshots) == 2
    assert crashed.state is ActorState.CRASHED
    assert crashed.borrows_golden_snapshot
    assert not crashed.upload_pending


def test_suspend_waits_for_the_upload_of_the_newest_snapshot(v1: DriverHarness) -> None:
    """Only a synchronous suspend uploads at once. The newest snapshot need not be the last in the list."""
    actor = v1.driver.suspend(v1.create_actor(state_number(ActorState.RUNNING)), TIMEOUT)
    assert v1.control.take_calls() == ["SuspendActor"]
    snapshots = v1.control.actors[KEY].status.snapshots
    newest = snapshots.add(generation=99, durable_snapshot={"state": "SNAPSHOT_STORAGE_STATE_PENDING"})
    snapshots.append(snapshots[0])
    with pytest.raises(DriverUnavailableError, match="not been uploaded"):
        v1.driver.suspend(actor, TIMEOUT)
    newest.durable_snapshot.state = "SNAPSHOT_STORAGE_STATE_COMPLETED"
    assert not v1.driver.suspend(actor, TIMEOUT).upload_pending


@pytest.mark.parametrize("action", ["resume", "suspend"])
def test_hanging_call_leaves_time_for_read_back(v1: DriverHarness, action: str) -> None:
    actor = v1.create_actor(state_number(ActorState.SUSPENDED if action == "resume" else ActorState.RUNNING))
    method, goal_state = ("ResumeActor", 2) if action == "resume" else ("SuspendActor", 4)
    v1.control.fail(method, Fault(HANG.code, late=True))
    assert state_number(getattr(v1.driver, action)(actor, TIMEOUT).state) == goal_state
    assert v1.control.take_calls() == [method, GET]


def test_missing_dependency_is_retryable(v1: DriverHarness) -> None:
    actor = v1.create_actor(state_number(ActorState.SUSPENDING))
    v1.control.fail("ResumeActor", Fault("NOT_FOUND", "no snapshot"), forever=True)
    with pytest.raises(DriverUnavailableError, match="no snapshot"):
        v1.driver.resume(actor, TIMEOUT)
    assert v1.control.take_calls() == ["ResumeActor", GET]


def test_restrict_detects_vanished_actor(v1: DriverHarness) -> None:
    actor = v1.create_actor()
    message, create = v1.control.handlers["CreateActorEgressPolicy"]

    def vanish(request: Any) -> Any:
        v1.control.actors.clear()
        return create(request)

    v1.control.handlers["CreateActorEgressPolicy"] = (message, vanish)
    with pytest.raises(ActorGoneError):
        v1.driver.restrict(actor, member(), TIMEOUT)
