"""Test the sequence of RPCs that each driver method sends."""

from __future__ import annotations

import pytest

from kagent_apply.model.errors import DriverRejectedError
from kagent_apply.substrate.driver import ActorState
from tests.apply.substrate.fake_control import Fault, states_in_turn
from tests.apply.substrate.june_control import JuneControl
from tests.apply.substrate.newest_control import NewestControl
from tests.apply.substrate.parts import (
    DOCUMENT,
    NAME,
    TEMPLATE,
    Driven,
    drive,
    either,
    member,
    newest,
    revision,
    state_number,
)

__all__ = ["either", "newest"]

LOST = Fault("UNAVAILABLE", "connection reset", late=True)
"""The call takes effect, but its response is lost."""

DOWN = Fault("UNAVAILABLE", "connection refused")


def test_first_call_checks_api_version() -> None:
    control = NewestControl()
    driven = drive(control, asked=False)
    driven.compute.actor(NAME, 1)
    assert control.take_calls() == ["GetActorTemplate", "GetActor"]
    driven.compute.actor(NAME, 1)
    assert control.take_calls() == ["GetActor"]


def test_v1alpha1_version_check_uses_two_probes() -> None:
    control = JuneControl()
    drive(control, asked=False).compute.actor(NAME, 1)
    assert control.take_calls() == ["GetActorTemplate", "GetAtespace", "GetActor"]


def test_prepare_creates_atespace_then_templates(newest: Driven) -> None:
    second = member({**DOCUMENT, "metadata": {"atespace": "team", "name": "second"}}, actor_template="second")
    both = revision(member(), second)
    newest.control.golden = False
    assert not newest.compute.prepare(both, 1)
    one = ["GetActorTemplate", "CreateActorTemplate"]
    assert newest.control.take_calls() == ["CreateAtespace", *one, *one]
    newest.control.golden = True
    assert newest.compute.prepare(both, 1)
    assert newest.control.take_calls() == ["GetActorTemplate", "GetActorTemplate"]


def test_prepare_recreates_atespace_when_template_is_missing(newest: Driven) -> None:
    newest.compute.prepare(revision(), 1)
    newest.control.templates.clear()
    newest.control.take_calls()
    newest.compute.prepare(revision(), 1)
    assert newest.control.take_calls() == ["GetActorTemplate", "CreateAtespace", "CreateActorTemplate"]


def test_prepare_recreates_atespace_after_error(newest: Driven) -> None:
    newest.compute.prepare(revision(), 1)
    newest.control.fail("GetActorTemplate", Fault("FAILED_PRECONDITION", "no atespace"))
    with pytest.raises(DriverRejectedError):
        newest.compute.prepare(revision(), 1)
    newest.control.take_calls()
    newest.compute.prepare(revision(), 1)
    assert newest.control.take_calls() == ["CreateAtespace", "GetActorTemplate"]


def test_v1alpha1_prepare_creates_only_atespace() -> None:
    june = drive(JuneControl())
    for _ in range(2):
        assert june.compute.prepare(revision(target="ate.dev/v1alpha1"), 1)
        assert june.control.take_calls() == ["CreateAtespace"]


@pytest.mark.parametrize(
    ("faults", "calls"),
    [
        ([], ["CreateActor"]),
        ([Fault("ALREADY_EXISTS")], ["CreateActor", "GetActor", "CreateActor"]),
        ([LOST], ["CreateActor", "GetActor"]),
        ([DOWN], ["CreateActor", "GetActor", "CreateActor"]),
        ([DOWN, LOST], ["CreateActor", "GetActor", "CreateActor", "GetActor"]),
        ([Fault("INTERNAL", late=True)], ["CreateActor", "GetActor"]),
    ],
)
def test_create_reads_back_before_retrying(either: Driven, faults: list[Fault], calls: list[str]) -> None:
    either.compute.prepare(revision(target=either.target), 1)
    either.control.calls.clear()
    either.control.fail("CreateActor", *faults)
    actor = either.compute.create(NAME, member(), 10)
    assert either.control.take_calls() == calls
    assert (actor.name, actor.actor_template, actor.state) == (NAME, TEMPLATE, ActorState.SUSPENDED)
    assert len(either.control.actors) == 1


def test_create_returns_existing_actor_with_any_template(newest: Driven) -> None:
    made = newest.made()
    newest.control.actors[NAME.atespace, NAME.name].actor_template.name = "another"
    found = newest.compute.create(NAME, member(), 1)
    assert (found.uid, found.actor_template) == (made.uid, "another")
    assert newest.control.take_calls() == ["CreateActor", "GetActor"]


