"""Interleave two requests step by step, on one replica and on two."""

from __future__ import annotations

from collections.abc import Callable
from itertools import product

import pytest

from kagent_apply.model.errors import StatusCode
from kagent_apply.model.instance import Instance, Operation, State
from kagent_apply.operations.errors import OperationError
from tests.apply.operations.killing import Kill, Killed, arm, bury
from tests.apply.operations.memory_store import nothing
from tests.apply.operations.scene import ENDS, Scene
from tests.apply.operations.turns import Turns

CREATE, SUSPEND, RESUME, DELETE = Operation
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


def _requests(scene: Scene, turns: Turns, pair: tuple[Operation, Operation], apart: bool) -> list[object]:
    clock = turns.clock()
    first = scene.process(clock=clock)
    second = scene.process(clock=clock) if apart else first
    return [lambda: scene.ask(first, pair[0]), lambda: scene.ask(second, pair[1])]


def _race(pair: tuple[Operation, Operation], apart: bool, changes: list[tuple[int, int]]) -> State:
    scene = Scene(2)
    scene.until(pair[0])
    begun = scene.seconds.now
    turns = Turns(scene.seconds)
    acts = _requests(scene, turns, pair, apart)
    scene.store.meet = scene.compute.meet = turns.point
    given = turns.run(acts, changes)  # type: ignore[arg-type]
    scene.store.meet = scene.compute.meet = nothing
    _check_results(scene, pair, given)
    assert scene.seconds.now - begun < scene.limits.lease_seconds, (
        "one waited for a lease, rather than for the other"
    )
    scene.is_whole()
    return scene.instance().status.state


def _check_results(scene: Scene, pair: tuple[Operation, Operation], given: list[object]) -> None:
    done = set()
    for operation, answer in zip(pair, given, strict=True):
        if isinstance(answer, Instance):
            assert answer.status.state is ENDS[operation]
            assert answer.id == scene.instance().id
            done.add(operation)
        else:
            assert isinstance(answer, OperationError), answer
            assert answer.status in REJECTION_CODES
    assert done, "neither was done"
    end = scene.instance().status.state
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
@pytest.mark.parametrize("operation", Operation)
def test_only_one_concurrent_recovery_takes_over(operation: Operation, apart: bool) -> None:
    for first, second in product(range(0, 20, 3), range(1, 16, 3)):
        scene = _expired_operation(operation)
        turns = Turns(scene.seconds)
        one = scene.process(clock=turns.clock())
        two = scene.process(clock=turns.clock()) if apart else one
        acts: list[Callable[[], object]] = [lambda p=one: p.recover(), lambda p=two: p.recover()]  # type: ignore[misc]
        scene.store.meet = scene.compute.meet = turns.point
        taken = turns.run(acts, [(0, first), (1, second)])
        scene.store.meet = scene.compute.meet = nothing
        assert sorted(taken) == [0, 1]  # type: ignore[type-var]
        assert scene.instance().status.state is ENDS[operation]
        scene.is_whole()


def _expired_operation(operation: Operation) -> Scene:
    scene = Scene(2)
    scene.until(operation)
    arm(scene, Kill(6))
    with pytest.raises(Killed):
        scene.ask(scene.process(), operation)
    bury(scene)
    scene.seconds.now += 100
    return scene
