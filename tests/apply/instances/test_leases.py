"""Test lease renewal, takeover, retry backoff and operation limits."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from unittest.mock import Mock, patch

import pytest

from kagent_apply.instances.attempts import Trigger
from kagent_apply.instances.events import OperationEvent, Phase, PhaseResult
from kagent_apply.instances.lease import OperationLimits
from kagent_apply.instances.service import Operations
from kagent_apply.model.errors import RefusedError, StatusCode, SubstrateUnreachableError
from kagent_apply.model.instance import Operation, State
from kagent_apply.sandboxes.lease import LeaseLostError
from kagent_apply.sandboxes.workers import WorkerAllocator
from kagent_apply.store.interface import StoreError
from tests.apply.instances.memory_driver import Fault
from tests.apply.instances.observed_store import no_hook
from tests.apply.instances.scenario import CREATION, ENDS, OPERATIONS, Scenario


@dataclass
class Sleep:
    """Pauses a replica after call `at` until its lease expires and another replica takes over."""

    scenario: Scenario
    at: int
    calls: int = 0
    after: list[str] = field(default_factory=list)

    def hook(self, moment: str, call: str) -> None:
        if moment == "before":
            return
        if self.calls > self.at:
            self.after.append(call)
        self.calls += 1
        if self.calls == self.at + 1:
            self.scenario.driver.hook = no_hook
            self.scenario.seconds.now += self.scenario.limits.lease_seconds + 1
            assert self.scenario.process().recover() == 1
            self.scenario.driver.hook = self.hook


@pytest.mark.parametrize("operation", OPERATIONS)
def test_replica_makes_no_calls_after_losing_lease(operation: Operation) -> None:
    calls = len(_expected_calls(operation))
    for at in range(calls):
        scenario = Scenario(2)
        scenario.advance_to(operation)
        sleep = Sleep(scenario, at)
        scenario.driver.hook = sleep.hook
        result = scenario.request(scenario.process(), operation)
        assert sleep.after == [], f"after call {at}"
        assert result == scenario.instance()
        assert result.status.state is ENDS[operation]
        scenario.assert_consistent()


@pytest.mark.parametrize("operation", OPERATIONS)
def test_renewal_defeats_concurrent_takeover(
    operation: Operation,
) -> None:
    """The paused replica renews after the other has read the expired lease, but before it writes."""
    for at in range(len(_expected_calls(operation))):
        scenario = Scenario(2)
        scenario.advance_to(operation)
        sleeper, calls = scenario.process(), iter(range(100))

        def wake(
            moment: str, call: str, scenario: Scenario = scenario, sleeper: Operations = sleeper
        ) -> None:
            if (moment, call) == ("before", "replace"):
                scenario.store.hook = no_hook
                sleeper._loops.renew()

        def sleep(
            moment: str, call: str, scenario: Scenario = scenario, at: int = at, calls: Iterator[int] = calls
        ) -> None:
            if moment == "after" and next(calls) == at:
                scenario.driver.hook = no_hook
                scenario.seconds.now += scenario.limits.lease_seconds + 1
                scenario.store.hook = wake
                assert scenario.process().recover() == 0

        scenario.driver.hook = sleep
        assert scenario.request(sleeper, operation).status.state is ENDS[operation]
        assert len(scenario.driver.calls) == len(_expected_calls(operation)), (
            "both replicas executed the operation"
        )
        scenario.assert_consistent()


def _expected_calls(operation: Operation) -> list[tuple[str, str]]:
    scenario = Scenario(2)
    scenario.advance_to(operation)
    scenario.request(scenario.process(), operation)
    return scenario.driver.calls


@pytest.mark.parametrize("seconds", [1, 5, 9])
def test_call_never_outlives_lease(seconds: int) -> None:
    scenario = Scenario(4)
    result: list[float] = []

    def slow(moment: str, call: str) -> None:
        if moment == "before":
            (now,) = scenario.store.all()
            assert now.lease is not None
            assert not now.lease.expired
            result.append(scenario.store.left())
            scenario.seconds.now += seconds

    scenario.driver.hook = slow
    scenario.request(scenario.process(), Operation.CREATE)
    assert min(result) >= scenario.limits.rpc_timeout


def test_expired_lease_is_renewed_if_not_taken_over() -> None:
    scenario = Scenario()
    slept: list[str] = []

    def sleep(moment: str, call: str) -> None:
        if not slept:
            scenario.seconds.now += 100
            slept.append(call)

    scenario.driver.hook = sleep
    assert scenario.request(scenario.process(), Operation.CREATE).status.state is State.READY


@pytest.mark.parametrize("operation", OPERATIONS)
def test_request_waits_for_other_replicas_lease_to_expire(operation: Operation) -> None:
    scenario = _orphan_operation(operation)
    started = scenario.seconds.now
    result = scenario.request(scenario.process(), operation)
    assert result.status.state is ENDS[operation]
    assert (
        scenario.limits.lease_seconds <= scenario.seconds.now - started <= scenario.limits.lease_seconds + 2
    )
    scenario.assert_consistent()


def _orphan_operation(operation: Operation) -> Scenario:
    """Leave an issued operation leased to a replica that has exited."""
    scenario = Scenario(2)
    scenario.advance_to(operation)
    scenario.driver.faults[len(_expected_calls(operation)) - 1] = Fault.REQUEST_LOST
    with pytest.raises(RefusedError):
        scenario.request(scenario.process(), operation)
    return scenario


@pytest.mark.parametrize("operation", OPERATIONS)
def test_request_timeout_keeps_operation(operation: Operation) -> None:
    scenario = _orphan_operation(operation)
    process = scenario.process()
    with pytest.raises(RefusedError) as caught:
        scenario.request(process, operation, timeout=5)
    assert caught.value.status is StatusCode.DEADLINE_EXCEEDED
    assert scenario.instance().status.operation is operation
    scenario.settle()
    assert scenario.instance().status.state is ENDS[operation]


def _taken_over(scenario: Scenario, process_of: Callable[[list[OperationEvent]], Operations]) -> int:
    """Run recovery and count the takeover events."""
    events: list[OperationEvent] = []
    process = process_of(events)
    scenario.seconds.now += scenario.limits.max_backoff + scenario.limits.lease_seconds
    assert process.recover() == 1
    return [event.phase for event in events].count(Phase.TAKE_OVER)


@pytest.mark.parametrize("released", [False, True])
@pytest.mark.parametrize("operation", OPERATIONS)
def test_takeover_emits_event(operation: Operation, released: bool) -> None:
    scenario = _orphan_operation(operation)
    if released:
        lease = scenario.instance().lease
        assert lease is not None
        scenario.store.release(lease.holder)
    assert _taken_over(scenario, lambda events: scenario.process(on_event=events.append)) == 1


def test_retry_on_same_replica_is_not_takeover() -> None:
    scenario, reported = Scenario(2), list[OperationEvent]()
    process = scenario.process(on_event=reported.append)
    scenario.driver.faults[0] = Fault.REQUEST_LOST
    with pytest.raises(RefusedError):
        scenario.request(process, Operation.CREATE)
    assert _taken_over(scenario, lambda events: process) == 0
    assert Phase.TAKE_OVER not in {event.phase for event in reported}


def test_recovery_backs_off() -> None:
    scenario = _orphan_operation(Operation.SUSPEND)
    process = scenario.process()
    waits = [_time_until_retry(scenario, process) for _ in range(8)]
    assert waits[0] == scenario.limits.lease_seconds
    assert waits == sorted(waits)
    assert scenario.limits.max_backoff / 2 <= waits[-1] <= scenario.limits.max_backoff
    scenario.settle()
    scenario.assert_consistent()


def test_backoff_resets_after_other_replica_finishes() -> None:
    scenario = _orphan_operation(Operation.SUSPEND)
    process = scenario.process()
    for _ in range(8):
        _time_until_retry(scenario, process)
    scenario.settle()
    scenario.request(scenario.process(), Operation.RESUME)
    scenario.seconds.now += 2 * scenario.limits.max_backoff
    assert process.recover() == 0
    scenario.driver.faults[len(scenario.driver.calls) + 2] = Fault.REQUEST_LOST
    with pytest.raises(RefusedError):
        scenario.request(scenario.process(), Operation.SUSPEND)
    assert [_time_until_retry(scenario, process) for _ in range(3)] == [scenario.limits.lease_seconds] * 3


def _time_until_retry(scenario: Scenario, process: Operations) -> float:
    """Make the next attempt fail and return the seconds until it starts."""
    started = scenario.seconds.now
    scenario.driver.faults[len(scenario.driver.calls)] = Fault.REQUEST_LOST
    while not process.recover():
        scenario.seconds.now += 1
    return scenario.seconds.now - started


def test_concurrent_recoveries_are_limited() -> None:
    scenario = Scenario(limits=OperationLimits(max_recovering=2))
    for number in range(5):
        scenario.driver.faults[len(scenario.driver.calls)] = Fault.REQUEST_LOST
        with pytest.raises(RefusedError):
            scenario.process().create(f"creator-{number}", CREATION, 10)
    scenario.seconds.now += 100
    waiting: list[Callable[[], None]] = []
    process = scenario.process(submit=lambda _, work: waiting.append(work))
    assert process.recover() == 2
    assert process.recover() == 0
    while waiting:
        waiting.pop()()
    assert process.recover() == 2


def test_operation_over_limit_stores_nothing() -> None:
    scenario = Scenario(limits=OperationLimits(max_operations=1))
    waiting: list[Callable[[], None]] = []
    process = scenario.process(submit=lambda _, work: waiting.append(work))
    statuses = []
    for creator in ("first", "second"):
        with pytest.raises(RefusedError) as caught:
            process.create(creator, CREATION, 10)
        statuses.append(caught.value.status)
    assert statuses == [StatusCode.DEADLINE_EXCEEDED, StatusCode.UNAVAILABLE]
    assert [instance.creator for instance in scenario.store.all()] == ["first"]


@pytest.mark.parametrize("moment", ["before", "after"])
@pytest.mark.parametrize("operation", OPERATIONS)
def test_store_error_is_internal_and_retryable(operation: Operation, moment: str) -> None:
    for at in range(3):
        scenario = Scenario(2)
        scenario.advance_to(operation)
        scenario.store.hook = _failing(moment, at)
        process = scenario.process()
        with pytest.raises(RefusedError) as caught:
            scenario.request(process, operation)
        assert (caught.value.status, caught.value.message) == (
            StatusCode.INTERNAL,
            "the database is unavailable",
        )
        scenario.store.hook = no_hook
        if scenario.store.all() and scenario.instance().status.operation is None:
            scenario.assert_consistent()
        elif scenario.store.all():
            started = scenario.seconds.now
            assert scenario.request(process, operation).status.state is ENDS[operation]
            assert scenario.seconds.now == started, "the replica waited for its own lease"
        scenario.settle()


def _failing(moment: str, at: int) -> Callable[[str, str], None]:
    """Return a hook that raises StoreError before or after write number `at`."""
    changes = iter(range(100))

    def hook(now: str, call: str) -> None:
        if now == moment and call in {"reserve", "replace"} and next(changes) == at:
            raise StoreError("the database is unavailable")

    return hook


def test_unexpected_exception_is_reported_as_internal() -> None:
    scenario, events = Scenario(), list[OperationEvent]()

    def broken(moment: str, call: str) -> None:
        raise KeyError("a secret")

    scenario.driver.hook = broken
    with pytest.raises(RefusedError) as caught:
        scenario.request(scenario.process(on_event=events.append), Operation.CREATE)
    assert caught.value.status is StatusCode.INTERNAL
    assert "secret" not in str(caught.value.args)
    assert (events[-1].phase, events[-1].outcome, events[-1].error) == (
        Phase.WHOLE,
        PhaseResult.INTERNAL,
        "KeyError",
    )
    scenario.driver.hook = no_hook
    scenario.settle()
    scenario.assert_consistent()


def test_slow_reply_from_the_store_does_not_lengthen_the_lease() -> None:
    scenario = _orphan_operation(Operation.SUSPEND)
    scenario.seconds.now += scenario.limits.lease_seconds + 1

    def delay_reply(moment: str, call: str) -> None:
        if (moment, call) == ("after", "replace"):
            scenario.seconds.now += scenario.limits.lease_seconds / 2

    scenario.store.hook = delay_reply
    run = scenario.process(submit=lambda *_: None).executor.take_over(
        scenario.instance(), Trigger.WAITING_REQUEST
    )
    assert run is not None
    assert run.lease is not None
    assert run.lease.remaining() < scenario.store.left()


def test_operation_that_waits_for_a_retry_does_not_hide_others() -> None:
    scenario = Scenario(limits=OperationLimits(max_recovering=1))
    for creator in ("first", "second"):
        scenario.driver.faults[len(scenario.driver.calls)] = Fault.REQUEST_LOST
        with pytest.raises(RefusedError):
            scenario.process().create(creator, CREATION, 10)
    scenario.seconds.now += scenario.limits.lease_seconds + 1
    (oldest,) = scenario.store.list_orphaned(1)
    process = scenario.process()
    process.executor.retries.record_failure(oldest)
    assert process.recover() == 1
    assert scenario.store.list_orphaned(2) == [oldest]


def test_replica_that_cannot_reach_substrate_leaves_operations_to_others() -> None:
    scenario = _orphan_operation(Operation.SUSPEND)
    scenario.seconds.now += scenario.limits.lease_seconds + 1
    cut_off = SubstrateUnreachableError("no answer", "check the network")
    with patch.object(scenario.driver, "ping", side_effect=cut_off), pytest.raises(SubstrateUnreachableError):
        scenario.process().recover()
    assert scenario.process().recover() == 1


def test_checkpoint_that_loses_its_lease_is_watched_for_late_starts() -> None:
    scenario, workers = Scenario(), Mock(WorkerAllocator)
    process = scenario.process(workers=workers)
    ready = scenario.request(process, Operation.CREATE)
    saving = replace(ready, status=replace(ready.status, operation=Operation.CHECKPOINT))
    process.executor.steps[Operation.CHECKPOINT] = Mock(side_effect=LeaseLostError)
    process.executor.claim(scenario.instance_name(), partial(scenario.store.replace, ready, saving))
    assert [call.args[0].id for call in workers.watch.call_args_list] == [ready.id]


def test_late_renewal_does_not_lease_a_finished_operation() -> None:
    scenario = Scenario()
    operations = scenario.process()
    attempts = operations.executor.attempts
    with patch.object(attempts, "end", wraps=attempts.end) as end:
        scenario.request(operations, Operation.CREATE)
    attempt = end.call_args.args[0]
    attempt.lease.renew_if_due()
    assert scenario.instance().lease is None