GET, RESUME, SUSPEND = "GetActor", "ResumeActor", "SuspendActor"
REFUSED = Fault("FAILED_PRECONDITION", "prerequisite not met")

MOVES: list[tuple[str, ActorState, list[str]]] = [
    ("resume", ActorState.RUNNING, [GET]),
    ("resume", ActorState.CRASHED, [GET]),
    ("resume", ActorState.SUSPENDED, [RESUME]),
    ("resume", ActorState.PAUSED, [RESUME]),
    ("resume", ActorState.RESUMING, [RESUME]),
    ("resume", ActorState.SUSPENDING, [RESUME, GET, SUSPEND, GET, RESUME]),
    ("suspend", ActorState.SUSPENDED, [GET]),
    ("suspend", ActorState.CRASHED, [GET]),
    ("suspend", ActorState.RUNNING, [SUSPEND]),
    ("suspend", ActorState.PAUSED, [SUSPEND]),
    ("suspend", ActorState.SUSPENDING, [SUSPEND]),
    ("suspend", ActorState.RESUMING, [SUSPEND, GET, RESUME, GET, SUSPEND]),
]


@pytest.mark.parametrize("state", list(ActorState))
@pytest.mark.parametrize("method", ["resume", "suspend"])
def test_transition_succeeds_from_stale_state(newest: Driven, method: str, state: ActorState) -> None:
    seen = newest.made(state_number(state))
    there = ActorState.RUNNING if method == "resume" else ActorState.SUSPENDED
    for now in (ActorState.RUNNING, ActorState.SUSPENDED, ActorState.PAUSED, ActorState.CRASHED):
        newest.put(state_number(now))
        moved = getattr(newest.compute, method)(seen, 10)
        assert moved.state is (now if now is ActorState.CRASHED else there)


@pytest.mark.parametrize(("method", "state", "calls"), MOVES)
def test_calls_depend_on_actor_state(
    newest: Driven, method: str, state: ActorState, calls: list[str]
) -> None:
    actor = newest.made(state_number(state))
    moved = getattr(newest.compute, method)(actor, 10)
    assert newest.control.take_calls() == calls
    there = ActorState.RUNNING if method == "resume" else ActorState.SUSPENDED
    assert moved.state is (state if state is ActorState.CRASHED else there)
    assert moved.uid == actor.uid


@pytest.mark.parametrize(
    ("method", "state", "calls"),
    [
        ("suspend", ActorState.RUNNING, [SUSPEND, GET]),
        ("resume", ActorState.SUSPENDED, [RESUME, GET]),
        ("suspend", ActorState.RESUMING, [SUSPEND, GET, RESUME, GET]),
        ("resume", ActorState.SUSPENDING, [RESUME, GET, SUSPEND, GET]),
    ],
)
def test_persistent_rejection_is_raised(
    newest: Driven, method: str, state: ActorState, calls: list[str]
) -> None:
    actor = newest.made(state_number(state))
    for name in (RESUME, SUSPEND):
        newest.control.fail(name, REFUSED, forever=True)
    with pytest.raises(DriverRejectedError, match="prerequisite not met"):
        getattr(newest.compute, method)(actor, 10)
    assert newest.control.take_calls() == calls


def test_rejection_is_ignored_if_state_has_changed(newest: Driven) -> None:
    actor = newest.made(state_number(ActorState.RUNNING))
    passed = map(state_number, [ActorState.SUSPENDING, ActorState.SUSPENDED])
    newest.control.next_state = states_in_turn(passed)
    newest.control.fail(SUSPEND, REFUSED, forever=True)
    assert newest.compute.suspend(actor, 10).state is ActorState.SUSPENDED


@pytest.mark.parametrize("state", [ActorState.CRASHED, ActorState.DELETING])
def test_deletes_crashed_or_deleting_actor(newest: Driven, state: ActorState) -> None:
    actor = newest.made(state_number(state))
    newest.compute.delete(actor, 10)
    assert newest.control.take_calls() == [GET, "DeleteActor"]


