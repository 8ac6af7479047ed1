"""Test lease renewal, takeover, retry backoff and operation limits."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

import pytest

from kagent_apply.model.errors import StatusCode
from kagent_apply.model.instance import Operation, State
from kagent_apply.operations.errors import OperationError
from kagent_apply.operations.events import OperationEvent, Phase, PhaseResult
from kagent_apply.operations.lease import OperationLimits
from kagent_apply.operations.service import Operations
from kagent_apply.store.interface import StoreError
from tests.apply.operations.memory_compute import Trouble
from tests.apply.operations.memory_store import nothing
from tests.apply.operations.scene import CREATION, ENDS, Scene


@dataclass
class Sleep:
    """Pauses a replica after call `at` until its lease expires and another replica takes over."""

    scene: Scene
    at: int
    calls: int = 0
    after: list[str] = field(default_factory=list)

    def meet(self, moment: str, call: str) -> None:
        if moment == "before":
            return
        if self.calls > self.at:
            self.after.append(call)
        self.calls += 1
        if self.calls == self.at + 1:
            self.scene.compute.meet = nothing
            self.scene.seconds.now += self.scene.limits.lease_seconds + 1
            assert self.scene.process().recover() == 1
            self.scene.compute.meet = self.meet


@pytest.mark.parametrize("operation", Operation)
def test_replica_makes_no_calls_after_losing_lease(operation: Operation) -> None:
    calls = len(_expected_calls(operation))
    for at in range(calls):
        scene = Scene(2)
        scene.until(operation)
        sleep = Sleep(scene, at)
        scene.compute.meet = sleep.meet
        given = scene.ask(scene.process(), operation)
        assert sleep.after == [], f"after call {at}"
        assert given == scene.instance()
        assert given.status.state is ENDS[operation]
        scene.is_whole()


@pytest.mark.parametrize("operation", Operation)
def test_renewal_defeats_concurrent_takeover(
    operation: Operation,
) -> None:
    """The paused replica renews after the other has read the expired lease, but before it writes."""
    for at in range(len(_expected_calls(operation))):
        scene = Scene(2)
        scene.until(operation)
        sleeper, calls = scene.process(), iter(range(100))

        def wake(moment: str, call: str, scene: Scene = scene, sleeper: Operations = sleeper) -> None:
            if (moment, call) == ("before", "replace"):
                scene.store.meet = nothing
                sleeper._loops.renew()

        def sleep(
            moment: str, call: str, scene: Scene = scene, at: int = at, calls: Iterator[int] = calls
        ) -> None:
            if moment == "after" and next(calls) == at:
                scene.compute.meet = nothing
                scene.seconds.now += scene.limits.lease_seconds + 1
                scene.store.meet = wake
                assert scene.process().recover() == 0

        scene.compute.meet = sleep
        assert scene.ask(sleeper, operation).status.state is ENDS[operation]
        assert len(scene.compute.calls) == len(_expected_calls(operation)), (
            "both replicas executed the operation"
        )
        scene.is_whole()


def _expected_calls(operation: Operation) -> list[tuple[str, str]]:
    scene = Scene(2)
    scene.until(operation)
    scene.ask(scene.process(), operation)
    return scene.compute.calls


@pytest.mark.parametrize("seconds", [1, 5, 9])
def test_call_never_outlives_lease(seconds: int) -> None:
    scene = Scene(4)
    given: list[float] = []

    def slow(moment: str, call: str) -> None:
        if moment == "before":
            (now,) = scene.store.all()
            assert now.lease is not None
            assert not now.lease.expired
            given.append(scene.store.left())
            scene.seconds.now += seconds

    scene.compute.meet = slow
    scene.ask(scene.process(), Operation.CREATE)
    assert min(given) >= scene.limits.rpc_timeout


def test_expired_lease_is_renewed_if_not_taken_over() -> None:
    scene = Scene()
    slept: list[str] = []

    def sleep(moment: str, call: str) -> None:
        if not slept:
            scene.seconds.now += 100
            slept.append(call)

    scene.compute.meet = sleep
    assert scene.ask(scene.process(), Operation.CREATE).status.state is State.READY


@pytest.mark.parametrize("operation", Operation)
def test_request_waits_for_other_replicas_lease_to_expire(operation: Operation) -> None:
    scene = _orphan_operation(operation)
    begun = scene.seconds.now
    given = scene.ask(scene.process(), operation)
    assert given.status.state is ENDS[operation]
    assert scene.limits.lease_seconds <= scene.seconds.now - begun <= scene.limits.lease_seconds + 2
    scene.is_whole()


def _orphan_operation(operation: Operation) -> Scene:
    """Leave an issued operation leased to a replica that has exited."""
    scene = Scene(2)
    scene.until(operation)
    scene.compute.trouble[len(_expected_calls(operation)) - 1] = Trouble.NO_ANSWER
    with pytest.raises(OperationError):
        scene.ask(scene.process(), operation)
    return scene


@pytest.mark.parametrize("operation", Operation)
def test_request_timeout_keeps_operation(operation: Operation) -> None:
    scene = _orphan_operation(operation)
    process = scene.process()
    with pytest.raises(OperationError) as caught:
        scene.ask(process, operation, timeout=5)
    assert caught.value.status is StatusCode.DEADLINE_EXCEEDED
    assert scene.instance().status.operation is operation
    scene.settle()
    assert scene.instance().status.state is ENDS[operation]


def _taken_over(scene: Scene, process_of: Callable[[list[OperationEvent]], Operations]) -> int:
    """Run recovery and count the takeover events."""
    events: list[OperationEvent] = []
    process = process_of(events)
    scene.seconds.now += scene.limits.max_backoff + scene.limits.lease_seconds
    assert process.recover() == 1
    return [event.phase for event in events].count(Phase.TAKE_OVER)


@pytest.mark.parametrize("released", [False, True])
@pytest.mark.parametrize("operation", Operation)
def test_takeover_emits_event(operation: Operation, released: bool) -> None:
    scene = _orphan_operation(operation)
    if released:
        lease = scene.instance().lease
        assert lease is not None
        scene.store.release(lease.holder)
    assert _taken_over(scene, lambda events: scene.process(on_event=events.append)) == 1


def test_retry_on_same_replica_is_not_takeover() -> None:
    scene, told = Scene(2), list[OperationEvent]()
    process = scene.process(on_event=told.append)
    scene.compute.trouble[0] = Trouble.NO_ANSWER
    with pytest.raises(OperationError):
        scene.ask(process, Operation.CREATE)
    assert _taken_over(scene, lambda events: process) == 0
    assert Phase.TAKE_OVER not in {event.phase for event in told}


def test_recovery_backs_off() -> None:
    scene = _orphan_operation(Operation.SUSPEND)
    process = scene.process()
    waits = [_time_until_retry(scene, process) for _ in range(8)]
    assert waits[0] == scene.limits.lease_seconds
    assert waits == sorted(waits)
    assert scene.limits.max_backoff / 2 <= waits[-1] <= scene.limits.max_backoff
    scene.settle()
    scene.is_whole()


def test_backoff_resets_after_other_replica_finishes() -> None:
    scene = _orphan_operation(Operation.SUSPEND)
    process = scene.process()
    for _ in range(8):
        _time_until_retry(scene, process)
    scene.settle()
    scene.ask(scene.process(), Operation.RESUME)
    scene.seconds.now += 2 * scene.limits.max_backoff
    assert process.recover() == 0
    scene.compute.trouble[len(scene.compute.calls) + 2] = Trouble.NO_ANSWER
    with pytest.raises(OperationError):
        scene.ask(scene.process(), Operation.SUSPEND)
    assert [_time_until_retry(scene, process) for _ in range(3)] == [scene.limits.lease_seconds] * 3


def _time_until_retry(scene: Scene, process: Operations) -> float:
    """Make the next attempt fail and return the seconds until it starts."""
    begun = scene.seconds.now
    scene.compute.trouble[len(scene.compute.calls)] = Trouble.NO_ANSWER
    while not process.recover():
        scene.seconds.now += 1
    return scene.seconds.now - begun


def test_concurrent_recoveries_are_limited() -> None:
    scene = Scene(limits=OperationLimits(max_recovering=2))
    for number in range(5):
        scene.compute.trouble[len(scene.compute.calls)] = Trouble.NO_ANSWER
        with pytest.raises(OperationError):
            scene.process().create(f"creator-{number}", CREATION, 10)
    scene.seconds.now += 100
    waiting: list[Callable[[], None]] = []
    process = scene.process(submit=waiting.append)
    assert process.recover() == 2
    assert process.recover() == 0
    while waiting:
        waiting.pop()()
    assert process.recover() == 2


def test_operation_over_limit_stores_nothing() -> None:
    scene = Scene(limits=OperationLimits(max_operations=1))
    waiting: list[Callable[[], None]] = []
    process = scene.process(submit=waiting.append)
    statuses = []
    for creator in ("first", "second"):
        with pytest.raises(OperationError) as caught:
            process.create(creator, CREATION, 10)
        statuses.append(caught.value.status)
    assert statuses == [StatusCode.DEADLINE_EXCEEDED, StatusCode.UNAVAILABLE]
    assert [instance.creator for instance in scene.store.all()] == ["first"]


@pytest.mark.parametrize("moment", ["before", "after"])
@pytest.mark.parametrize("operation", Operation)
def test_store_error_is_internal_and_retryable(operation: Operation, moment: str) -> None:
    for at in range(3):
        scene = Scene(2)
        scene.until(operation)
        scene.store.meet = _failing(moment, at)
        process = scene.process()
        with pytest.raises(OperationError) as caught:
            scene.ask(process, operation)
        assert (caught.value.status, caught.value.message) == (
            StatusCode.INTERNAL,
            "the store does not answer",
        )
        scene.store.meet = nothing
        if scene.store.all() and scene.instance().status.operation is None:
            scene.is_whole()
        elif scene.store.all():
            begun = scene.seconds.now
            assert scene.ask(process, operation).status.state is ENDS[operation]
            assert scene.seconds.now == begun, "the replica waited for its own lease"
        scene.settle()


def _failing(moment: str, at: int) -> Callable[[str, str], None]:
    """Return a hook that raises StoreError before or after write number `at`."""
    changes = iter(range(100))

    def meet(now: str, call: str) -> None:
        if now == moment and call in {"reserve", "replace"} and next(changes) == at:
            raise StoreError("the store does not answer")

    return meet


def test_unexpected_exception_is_reported_as_internal() -> None:
    scene, events = Scene(), list[OperationEvent]()

    def broken(moment: str, call: str) -> None:
        raise KeyError("a secret")

    scene.compute.meet = broken
    with pytest.raises(OperationError) as caught:
        scene.ask(scene.process(on_event=events.append), Operation.CREATE)
    assert caught.value.status is StatusCode.INTERNAL
    assert "secret" not in str(caught.value.args)
    assert (events[-1].phase, events[-1].outcome, events[-1].error) == (
        Phase.WHOLE,
        PhaseResult.INTERNAL,
        "KeyError",
    )
    scene.compute.meet = nothing
    scene.settle()
    scene.is_whole()


@pytest.mark.parametrize(
    "limits", [{"rpc_timeout": 0.0}, {"rpc_timeout": 11.0}, {"lease_seconds": 5.0}, {"workers": 0}], ids=str
)
def test_rejects_invalid_limits(limits: dict[str, float]) -> None:
    with pytest.raises(ValueError, match="must be"):
        OperationLimits(**limits)  # type: ignore[arg-type]
