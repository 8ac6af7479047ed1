"""Test that driver methods are idempotent under random failures and pauses."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, TypeVar

import pytest
from hypothesis import given, settings
from hypothesis import strategies as some

from kagent_apply.model.errors import DriverUnavailableError
from kagent_apply.substrate.driver import Actor, ActorState
from kagent_apply.substrate.v0_4 import rule_set
from tests.apply.substrate.fake_control import HANG, FakeControl, Fault
from tests.apply.substrate.june_control import JuneControl
from tests.apply.substrate.newest_control import NewestControl
from tests.apply.substrate.parts import KEY, NAME, RULES, Driven, drive, member, revision

Result = TypeVar("Gave")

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
            *("CreateAtespace", "GetActorTemplate", "CreateActorTemplate", "CreateActor", "GetActor"),
            *(
                "CreateActorEgressPolicy",
                "GetActorEgressPolicy",
                "ResumeActor",
                "SuspendActor",
                "DeleteActor",
            ),
            "DeleteActorTemplate",
        )
    },
)
SERVERS = pytest.mark.parametrize("server", [NewestControl, JuneControl], ids=["newest", "june"])


def _retry(ask: Callable[[], Result]) -> Result:
    for _ in range(60):
        try:
            return ask()
        except DriverUnavailableError:
            pass
    raise AssertionError("it never worked")


@SERVERS
@pytest.mark.parametrize("move", ["suspend", "delete"])
def test_no_mutation_after_deadline_passes_during_read(server: type[FakeControl], move: str) -> None:
    """The caller's lease may have expired while it was paused."""
    driven = drive(server())
    actor = _create(driven)
    if move == "suspend":
        driven.compute.resume(actor, 2)
    driven.control.take_calls()
    driven.control.changed["GetActor"] = lambda _: driven.clock.wait(60)
    with pytest.raises(DriverUnavailableError):
        getattr(driven.compute, move)(actor, 2)
    assert set(driven.control.take_calls()) == {"GetActor"}


@SERVERS
def test_no_mutation_with_expired_deadline(server: type[FakeControl]) -> None:
    driven = drive(server())
    actor = _create(driven)
    driven.control.take_calls()
    with pytest.raises(DriverUnavailableError):
        driven.compute.resume(actor, 0)
    assert "ResumeActor" not in driven.control.take_calls()


@SERVERS
@settings(max_examples=40)
@given(script=SCRIPTS)
def test_lifecycle_converges_despite_faults(
    server: type[FakeControl], script: dict[str, list[Fault | None]]
) -> None:
    driven = drive(server())
    for method, faults in script.items():
        driven.control.fail(method, *faults)
    actor = _retry(lambda: _create(driven))
    assert list(driven.control.actors) == [KEY]
    for ask, state in ((driven.compute.resume, 2), (driven.compute.suspend, 4), (driven.compute.resume, 2)):
        moved = _retry(lambda ask=ask: ask(actor, 2))  # type: ignore[misc]
        assert moved.uid == actor.uid
        assert moved.state is list(ActorState)[state - 1]
    if isinstance(driven.control, NewestControl):
        rules = driven.control.policies[KEY].rules
        assert len(rule_set(rules)) == len(rules) == len(RULES)
    _retry(lambda: driven.compute.delete(driven.compute.suspend(actor, 2), 2))
    assert not driven.control.actors
    _retry(lambda: driven.compute.delete_template("team", member().actor_template, 2))
    assert not getattr(driven.control, "templates", {})


def _create(driven: Driven) -> Actor:
    driven.compute.prepare(revision(target=driven.target), 2)
    actor = driven.compute.create(NAME, member(), 2)
    driven.compute.restrict(actor, member(), 2)
    return actor


@SERVERS
def test_concurrent_creates_make_one_actor(server: type[FakeControl]) -> None:
    driven = drive(server())
    driven.compute.prepare(revision(target=driven.target), 10)

    def create(_: int) -> Any:
        return driven.compute.create(NAME, member(), 10)

    with ThreadPoolExecutor(8) as threads:
        made = set(threads.map(create, range(32)))
    assert len(made) == len(driven.control.actors) == 1
