"""Test detection of a server with the wrong API version."""

from __future__ import annotations

import pytest

from kagent_apply.model.errors import DriverDeniedError, DriverRejectedError, DriverUnavailableError
from tests.apply.backends.substrate.fake_control import FakeControl, Fault
from tests.apply.backends.substrate.fake_v1 import PreReleaseControl, V1Control
from tests.apply.backends.substrate.harness import NAME, make_harness, member, revision


@pytest.mark.parametrize("server", [PreReleaseControl, FakeControl])
def test_wrong_version_is_rejected_before_any_mutation(server: type[FakeControl]) -> None:
    control = server()
    driver = make_harness(control, probed=False).driver
    for invoke in (
        lambda: driver.ping(1),
        lambda: driver.create_templates(revision(), 1),
        lambda: driver.create(NAME, member(), 1),
        lambda: driver.actor(NAME, 1),
    ):
        with pytest.raises(DriverDeniedError, match="does not implement") as caught:
            invoke()
        assert "render" in caught.value.hint
    assert set(control.calls) == {"GetAtespace"}


@pytest.mark.parametrize("code", ["PERMISSION_DENIED", "INVALID_ARGUMENT", "NOT_FOUND"])
def test_error_status_shows_that_probe_is_implemented(code: str) -> None:
    control = V1Control()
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
    harness.transport.control = PreReleaseControl()
    with pytest.raises(DriverDeniedError):
        harness.driver.ping(1)
    with pytest.raises(DriverDeniedError, match="does not implement"):
        harness.driver.actor(NAME, 1)


def test_server_that_is_replaced_after_the_version_check_is_rejected() -> None:
    harness = make_harness(V1Control())
    harness.transport.control = PreReleaseControl()
    with pytest.raises(DriverDeniedError, match="UNIMPLEMENTED"):
        harness.driver.actor(NAME, 1)


def test_revision_for_other_target_is_rejected_before_any_call() -> None:
    harness = make_harness(V1Control())
    with pytest.raises(DriverRejectedError, match=r"targets `kagent/v1`"):
        harness.driver.create_templates(revision(target="kagent/v1"), 1)
    assert not harness.control.calls
