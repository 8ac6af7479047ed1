"""Test workers, lease renewal, recovery and shutdown with real threads."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from threading import Event, current_thread

import pytest

from kagent_apply.instances.lease import OperationLimits
from kagent_apply.model.errors import RefusedError, StatusCode
from kagent_apply.model.instance import Operation, State
from kagent_apply.model.requests import CreateRequest
from tests.apply.instances.clocks import ManualClock
from tests.apply.instances.memory_driver import Fault
from tests.apply.instances.scenario import AGENT, CREATION, CREATOR, Scenario
from tests.polling import wait_until

WAIT_SECONDS = 60.0
"""A generous timeout for a busy machine."""

LIMITS = OperationLimits(lease_seconds=600, recovery_interval=0.05, max_backoff=0.1, workers=4)


class RealClock(ManualClock):
    """The system clock, plus the seconds that a test has `skipped`. Leases are checked constantly."""

    skipped = 0.0

    def __getattribute__(self, attribute: str) -> object:
        return time.monotonic() + self.skipped if attribute == "now" else super().__getattribute__(attribute)

    def wait(self, event: Event, seconds: float) -> bool:
        return event.wait(0.01 if current_thread().name == "leases" else max(0.0, seconds))


def _scenario() -> Scenario:
    return Scenario(2, seconds=RealClock(), limits=LIMITS)


class Gate:
    """Blocks one driver call until `open` is set."""

    def __init__(self, scenario: Scenario, call: str) -> None:
        self.reached, self.open = Event(), Event()
        self._call = call
        scenario.driver.hook = self.hook

    def hook(self, moment: str, call: str) -> None:
        if moment == "before" and call == self._call:
            self.reached.set()
            assert self.open.wait(WAIT_SECONDS)


def test_concurrent_callers_share_workers() -> None:
    scenario = _scenario()
    process = scenario.process(submit=None)
    with ThreadPoolExecutor(16) as callers:
        creations = [CreateRequest(AGENT, f"request-{number % 10}") for number in range(40)]
        result = list(
            callers.map(lambda creation: process.create(CREATOR, creation, WAIT_SECONDS), creations)
        )
    assert {instance.status.state for instance in result} == {State.READY}
    assert len({instance.id for instance in result}) == len(scenario.store.all()) == 10
    assert set(scenario.driver.created.values()) == {1}
    assert process.drain(WAIT_SECONDS)


def test_lease_is_renewed_during_slow_call() -> None:
    scenario = _scenario()
    process = scenario.process(submit=None)
    process.start()
    gate = Gate(scenario, "prepare")
    with ThreadPoolExecutor(1) as callers:
        result = callers.submit(process.create, CREATOR, CREATION, LIMITS.lease_seconds)
        assert gate.reached.wait(WAIT_SECONDS)
        assert isinstance(scenario.seconds, RealClock)
        scenario.seconds.skipped = LIMITS.lease_seconds * 0.6
        wait_until(lambda: scenario.store.left(), lambda seen: seen > LIMITS.lease_seconds * 0.5)
        gate.open.set()
        assert result.result().status.state is State.READY
    assert process.drain(WAIT_SECONDS)


def test_operation_continues_after_request_times_out() -> None:
    scenario = _scenario()
    process = scenario.process(submit=None)
    gate = Gate(scenario, "create")
    with pytest.raises(RefusedError) as caught:
        process.create(CREATOR, CREATION, 0.05)
    assert caught.value.status is StatusCode.DEADLINE_EXCEEDED
    gate.open.set()
    wait_until(lambda: scenario.instance().status.state is State.READY)
    assert process.drain(WAIT_SECONDS)


def test_startup_recovers_and_retries_orphaned_operation() -> None:
    scenario = _scenario()
    scenario.driver.faults = dict.fromkeys(range(2), Fault.REQUEST_LOST)
    with pytest.raises(RefusedError):
        scenario.request(scenario.process(), Operation.CREATE)
    process = scenario.process(submit=None)
    process.start()

    def is_finished() -> bool:
        assert isinstance(scenario.seconds, RealClock)
        if process.executor.attempts.idle.is_set():  # A failed attempt keeps its lease until it expires.
            scenario.seconds.skipped += LIMITS.lease_seconds
        return scenario.instance().status.operation is None

    wait_until(is_finished)
    assert process.drain(WAIT_SECONDS)
    scenario.assert_consistent()


def test_drain_rejects_new_operations_and_finishes_running_ones() -> None:
    scenario = _scenario()
    process = scenario.process(submit=None)
    gate = Gate(scenario, "create")
    with ThreadPoolExecutor(2) as callers:
        result = callers.submit(process.create, CREATOR, CREATION, WAIT_SECONDS)
        assert gate.reached.wait(WAIT_SECONDS)
        drained = callers.submit(process.drain, WAIT_SECONDS)
        wait_until(lambda: process.draining)
        with pytest.raises(RefusedError) as caught:
            process.create("bob", CREATION, WAIT_SECONDS)
        assert (caught.value.status, caught.value.message) == (
            StatusCode.UNAVAILABLE,
            "the server is shutting down",
        )
        gate.open.set()
        assert result.result().status.state is State.READY
        assert drained.result()
    scenario.assert_consistent()


def test_drain_stops_slow_operation_between_calls() -> None:
    scenario = _scenario()
    process = scenario.process(submit=None)
    gate = Gate(scenario, "create")
    with ThreadPoolExecutor(2) as callers:
        result = callers.submit(process.create, CREATOR, CREATION, WAIT_SECONDS)
        assert gate.reached.wait(WAIT_SECONDS)
        drained = callers.submit(process.drain, 0.4)
        wait_until(process.executor.stop.is_set)
        gate.open.set()
        error = result.exception()
        assert isinstance(error, RefusedError)
        assert (error.status, error.message) == (StatusCode.UNAVAILABLE, "the server is shutting down")
        drained.result()
    assert scenario.instance().status.operation is Operation.CREATE
    _check_takeover(scenario, released=drained.result())


def _check_takeover(scenario: Scenario, *, released: bool) -> None:
    """Check that takeover is possible only if the drain released the lease in time."""
    if released:
        assert scenario.process().recover() == 1
        scenario.assert_consistent()
    else:
        assert scenario.process().recover() == 0


def test_drain_ends_wait_for_other_replica() -> None:
    scenario = _scenario()
    gate = Gate(scenario, "create")
    with ThreadPoolExecutor(2) as callers:
        theirs, ours = scenario.process(submit=None), scenario.process(submit=None)
        first = callers.submit(theirs.create, CREATOR, CREATION, WAIT_SECONDS)
        assert gate.reached.wait(WAIT_SECONDS)
        second = callers.submit(ours.create, CREATOR, CREATION, WAIT_SECONDS)
        assert ours.drain(WAIT_SECONDS)
        error = second.exception()
        assert isinstance(error, RefusedError)
        assert (error.status, error.message) == (StatusCode.UNAVAILABLE, "the server is shutting down")
        gate.open.set()
        assert first.result().status.state is State.READY
        assert theirs.drain(WAIT_SECONDS)


def test_drain_keeps_lease_while_call_is_in_flight() -> None:
    scenario = _scenario()
    process = scenario.process(submit=None)
    gate = Gate(scenario, "create")
    with ThreadPoolExecutor(1) as callers:
        result = callers.submit(process.create, CREATOR, CREATION, WAIT_SECONDS)
        assert gate.reached.wait(WAIT_SECONDS)
        assert not process.drain(0.05)
        assert scenario.process().recover() == 0
        gate.open.set()
        assert isinstance(result.exception(), RefusedError)
