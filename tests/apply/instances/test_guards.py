"""An instance counts as suspended, deleted or blocked only once its work has stopped."""

from __future__ import annotations

import pytest

from kagent_apply.model.instance import Operation
from tests.apply.instances.scenario import Scenario


@pytest.mark.parametrize("operation", [Operation.SUSPEND, Operation.DELETE])
def test_actors_are_not_touched_until_their_tasks_have_ended(operation: Operation) -> None:
    scenario, answers = Scenario(), [False, True]
    scenario.advance_to(operation)

    def drain(_instance: str) -> bool:
        assert not scenario.driver.calls
        return answers.pop(0)

    scenario.request(scenario.process(drain_tasks=drain), operation)
    assert not answers


def test_running_instance_cannot_be_reported_as_blocked() -> None:
    scenario = Scenario()
    scenario.advance_to(Operation.SUSPEND)
    assert not scenario.process().set_blocked(scenario.instance(), blocked=True)
