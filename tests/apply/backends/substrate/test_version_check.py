"""Test detection of a server with the wrong API version."""

from __future__ import annotations

from itertools import permutations

import pytest

from kagent_apply.backends.driver import ActorDriver
from kagent_apply.backends.registry import select_backend
from kagent_apply.backends.substrate.backend import open_driver
from kagent_apply.backends.substrate.v1 import V1Driver
from kagent_apply.backends.substrate.v1alpha1 import V1Alpha1Driver
from kagent_apply.model.errors import DriverDeniedError, DriverRejectedError, DriverUnavailableError
from kagent_apply.settings.model import Settings
from tests.apply.backends.substrate.fake_control import FakeClock, FakeControl, FakeTransport, Fault
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.fake_v1alpha1 import V1Alpha1Control
from tests.apply.backends.substrate.harness import NAME, make_harness, member, revision


class PreReleaseControl(V1Control):
    """A Substrate from between July 2026 and version 1.0: the old service name, but different messages."""

    service = V1Alpha1Control.service


DRIVERS = {"v1": V1Driver, "v1alpha1": V1Alpha1Driver}
WRONG: list[tuple[str, type[FakeControl]]] = [
    ("v1", V1Alpha1Control),
    ("v1", FakeControl),
    ("v1", PreReleaseControl),
    ("v1alpha1", PreReleaseControl),
    ("v1alpha1", V1Control),
    ("v1alpha1", FakeControl),
]


def _make_driver(version: str, control: FakeControl) -> ActorDriver:
    clock = FakeClock()
    driver: ActorDriver = DRIVERS[version](FakeTransport(control, clock), clock)
    return driver


@pytest.mark.parametrize(("version", "server"), WRONG)
def test_wrong_version_is_rejected_before_any_mutation(version: str, server: type[FakeControl]) -> None:
    control = server()
    driver = _make_driver(version, control)
    target = "ateapi/v1" if version == "v1" else "ate.dev/v1alpha1"
    for invoke in (
        lambda: driver.ping(1),
        lambda: driver.prepare(revision(target=target), 1),
        lambda: driver.create(NAME, member(), 1),
        lambda: driver.actor(NAME, 1),
    ):
        with pytest.raises(DriverDeniedError, match="does not implement") as caught:
            invoke()
        assert "render" in caught.value.hint
    assert set(control.calls) <= {"GetActorTemplate", "GetAtespace"}


@pytest.mark.parametrize("server", [V1Control, V1Alpha1Control])
@pytest.mark.parametrize("code", ["PERMISSION_DENIED", "INVALID_ARGUMENT", "NOT_FOUND"])
def test_error_status_shows_that_probe_is_implemented(server: type[FakeControl], code: str) -> None:
    control = server()
    control.fail("GetAtespace", Fault(code))
    make_harness(control, probed=False).driver.ping(1)


def test_probe_is_retried_until_server_responds() -> None:
    control = V1Control()
    harness = make_harness(control, probed=False)
    control.fail("GetAtespace", Fault("UNAVAILABLE"), forever=True)
    with pytest.raises(DriverUnavailableError):
        harness.driver.actor(NAME, 1)
    assert set(control.take_calls()) == {"GetAtespace"}
    control.fail("GetAtespace", Fault("UNAVAILABLE"))
    assert harness.driver.actor(NAME, 1) is None
    assert control.take_calls() == ["GetAtespace", "GetAtespace", "GetActor"]


def test_ping_detects_replaced_server() -> None:
    harness = make_harness(V1Control())
    harness.transport.control = V1Alpha1Control()
    with pytest.raises(DriverDeniedError):
        harness.driver.ping(1)
    with pytest.raises(DriverDeniedError, match="does not implement"):
        harness.driver.actor(NAME, 1)


def test_response_of_other_version_is_rejected() -> None:
    """Simulate a server that is replaced after the version check has passed."""
    harness, v1alpha1 = make_harness(V1Control()), make_harness(V1Alpha1Control())
    v1alpha1.create_actor()
    harness.transport.control = v1alpha1.control
    with pytest.raises(DriverDeniedError, match="UNIMPLEMENTED"):
        harness.driver.actor(NAME, 1)
    v1 = make_harness(V1Control())
    v1.create_actor()
    v1.control.service = V1Alpha1Control.service
    v1alpha1.transport.control = v1.control
    with pytest.raises(DriverDeniedError, match="is not valid for Substrate `ate"):
        v1alpha1.driver.actor(NAME, 1)


@pytest.mark.parametrize("target", ["ateapi/v1", "ate.dev/v1alpha1"])
def test_every_target_has_driver(target: str) -> None:
    control = V1Alpha1Control() if target == "ate.dev/v1alpha1" else V1Control()
    open_driver(target, FakeTransport(control, FakeClock())).ping(1)


@pytest.mark.parametrize(("own", "other"), list(permutations(["ateapi/v1", "ate.dev/v1alpha1"])))
def test_revision_for_other_target_is_rejected(own: str, other: str) -> None:
    backend = select_backend(Settings.model_validate({"substrate": "dns:///substrate:443", "target": own}))
    backend.check_target(own)
    with pytest.raises(DriverRejectedError, match=f"targets `{other}`"):
        backend.check_target(other)


def test_v1alpha1_identifies_actors_by_name_only() -> None:
    v1alpha1 = make_harness(V1Alpha1Control())
    actor = v1alpha1.create_actor()
    assert (actor.uid, actor.template_namespace) == ("", "team")
    v1alpha1.control.actors["team", "ai-1"].actor_template_name = "y"
    assert v1alpha1.driver.suspend(actor, 1).actor_template == "y"
