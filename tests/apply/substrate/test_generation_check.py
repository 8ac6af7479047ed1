"""Test detection of a server with the wrong API version."""

from __future__ import annotations

import pytest

from kagent_apply.model.errors import DriverDeniedError, DriverRejectedError, DriverUnavailableError
from kagent_apply.substrate.driver import ActorDriver
from kagent_apply.substrate.targets import open_driver
from kagent_apply.substrate.v0_4 import V04Driver
from kagent_apply.substrate.v1alpha1 import V1Alpha1Driver
from kagent_render.source.config import TARGETS
from tests.apply.substrate.fake_control import FakeClock, FakeControl, FakeTransport, Fault
from tests.apply.substrate.june_control import JuneControl
from tests.apply.substrate.newest_control import NewestControl
from tests.apply.substrate.parts import NAME, drive, member, revision

DRIVERS = {"newest": V04Driver, "june": V1Alpha1Driver}
WRONG: list[tuple[str, type[FakeControl]]] = [
    ("newest", JuneControl),
    ("newest", FakeControl),
    ("june", NewestControl),
    ("june", FakeControl),
]


def _make_driver(version: str, control: FakeControl) -> ActorDriver:
    clock = FakeClock()
    compute: ActorDriver = DRIVERS[version](FakeTransport(control, clock), clock)
    return compute


@pytest.mark.parametrize(("version", "server"), WRONG)
def test_wrong_version_is_rejected_before_any_mutation(version: str, server: type[FakeControl]) -> None:
    control = server()
    compute = _make_driver(version, control)
    target = "ateapi/v0.4" if version == "newest" else "ate.dev/v1alpha1"
    for ask in (
        lambda: compute.ping(1),
        lambda: compute.prepare(revision(target=target), 1),
        lambda: compute.create(NAME, member(), 1),
        lambda: compute.actor(NAME, 1),
    ):
        with pytest.raises(DriverDeniedError, match="is not of the generation of Substrate") as caught:
            ask()
        assert "render" in caught.value.hint
    assert set(control.calls) <= {"GetActorTemplate", "GetAtespace"}


@pytest.mark.parametrize("server", [NewestControl, JuneControl])
@pytest.mark.parametrize("code", ["PERMISSION_DENIED", "INVALID_ARGUMENT", "NOT_FOUND"])
def test_error_status_shows_that_probe_is_implemented(server: type[FakeControl], code: str) -> None:
    control = server()
    control.fail("GetAtespace" if server is JuneControl else "GetActorTemplate", Fault(code))
    drive(control, asked=False).compute.ping(1)


def test_probe_is_retried_until_server_responds() -> None:
    control = NewestControl()
    driven = drive(control, asked=False)
    control.fail("GetActorTemplate", Fault("UNAVAILABLE"), forever=True)
    with pytest.raises(DriverUnavailableError):
        driven.compute.actor(NAME, 1)
    assert set(control.take_calls()) == {"GetActorTemplate"}
    control.fail("GetActorTemplate", Fault("UNAVAILABLE"))
    assert driven.compute.actor(NAME, 1) is None
    assert control.take_calls() == ["GetActorTemplate", "GetActorTemplate", "GetActor"]


def test_ping_detects_replaced_server() -> None:
    driven = drive(NewestControl())
    driven.transport.control = JuneControl()
    with pytest.raises(DriverDeniedError):
        driven.compute.ping(1)
    with pytest.raises(DriverDeniedError, match="is not of the generation"):
        driven.compute.actor(NAME, 1)


def test_response_of_other_version_is_rejected() -> None:
    """Simulate a server that is replaced after the version check has passed."""
    driven, june = drive(NewestControl()), drive(JuneControl())
    june.made()
    driven.transport.control = june.control
    with pytest.raises(DriverDeniedError, match="is no message of Substrate"):
        driven.compute.actor(NAME, 1)
    newest = drive(NewestControl())
    newest.made()
    june.transport.control = newest.control
    with pytest.raises(DriverDeniedError, match="is no message of Substrate `ate"):
        june.compute.actor(NAME, 1)


@pytest.mark.parametrize("target", TARGETS)
def test_every_target_has_driver(target: str) -> None:
    control = JuneControl() if target == "ate.dev/v1alpha1" else NewestControl()
    open_driver(target, FakeTransport(control, FakeClock())).ping(1)


@pytest.mark.parametrize(("version", "target"), [("newest", "ate.dev/v1alpha1"), ("june", "ateapi/v0.4")])
def test_revision_for_other_target_is_rejected_before_any_call(version: str, target: str) -> None:
    control = NewestControl() if version == "newest" else JuneControl()
    with pytest.raises(DriverRejectedError, match=f"a revision for `{target}` cannot run on Substrate"):
        _make_driver(version, control).prepare(revision(target=target), 1)
    assert not control.calls


def test_v1alpha1_identifies_actors_by_name_only() -> None:
    june = drive(JuneControl())
    actor = june.made()
    assert (actor.uid, actor.template_namespace) == ("", "team")
    june.control.actors["team", "ai-1"].actor_template_name = "y"
    assert june.compute.suspend(actor, 1).actor_template == "y"
