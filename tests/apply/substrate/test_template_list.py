"""Test paginated listing of ActorTemplates."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from kagent_apply.model.errors import DriverDeniedError, DriverUnavailableError
from kagent_apply.substrate.v0_4 import V04Driver
from kagent_render.target.messages import ateapi_pb2 as api
from tests.apply.substrate.fake_control import Fault
from tests.apply.substrate.parts import DriverHarness, v04

__all__ = ["v04"]


def _names(harness: DriverHarness, timeout: float = 10) -> list[str]:
    assert isinstance(harness.driver, V04Driver)
    return list(harness.driver.templates("team", timeout))


def _add_templates(harness: DriverHarness, *names: str, atespace: str = "team") -> None:
    for name in names:
        metadata = api.ResourceMetadata(atespace=atespace, name=name, uid=f"uid-{name}")
        harness.control.templates[atespace, name] = api.ActorTemplate(metadata=metadata)


@pytest.mark.parametrize("count", [0, 1, 2, 3, 5])
def test_reads_all_pages_of_one_atespace(v04: DriverHarness, count: int) -> None:
    names = [f"t-{number}" for number in range(count)]
    _add_templates(v04, *names)
    _add_templates(v04, "foreign", atespace="other")
    assert _names(v04) == names


def test_retries_failed_page(v04: DriverHarness) -> None:
    _add_templates(v04, "a", "b", "c")
    v04.control.fail("ListActorTemplates", None, Fault("UNAVAILABLE"), None)
    assert _names(v04) == ["a", "b", "c"]


def test_missing_atespace_has_no_templates(v04: DriverHarness) -> None:
    v04.control.fail("ListActorTemplates", Fault("NOT_FOUND"))
    assert _names(v04) == []


def test_does_not_return_partial_list(v04: DriverHarness) -> None:
    _add_templates(v04, "a", "b", "c")
    v04.control.fail("ListActorTemplates", None, *[Fault("UNAVAILABLE")] * 100)
    with pytest.raises(DriverUnavailableError):
        _names(v04, 1)


def _endless(reply: Any) -> None:
    reply.next_page_token = "1"


def _wrong_atespace(reply: Any) -> None:
    reply.actor_templates[0].metadata.atespace = "other"


def _invalid_name(reply: Any) -> None:
    reply.actor_templates[0].metadata.name = "a\nb"


def _oversized_page(reply: Any) -> None:
    template = reply.actor_templates[0]
    reply.next_page_token = "0"
    reply.actor_templates.extend([template] * 1_000)


@pytest.mark.parametrize("change", [_endless, _wrong_atespace, _invalid_name])
def test_rejects_invalid_or_endless_pages(v04: DriverHarness, change: Callable[[Any], None]) -> None:
    _add_templates(v04, "a")
    v04.control.changed["ListActorTemplates"] = change
    with pytest.raises(DriverDeniedError):
        _names(v04)


def test_number_of_templates_is_limited(v04: DriverHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kagent_apply.substrate.templates._MAX_TEMPLATES", 10_000)
    _add_templates(v04, "a")
    v04.control.changed["ListActorTemplates"] = _oversized_page
    v04.control.take_calls()
    with pytest.raises(DriverDeniedError):
        _names(v04)
    assert v04.control.take_calls().count("ListActorTemplates") == 10
