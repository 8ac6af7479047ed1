"""Interleave two requests step by step, on one replica and on two."""

from __future__ import annotations

from collections.abc import Callable
from itertools import product

import pytest

from kagent_apply.model.errors import RefusedError, StatusCode
from kagent_apply.model.instance import Instance, Operation, State
from tests.apply.instances.clocks import Scheduler
from tests.apply.instances.observed_store import no_hook
from tests.apply.instances.scenario import ENDS, OPERATIONS, Kill, Killed, Scenario, arm, disarm

CREATE, SUSPEND, RESUME, DELETE = OPERATIONS
PAIRS = [
    (CREATE, CREATE),
    (SUSPEND, SUSPEND),
    (SUSPEND, RESUME),
    (SUSPEND, DELETE),
    (RESUME, RESUME),
    (RESUME, DELETE),
    (DELETE, DELETE),
    (DELETE, CREATE),
]
REJECTION_CODES = {StatusCode.ABORTED, StatusCode.NOT_FOUND, StatusCode.FAILED_PRECONDITION}


def _requests(
    scenario: Scenario, scheduler: Scheduler, pair: tuple[Operation, Operation], apart: bool
) -> list[object]:
    clock = scheduler.clock()
    first = scenario.process(clock=clock)
    second = scenario.process(clock=clock) if apart else first
    return [lambda: scenario.request(first, pair[0]), lambda: scenario.request(second, pair[1])]


def _race(pair: tuple[Operation, Operation], apart: bool, changes: list[tuple[int, int]]) -> State:
    scenario = Scenario(2)
    scenario.advance_to(pair[0])
    started = scenario.seconds.now
    scheduler = Scheduler(scenario.seconds)
    acts = _requests(scenario, scheduler, pair, apart)
    scenario.store.hook = scenario.driver.hook = scheduler.point
    result = scheduler.run(acts, changes)  # type: ignore[arg-type]
    scenario.store.hook = scenario.driver.hook = no_hook
    _check_results(scenario, pair, result)
    assert scenario.seconds.now - started < scenario.limits.lease_seconds, (
        "one waited for a lease, rather than for the other"
    )
    scenario.assert_consistent()
    return scenario.instance().status.state


def _check_results(scenario: Scenario, pair: tuple[Operation, Operation], result: list[object]) -> None:
    done = set()
    for operation, answer in zip(pair, result, strict=True):
        if isinstance(answer, Instance):
            assert answer.status.state is ENDS[operation]
            assert answer.id == scenario.instance().id
            done.add(operation)
        else:
            assert isinstance(answer, RefusedError), answer
            assert answer.status in REJECTION_CODES
    assert done, "neither was done"
    end = scenario.instance().status.state
    assert end in {ENDS[operation] for operation in done}
    assert (DELETE in done) <= (end is State.DELETED)


@pytest.mark.parametrize("apart", [False, True], ids=["one process", "two processes"])
@pytest.mark.parametrize("pair", PAIRS, ids=lambda pair: f"{pair[0].name} and {pair[1].name}")
def test_concurrent_requests(pair: tuple[Operation, Operation], apart: bool) -> None:
    """Pause each request after a varying number of steps, then let both finish."""
    for first, second in product(range(0, 26, 3), (1, 4, 9, 1000)):
        _race(pair, apart, [(0, first), (1, second), (0, 3)])


def test_concurrent_creates_return_same_instance() -> None:
    for first in range(12):
        assert _race((CREATE, CREATE), apart=True, changes=[(0, first), (1, 1000)]) is State.READY


@pytest.mark.parametrize("apart", [False, True], ids=["one process", "two processes"])
@pytest.mark.parametrize("operation", OPERATIONS)
def test_only_one_concurrent_recovery_takes_over(
    operation: Operation, apart: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The scheduler can interleave only its own threads.
    monkeypatch.setattr("kagent_apply.common.isolation.ItemRunner.run", lambda _runner, _item, work: work())
    for first, second in product(range(0, 20, 3), range(1, 16, 3)):
        scenario = _expired_operation(operation)
        scheduler = Scheduler(scenario.seconds)
        one = scenario.process(clock=scheduler.clock())
        two = scenario.process(clock=scheduler.clock()) if apart else one
        acts: list[Callable[[], object]] = [lambda p=one: p.recover(), lambda p=two: p.recover()]  # type: ignore[misc]
        scenario.store.hook = scenario.driver.hook = scheduler.point
        taken = scheduler.run(acts, [(0, first), (1, second)])
        scenario.store.hook = scenario.driver.hook = no_hook
        assert sorted(taken) == [0, 1]  # type: ignore[type-var]
        assert scenario.instance().status.state is ENDS[operation]
        scenario.assert_consistent()


def _expired_operation(operation: Operation) -> Scenario:
    scenario = Scenario(2)
    scenario.advance_to(operation)
    arm(scenario, Kill(6))
    with pytest.raises(Killed):
        scenario.request(scenario.process(), operation)
    disarm(scenario)
    scenario.seconds.now += 100
    return scenario
