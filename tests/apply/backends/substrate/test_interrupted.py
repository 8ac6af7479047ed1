"""Test that driver methods are idempotent under random failures and pauses."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, TypeVar

import pytest
from hypothesis import given, settings
from hypothesis import strategies as some

from kagent_apply.backends.driver import ActorState, ObservedActor
from kagent_apply.backends.substrate.policies import rule_set
from kagent_apply.model.errors import DriverUnavailableError
from tests.apply.backends.substrate.fake_control import HANG, Fault
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.harness import (
    KEY,
    NAME,
    RULES,
    DriverHarness,
    make_harness,
    member,
    revision,
)

Result = TypeVar("Result")

CODES = (
    "UNAVAILABLE",
    "DEADLINE_EXCEEDED",
    "ABORTED",
    "RESOURCE_EXHAUSTED",
    "INTERNAL",
    "UNKNOWN",
    "CANCELLED",
)
FAULTS = some.one_of(
    some.none(),
    some.just(HANG),
    some.builds(Fault, some.sampled_from(CODES), some.just("trouble"), some.booleans()),
)
SCRIPTS = some.fixed_dictionaries(
    {},
    optional={
        method: some.lists(FAULTS, max_size=5)
        for method in (
            "CreateAtespace",
            "GetActorTemplate",
            "CreateActorTemplate",
            "CreateActor",
            "GetActor",
            "CreateActorEgressPolicy",
            "GetActorEgressPolicy",
            "ResumeActor",
            "SuspendActor",
            "DeleteActor",
            "DeleteActorTemplate",
        )
    },
)


def _retry(invoke: Callable[[], Result]) -> Result:
    for _ in range(60):
        try:
            return invoke()
        except DriverUnavailableError:
            pass
    raise AssertionError("it never worked")


@pytest.mark.parametrize("move", ["suspend", "delete"])
def test_no_mutation_after_deadline_passes_during_read(move: str) -> None:
    """The caller's lease may have expired while it was paused."""
    harness = make_harness(V1Control())
    actor = _create(harness)
    if move == "suspend":
        harness.driver.resume(actor, 2)
    harness.control.take_calls()
    harness.control.changed["GetActor"] = lambda _: harness.clock.wait(60)
    with pytest.raises(DriverUnavailableError):
        getattr(harness.driver, move)(actor, 2)
    assert set(harness.control.take_calls()) == {"GetActor"}


def test_no_mutation_with_expired_deadline() -> None:
    harness = make_harness(V1Control())
    actor = _create(harness)
    harness.control.take_calls()
    with pytest.raises(DriverUnavailableError):
        harness.driver.resume(actor, 0)
    assert "ResumeActor" not in harness.control.take_calls()


@settings(max_examples=40)
@given(script=SCRIPTS)
def test_lifecycle_converges_despite_faults(script: dict[str, list[Fault | None]]) -> None:
    harness = make_harness(V1Control())
    for method, faults in script.items():
        harness.control.fail(method, *faults)
    actor = _retry(lambda: _create(harness))
    assert list(harness.control.actors) == [KEY]
    for invoke, state in (
        (harness.driver.resume, 2),
        (harness.driver.suspend, 4),
        (harness.driver.resume, 2),
    ):
        moved = _retry(lambda invoke=invoke: invoke(actor, 2))  # type: ignore[misc]
        assert moved.uid == actor.uid
        assert moved.state is list(ActorState)[state - 1]
    rules = harness.control.policies[KEY].rules
    assert len(rule_set(rules)) == len(rules) == len(RULES)
    _retry(lambda: harness.driver.delete(harness.driver.suspend(actor, 2), 2))
    assert not harness.control.actors
    _retry(lambda: harness.driver.delete_template("team", member().actor_template, 2))
    assert not harness.control.templates


def _create(harness: DriverHarness) -> ObservedActor:
    harness.driver.create_templates(revision(), 2)
    actor = harness.driver.create(NAME, member(), 2)
    harness.driver.restrict(actor, member(), 2)
    return actor


def test_concurrent_creates_make_one_actor() -> None:
    harness = make_harness(V1Control())
    harness.driver.create_templates(revision(), 10)

    def create(_: int) -> Any:
        return harness.driver.create(NAME, member(), 10)

    with ThreadPoolExecutor(8) as threads:
        created = set(threads.map(create, range(32)))
    assert len(created) == len(harness.control.actors) == 1
