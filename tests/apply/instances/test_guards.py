"""An instance counts as suspended, deleted or blocked only once its work has stopped."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from unittest.mock import patch

import pytest

from kagent_apply.model.errors import DriverUnavailableError, RefusedError
from kagent_apply.model.instance import Operation, State, instance_name
from tests.apply.instances.scenario import CREATOR, TIMEOUT, Scenario


@pytest.mark.parametrize("operation", [Operation.SUSPEND, Operation.DELETE])
def test_actors_are_not_touched_until_their_tasks_have_ended(operation: Operation) -> None:
    scenario, answers = Scenario(), [False, True]
    scenario.advance_to(operation)

    def drain(_instance: str, _before_stop: object) -> bool:
        assert not scenario.driver.calls
        return answers.pop(0)

    scenario.request(scenario.process(drain_tasks=drain), operation)
    assert not answers


@pytest.mark.parametrize("operation", [Operation.SUSPEND, Operation.DELETE])
def test_operation_that_has_stopped_a_task_is_not_abandoned(operation: Operation) -> None:
    scenario = Scenario()
    scenario.advance_to(operation)

    def drain(_instance: str, before_stop: Callable[[], None]) -> bool:
        before_stop()
        return True

    outage = DriverUnavailableError("Substrate is down", "retry")
    with patch.object(scenario.driver, "actor", side_effect=outage), suppress(RefusedError):
        scenario.request(scenario.process(drain_tasks=drain), operation)
    assert scenario.instance().status.operation is operation


@pytest.mark.parametrize("creator_is_at", ["nothing", "actor", "suspend"])
def test_block_survives_a_request_that_times_out(creator_is_at: str, monkeypatch: pytest.MonkeyPatch) -> None:
    scenario = Scenario()
    scenario.advance_to(Operation.SUSPEND)
    name, operator = instance_name(scenario.instance()), scenario.process()

    def block() -> None:
        with suppress(RefusedError):
            operator.suspend(CREATOR, name, 0, as_operator=True)

    def block_during_call(*arguments: object) -> object:
        monkeypatch.undo()
        block()
        return getattr(scenario.driver, creator_is_at)(*arguments)

    if creator_is_at == "nothing":
        with patch.object(scenario.driver, "actor", side_effect=DriverUnavailableError("down", "wait")):
            block()
    else:
        monkeypatch.setattr(scenario.driver, creator_is_at, block_during_call)
    assert scenario.request(scenario.process(), Operation.SUSPEND).status.state is State.SUSPENDED

    with pytest.raises(RefusedError, match="an operator suspended"):
        scenario.request(scenario.process(), Operation.RESUME)
    operator.resume(CREATOR, name, TIMEOUT, as_operator=True)
    assert not scenario.instance().blocked