@pytest.mark.parametrize(
    ("fault", "calls"),
    [
        (LOST, [RESUME, GET]),
        (DOWN, [RESUME, GET, RESUME]),
        (Fault("ABORTED", "another operation is in progress"), [RESUME, GET, RESUME]),
        (Fault("FAILED_PRECONDITION", "no free workers available"), [RESUME, GET, RESUME]),
        (Fault("RESOURCE_EXHAUSTED"), [RESUME, GET, RESUME]),
    ],
)
def test_resume_reads_back_after_ambiguous_error(either: Driven, fault: Fault, calls: list[str]) -> None:
    actor = either.made()
    either.control.fail("ResumeActor", fault)
    assert either.compute.resume(actor, 10).state is ActorState.RUNNING
    assert either.control.take_calls() == calls


@pytest.mark.parametrize(
    ("faults", "calls"),
    [
        ([], [GET, "DeleteActor"]),
        ([LOST], [GET, "DeleteActor", GET]),
        ([DOWN], [GET, "DeleteActor", GET, "DeleteActor"]),
        ([Fault("NOT_FOUND", late=True)], [GET, "DeleteActor"]),
    ],
)
def test_delete_reads_before_each_attempt(either: Driven, faults: list[Fault], calls: list[str]) -> None:
    actor = either.made()
    either.control.fail("DeleteActor", *faults)
    either.compute.delete(actor, 10)
    assert either.control.take_calls() == calls
    assert not either.control.actors
    either.compute.delete(actor, 10)
    assert either.control.take_calls() == [GET]


CREATE_POLICY, GET_POLICY, UPDATE_POLICY = (
    f"{verb}ActorEgressPolicy" for verb in ("Create", "Get", "Update")
)


@pytest.mark.parametrize(
    ("faults", "calls"),
    [
        ([], [GET, CREATE_POLICY, GET]),
        ([LOST], [GET, CREATE_POLICY, GET_POLICY, GET]),
        ([DOWN], [GET, CREATE_POLICY, GET_POLICY, CREATE_POLICY, GET]),
    ],
)
def test_restrict_verifies_actor_before_and_after(
    newest: Driven, faults: list[Fault], calls: list[str]
) -> None:
    actor = newest.made()
    newest.control.fail(CREATE_POLICY, *faults)
    newest.compute.restrict(actor, member(), 10)
    assert newest.control.take_calls() == calls
    newest.compute.restrict(actor, member(), 10)
    assert newest.control.take_calls() == [GET, CREATE_POLICY, GET_POLICY, GET]


def test_restrict_replaces_different_policy(newest: Driven) -> None:
    actor = newest.made()
    newest.compute.restrict(actor, member(egress=()), 10)
    newest.control.calls.clear()
    newest.control.fail(UPDATE_POLICY, Fault("ABORTED", "version conflict"), LOST)
    newest.compute.restrict(actor, member(), 10)
    again = [UPDATE_POLICY, GET_POLICY]
    assert newest.control.take_calls() == [GET, CREATE_POLICY, GET_POLICY, *again, *again, GET]
    assert len(newest.control.policies[NAME.atespace, NAME.name].rules) == 2


def test_restrict_without_egress_sends_nothing(newest: Driven) -> None:
    actor = newest.made()
    newest.compute.restrict(actor, member(egress=None), 1)
    assert not newest.control.take_calls()


def test_v1alpha1_sends_no_policy_or_template_calls() -> None:
    june = drive(JuneControl())
    actor = june.made()
    june.compute.restrict(actor, member(), 1)
    june.compute.delete_template("team", TEMPLATE, 1)
    assert not june.control.take_calls()


@pytest.mark.parametrize(
    ("faults", "calls"),
    [
        ([], ["GetActorTemplate", "DeleteActorTemplate"]),
        ([LOST], ["GetActorTemplate", "DeleteActorTemplate", "GetActorTemplate"]),
        ([DOWN], ["GetActorTemplate", "DeleteActorTemplate"] * 2),
    ],
)
def test_delete_template_reads_before_each_attempt(
    newest: Driven, faults: list[Fault], calls: list[str]
) -> None:
    newest.compute.prepare(revision(), 1)
    newest.control.calls.clear()
    newest.control.fail("DeleteActorTemplate", *faults)
    newest.compute.delete_template("team", TEMPLATE, 10)
    assert newest.control.take_calls() == calls
    assert not newest.control.templates


def test_ping_is_not_cached(either: Driven) -> None:
    either.compute.ping(1)
    asked = either.control.take_calls()
    either.compute.ping(1)
    assert either.control.take_calls() == asked != []


def test_close_only_closes_transport(either: Driven) -> None:
    either.compute.close()
    assert either.transport.closed
    assert not either.control.take_calls()
