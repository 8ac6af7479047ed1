"""Test that an ended task names the calls that may have taken effect, and counts its sub-agents' tokens."""

from __future__ import annotations

from dataclasses import replace
from typing import Any
from unittest.mock import Mock

from a2a.types.a2a_pb2 import TASK_STATE_FAILED, TASK_STATE_WORKING, Task

from kagent_apply.conversations.totals import SERVER_COUNTS_KEY
from kagent_apply.conversations.transcript import describe_turn
from kagent_apply.model.task import Stop
from kagent_runtime.engine import ApprovalRequiredError, Turn, TurnError
from kagent_runtime.protocol import Activity, TaskFailure, read_failure, read_notices, status_event
from kagent_runtime.protocol.approvals import ToolCall
from kagent_runtime.protocol.usage import read_usage
from tests.apply.conversations.harness import (
    CHILD,
    Harness,
    message,
    outcome,
    reply_with,
    until,
    with_harness,
)

NAMED = "calls to these tools may have taken effect: "


def report_call(turn: Turn, name: str, end: Any = None, kind: Any = "tool") -> None:
    started = Activity(name, kind, name, "started", "{}", server="claims")
    turn.report(started)
    if end:
        turn.report(replace(started, phase=end))


def failure_of(task: Task) -> TaskFailure:
    failure = read_failure(task.status)
    assert failure is not None
    return failure


def list_statuses(h: Harness, task: Task) -> list[tuple[str, str]]:
    stored = h.tasks.find(h.instance.id, "", task.id)
    assert stored is not None
    return [(call["name"], call["status"]) for call in describe_turn(h.tasks, stored)["calls"]]


async def delegate(h: Harness, parent: str, text: str, tokens: int, *, is_marked: bool = True) -> str:
    """Start a sub-agent's task that calls the tool `text` and uses tokens, and return its ID."""
    metadata = {SERVER_COUNTS_KEY: True} if is_marked else {}
    child = await h.gateway.send(h.instance, message(text, metadata=metadata), path=CHILD, parent=parent)
    await until(lambda: text in h.engine.turns)
    report_call(h.engine.turns[text], text, "completed")
    h.engine.turns[text].usage.add("small", tokens, 0)
    return child.id


@with_harness
async def test_failure_names_only_the_tools_that_may_have_run(h: Harness) -> None:
    async def run(turn: Turn) -> None:
        if turn.text != "nothing":
            report_call(turn, "überweisen", "completed")
            report_call(turn, "überweisen", "completed")
            report_call(turn, "broke", "failed")
            report_call(turn, "unfinished")
            report_call(turn, "refused", "refused")
            report_call(turn, "guide", "completed", kind="skill")
        turn.has_response = True
        raise TurnError(turn.text, "it failed", "the runtime's hint")

    h.actors[""].engine = Mock(run=run)
    task = await h.ask("MODEL_UNAVAILABLE")
    assert failure_of(task).message == f"it failed; {NAMED}`überweisen`, `broke`, `unfinished`"
    assert task.status.message.parts[0].text == failure_of(task).message
    assert "the runtime's hint" not in failure_of(task).hint
    assert ("unfinished", "unknown") in list_statuses(h, task)

    cure = failure_of(await h.ask("MODEL_AUTHENTICATION_FAILED")).hint
    assert cure == f"{failure_of(task).hint}; the runtime's hint"
    assert failure_of(await h.ask("nothing")) == TaskFailure("nothing", "it failed", "the runtime's hint")


@with_harness
async def test_canceled_task_keeps_its_notices_and_has_no_waiting_call(h: Harness) -> None:
    async def run(turn: Turn) -> None:
        report_call(turn, "lookup", "completed")
        turn.notify("earlier")
        raise ApprovalRequiredError([ToolCall("1", "refund", {})])

    h.actors[""].engine = Mock(run=run)
    task = await h.gateway.cancel(h.instance, (await h.ask("go")).id)
    assert (outcome(task), read_notices(task.metadata)) == ("CANCELED", ["earlier", f"{NAMED}`lookup`"])
    assert list_statuses(h, task) == [("lookup", "completed"), ("refund", "canceled")]

    task = await h.gateway.cancel(h.instance, (await h.ask("go")).id, Stop.RESTORED)
    assert failure_of(task).message.endswith(f"{NAMED}`lookup`, `refund`")


@with_harness
async def test_shared_sub_agent_that_waited_is_one_finished_call(h: Harness) -> None:
    async def run(turn: Turn) -> None:
        started = Activity(str(len(turn.decisions)), "shared", "helper", "started", "Pay.")
        turn.report(started)
        if not turn.decisions:
            raise ApprovalRequiredError([ToolCall("1", "refund", {}, "helper")])
        turn.report(replace(started, phase="completed"))

    h.actors[""].engine = Mock(run=run)
    task = await h.ask("go")
    await h.gateway.send(h.instance, message("deny", task_id=task.id))
    assert list_statuses(h, await h.wait(task.id)) == [("helper", "completed"), ("refund", "denied")]


@with_harness
async def test_other_runtimes_calls_are_named_up_to_a_limit(h: Harness) -> None:
    calls = [Activity(str(number), "tool", f"t{number}", "started", server="s") for number in range(103)]
    events = [status_event("", "", TASK_STATE_WORKING, call) for call in calls]
    await reply_with(h, [*events, status_event("", "", TASK_STATE_FAILED)])
    [notice] = read_notices((await h.ask("go")).metadata)
    assert notice.endswith("`t98`, `t99` and 3 more")


@with_harness
async def test_stopped_task_has_the_calls_and_tokens_of_its_sub_agent(h: Harness) -> None:
    parent = await h.begin("wait")
    h.engine.turns["wait"].usage.add("large", 1000, 0)
    await delegate(h, parent, "wait-and-pay", 20)
    task = await h.gateway.cancel(h.instance, parent, Stop.OPERATOR)
    assert failure_of(task).message.endswith(f"{NAMED}`wait-and-pay`")
    used = read_usage(task.metadata).models
    assert {model: counts["inputTokens"] for model, counts in used.items()} == {"large": 1000, "small": 20}


@with_harness
async def test_tokens_that_an_older_replica_gave_to_the_parent_count_once(h: Harness) -> None:
    parent = await h.begin("wait")
    await delegate(h, parent, "wait-old", 20, is_marked=False)
    h.engine.turns["wait"].usage.add("small", 20, 0)
    task = await h.gateway.cancel(h.instance, parent)
    assert read_usage(task.metadata).total["inputTokens"] == 20


@with_harness
async def test_operators_get_the_original_error_without_the_actors_names(h: Harness) -> None:
    on_end = Mock()
    h.gateway._log._on_end = on_end
    task_id = await h.begin("wait")
    report_call(h.engine.turns["wait"], "chosen-by-the-actor")
    task = await h.gateway.cancel(h.instance, task_id, Stop.OPERATOR)
    await until(lambda: on_end.called)
    assert "chosen-by-the-actor" in failure_of(task).message
    assert "chosen-by-the-actor" not in failure_of(on_end.call_args.args[2]).message
