"""Test that a template is reported if its new actors cannot use its golden snapshot, and only then."""

from __future__ import annotations

from collections.abc import Mapping

import pytest

from kagent_apply.backends.driver import ActorName, ObservedActor
from kagent_apply.backends.substrate.cold_starts import FirstStart
from tests.apply.backends.substrate.harness import (
    DOCUMENT,
    NAME,
    TEMPLATE,
    TIMEOUT,
    DriverHarness,
    member,
    revision,
    v1,
)

__all__ = ["v1"]

NEW_GVISOR = {"sandbox_bundle_hash": "2" * 64}


def _run(v1: DriverHarness, actor: ObservedActor) -> ObservedActor:
    return v1.driver.suspend(v1.driver.resume(actor, TIMEOUT), TIMEOUT)


def _verdicts(v1: DriverHarness, template: str = TEMPLATE) -> tuple[bool, FirstStart]:
    """Return what the server remembers of a template, and what `doctor` finds."""
    uid = v1.control.templates[NAME.atespace, template].metadata.uid
    return v1.driver.starts_cold(uid), v1.driver.survey_first_starts(NAME.atespace, [template], TIMEOUT)[
        template
    ]


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ({}, FirstStart.WARM),
        (NEW_GVISOR, FirstStart.COLD),
        ({"cpu_features": "1ff"}, FirstStart.WARM),
        ({"cpu_features": "17f"}, FirstStart.COLD),
        ({"added_later": "yes"}, FirstStart.WARM),
    ],
)
def test_new_actor_is_judged_by_substrates_rule(
    v1: DriverHarness, change: Mapping[str, str], expected: FirstStart
) -> None:
    actor = v1.create_actor()
    assert _verdicts(v1) == (False, FirstStart.UNKNOWN)
    v1.control.runtime |= change
    v1.control.take_calls()
    _run(v1, actor)
    assert v1.control.take_calls() == ["ResumeActor", "SuspendActor"]
    assert _verdicts(v1) == (expected is FirstStart.COLD, expected)


def test_newest_actor_decides(v1: DriverHarness) -> None:
    first = v1.create_actor()
    original = v1.control.runtime
    v1.control.runtime = original | NEW_GVISOR
    first = _run(v1, first)
    v1.control.runtime = original
    _run(v1, v1.driver.create(ActorName(NAME.atespace, "ai-0"), member(), TIMEOUT))
    v1.control.runtime = original | NEW_GVISOR
    _run(v1, first)
    assert _verdicts(v1) == (False, FirstStart.WARM)


def test_fork_and_updated_actor_say_nothing_about_the_golden_snapshot(v1: DriverHarness) -> None:
    actor = _run(v1, v1.create_actor())
    snapshot = v1.driver.save_snapshot(actor, "saved", TIMEOUT)
    new = member({**DOCUMENT, "metadata": {"atespace": NAME.atespace, "name": "new"}}, actor_template="new")
    v1.driver.create_templates(revision(new), TIMEOUT)
    assert v1.driver.is_prepared(revision(new), TIMEOUT)

    v1.control.runtime |= NEW_GVISOR
    _run(v1, v1.driver.restore(ActorName(NAME.atespace, "ai-fork"), member(), snapshot, TIMEOUT))
    _run(v1, v1.driver.update(actor, new, TIMEOUT))
    assert _verdicts(v1) == _verdicts(v1, "new") == (False, FirstStart.UNKNOWN)
