"""Test how the driver classifies server errors and handles replaced actors."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from kagent_apply.model.errors import (
    ActorGoneError,
    DriverDeniedError,
    DriverError,
    DriverRejectedError,
    DriverUnavailableError,
)
from kagent_apply.substrate.driver import ActorState
from tests.apply.substrate.fake_control import HANG, Fault
from tests.apply.substrate.newest_control import NewestControl
from tests.apply.substrate.parts import KEY, NAME, Driven, drive, either, newest, revision, state_number
from tests.apply.substrate.port_calls import GET, METHODS, TIMEOUT

__all__ = ["either", "newest"]

TRANSIENT_CODES = (
    "UNAVAILABLE",
    "DEADLINE_EXCEEDED",
    "ABORTED",
    "RESOURCE_EXHAUSTED",
    "INTERNAL",
    "UNKNOWN",
    "CANCELLED",
)
PERMANENT_CODES = {
    **dict.fromkeys(("OUT_OF_RANGE", "DATA_LOSS", "INVALID_ARGUMENT"), DriverRejectedError),
    **dict.fromkeys(("UNAUTHENTICATED", "PERMISSION_DENIED", "UNIMPLEMENTED"), DriverDeniedError),
}
"""Statuses that the driver does not retry, and the error that each one raises."""


READ_BACK_METHODS = {"create": "GetActor", "restrict": "GetActorEgressPolicy"}


@pytest.mark.parametrize("code", TRANSIENT_CODES)
@pytest.mark.parametrize("port", METHODS)
def test_transient_status_raises_unavailable_within_timeout(newest: Driven, port: str, code: str) -> None:
    method, ask = METHODS[port]
    actor = newest.made()
    newest.control.fail(method, Fault(code, "no answer"), forever=True)
    begin = newest.clock.now()
    with pytest.raises(DriverUnavailableError) as caught:
        ask(newest.compute, actor)
    assert newest.clock.now() - begin <= TIMEOUT
    assert f"`{method}`" in caught.value.message
    assert f"`{code}`: no answer" in caught.value.message
    assert len(newest.control.take_calls()) < 100


@pytest.mark.parametrize("port", ["create", "restrict"])
def test_unconfirmed_already_exists_is_retryable(newest: Driven, port: str) -> None:
    """This can follow a lost response. Treating it as a rejection would fail the instance."""
    method, ask = METHODS[port]
    actor = newest.made()
    newest.control.fail(method, Fault("ALREADY_EXISTS", "there is one"), forever=True)
    newest.control.fail(READ_BACK_METHODS[port], Fault("NOT_FOUND", "there is none"), forever=True)
    with pytest.raises(DriverUnavailableError):
        ask(newest.compute, actor)


@pytest.mark.parametrize(
    ("port", "code"),
    [
        (port, code)
        for port in METHODS
        for code in PERMANENT_CODES
        # `ping` accepts some of these statuses, and `prepare` may use an atespace that it cannot create.
        if port != "ping" and (port, code) != ("prepare", "PERMISSION_DENIED")
    ],
)
def test_permanent_status_is_raised_immediately(newest: Driven, port: str, code: str) -> None:
    method, ask = METHODS[port]
    actor = newest.made()
    newest.control.fail(method, Fault(code, "no"), forever=True)
    with pytest.raises(PERMANENT_CODES[code], match=f"`{method}`.*`{code}`: no"):
        ask(newest.compute, actor)
    assert newest.clock.now() == 0
    assert newest.control.take_calls().count(method) == 1


@pytest.mark.parametrize("port", METHODS)
def test_hanging_server_respects_timeout(newest: Driven, port: str) -> None:
    method, ask = METHODS[port]
    actor = newest.made()
    newest.control.fail(method, HANG, forever=True)
    with pytest.raises(DriverUnavailableError):
        ask(newest.compute, actor)
    assert newest.clock.now() <= TIMEOUT * 1.01


@pytest.mark.parametrize("port", ["create", "restrict", "resume", "delete", "delete_template"])
def test_reports_failed_precondition(newest: Driven, port: str) -> None:
    method, ask = METHODS[port]
    actor = newest.made()
    newest.control.fail(method, Fault("FAILED_PRECONDITION", "SandboxConfig is missing."), forever=True)
    with pytest.raises(DriverError) as caught:
        ask(newest.compute, actor)
    refused = port != "delete"  # For a deletion, this status means that the actor is not suspended.
    assert isinstance(caught.value, DriverRejectedError if refused else DriverUnavailableError)
    assert caught.value.message.endswith("SandboxConfig is missing") is refused
    assert caught.value.hint


def test_running_actor_is_not_deleted(either: Driven) -> None:
    actor = either.made(state_number(ActorState.RUNNING))
    with pytest.raises(DriverUnavailableError, match="is `running`") as caught:
        either.compute.delete(actor, TIMEOUT)
    assert "suspend" in caught.value.hint
    assert either.control.actors


@pytest.mark.parametrize("state", [ActorState.RUNNING, ActorState.RESUMING])
def test_forced_deletion_requires_v04(either: Driven, state: ActorState) -> None:
    actor = either.made(state_number(state))
    if isinstance(either.control, NewestControl):
        either.compute.delete(actor, TIMEOUT, any_state=True)
        assert not either.control.actors
    else:
        with pytest.raises(DriverUnavailableError, match="cannot delete"):
            either.compute.delete(actor, TIMEOUT, any_state=True)


@pytest.mark.parametrize("port", ["restrict", "resume", "suspend, reading"])
@pytest.mark.parametrize("become", ["none", "another", "deleting"])
def test_missing_replaced_or_deleting_actor_is_gone(newest: Driven, port: str, become: str) -> None:
    actor = newest.made()
    if become == "none":
        newest.control.actors.clear()
    elif become == "another":
        newest.control.actors[KEY].metadata.uid = "uid-of-another"
    else:
        newest.put(state_number(ActorState.DELETING))
    with pytest.raises(ActorGoneError, match="the Actor `team/ai-1`"):
        METHODS[port][1](newest.compute, actor)
    assert newest.control.take_calls() == (["ResumeActor", GET] if port == "resume" else [GET])
    assert not newest.control.policies


def test_actor_with_different_uid_is_not_deleted(newest: Driven) -> None:
    actor = newest.made()
    newest.control.actors[KEY].metadata.uid = "uid-of-another"
    newest.compute.delete(actor, TIMEOUT)
    assert newest.control.actors


def test_actor_replaced_during_deletion_is_kept(newest: Driven) -> None:
    actor = newest.made()

    def another(_: Any) -> Any:
        newest.control.actors[KEY].metadata.uid = "uid-of-another"
        return remove(_)

    message, remove = newest.control.handlers["DeleteActor"]
    newest.control.handlers["DeleteActor"] = (message, another)
    newest.compute.delete(actor, TIMEOUT)
    assert newest.control.take_calls() == [GET, "DeleteActor", GET]
    assert newest.control.actors


def test_deletion_without_uid_pins_first_actor_read(newest: Driven) -> None:
    actor = newest.made()
    message, remove = newest.control.handlers["DeleteActor"]

    def another(request: Any) -> Any:
        newest.control.actors[KEY].metadata.uid = "uid-of-another"
        return remove(request)

    newest.control.handlers["DeleteActor"] = (message, another)
    newest.compute.delete(replace(actor, uid=""), TIMEOUT)
    assert newest.control.actors


@pytest.mark.parametrize(
    ("port", "method"), [("resume", "ResumeActor"), ("restrict", "CreateActorEgressPolicy")]
)
def test_actor_replaced_during_call_is_gone(newest: Driven, port: str, method: str) -> None:
    actor = newest.made()
    message, handler = newest.control.handlers[method]

    def another(request: Any) -> Any:
        newest.control.actors[KEY].metadata.uid = "uid-of-another"
        return handler(request)

    newest.control.handlers[method] = (message, another)
    with pytest.raises(ActorGoneError):
        METHODS[port][1](newest.compute, actor)


@pytest.mark.parametrize("port", ["resume", "suspend"])
def test_actor_deleted_during_call_is_gone(newest: Driven, port: str) -> None:
    actor = newest.made(state_number(ActorState.RUNNING if port == "suspend" else ActorState.SUSPENDED))
    method = "ResumeActor" if port == "resume" else "SuspendActor"
    message, _ = newest.control.handlers[method]

    def vanish(_: Any) -> Any:
        newest.control.actors.clear()
        return newest.control.handlers[GET][1](message())

    newest.control.handlers[method] = (message, vanish)
    with pytest.raises(ActorGoneError):
        getattr(newest.compute, port)(actor, TIMEOUT)


WRONG_REPLIES: dict[str, Callable[[Any], None]] = {
    "of another name": lambda actor: setattr(actor.metadata, "name", "ai-2"),
    "of another atespace": lambda actor: setattr(actor.metadata, "atespace", "other"),
    "without a UID": lambda actor: setattr(actor.metadata, "uid", ""),
    "with a UID of several lines": lambda actor: setattr(actor.metadata, "uid", "a\nb"),
    "with a UID that is too long": lambda actor: setattr(actor.metadata, "uid", "a" * 300),
    "without a template": lambda actor: actor.ClearField("actor_template"),
    "with markup for a template": lambda actor: setattr(actor.actor_template, "name", "<b>"),
    "without a state": lambda actor: actor.ClearField("status"),
    "empty": lambda actor: actor.Clear(),
}


@pytest.mark.parametrize("wrong", WRONG_REPLIES)
def test_rejects_invalid_response(newest: Driven, wrong: str) -> None:
    newest.made()
    newest.control.changed[GET] = WRONG_REPLIES[wrong]
    with pytest.raises(DriverDeniedError, match=r"is no message of Substrate v0\.4\.0"):
        newest.compute.actor(NAME, TIMEOUT)


def test_unknown_state_is_retryable(newest: Driven) -> None:
    newest.made()
    newest.put(10)
    with pytest.raises(DriverUnavailableError, match="unknown state 10"):
        newest.compute.actor(NAME, TIMEOUT)


def test_both_versions_parse_crashed_state(either: Driven) -> None:
    actor = either.made(7)
    assert either.compute.suspend(actor, TIMEOUT).state is ActorState.CRASHED


def test_uses_existing_atespace_without_create_permission(either: Driven) -> None:
    denied = Fault("PERMISSION_DENIED", "no role")
    either.control.fail("CreateAtespace", denied, forever=True)
    with pytest.raises(DriverDeniedError, match="`CreateAtespace` for the atespace `team`"):
        either.compute.prepare(revision(target=either.target), TIMEOUT)
    either.control.fail("CreateAtespace")
    either.made()
    either.control.fail("CreateAtespace", denied)
    another = drive(either.control)
    assert another.compute.prepare(revision(target=either.target), TIMEOUT)
