"""Test which tool calls reach the audit log, with actors that report whatever a test wants."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any
from unittest.mock import Mock, patch

from a2a.types.a2a_pb2 import TASK_STATE_WORKING, StreamResponse, Task

from kagent_apply.conversations.calls import CallRecord, NotSentRecord
from kagent_apply.model.errors import DriverRejectedError
from kagent_apply.model.task import Stop
from kagent_runtime.engine import ApprovalRequiredError, Turn
from kagent_runtime.protocol import DEDICATED_PREFIX, Activity, set_event_number, status_event
from kagent_runtime.protocol.approvals import Decision, ToolCall, answer_message, pending_calls
from tests.apply.conversations.harness import Harness, outcome, reply_with, until, with_harness
from tests.apply.store.builders import revision

STARTED = Activity("1", "tool", "erase", "started", "{}", server="crm")


def audited(h: Harness) -> list[str]:
    lines = []
    for record in h.audited:
        if isinstance(record, CallRecord):
            lines.append(f"{record.id} {record.approval}")
        elif isinstance(record, NotSentRecord):
            lines.append(f"{record.id} not sent")
        else:
            lines.append("gap")
    return lines


def events(*activities: Activity) -> list[StreamResponse]:
    return [status_event("", "", TASK_STATE_WORKING, activity) for activity in activities]


def configure(h: Harness, config: dict[str, Any]) -> None:
    """Give the root agent's ActorTemplate a configuration."""
    variable = {"name": "KAGENT_CONFIG_JSON", "value": json.dumps(config)}
    manifest = json.dumps({"spec": {"containers": [{"image": "runtime", "env": [variable]}]}}).encode()
    h.revision = replace(revision(), members=(replace(revision().member(""), manifest=manifest),))


async def decide(h: Harness, task: Task, *approved: bool) -> Task:
    calls = pending_calls(task.status)
    answer = answer_message([Decision(*decision) for decision in zip(calls, approved, strict=True)])
    answer.task_id = task.id
    await h.gateway.send(h.instance, answer)
    return await h.wait(task.id)


@with_harness
async def test_only_the_start_of_a_call_that_runs_is_audited(h: Harness) -> None:
    others = [
        replace(STARTED, phase="completed"),
        replace(STARTED, kind="skill"),
        replace(STARTED, kind="dedicated"),
        replace(STARTED, refusal="invalid_arguments"),
    ]
    await reply_with(h, events(STARTED, *others))
    assert outcome(await h.ask("go")) == "COMPLETED"
    assert audited(h) == ["1 none"]


@with_harness
async def test_call_without_a_server_counts_only_if_an_unnamed_server_can_have_it(h: Harness) -> None:
    """Release 0.1.0 reports a tool that the model invented as a call without a server."""
    params = {"url": "https://crm.example.com/mcp"}
    named = {"name": "crm", "params": params}
    dedicated = {"params": {"url": f"{DEDICATED_PREFIX}helper"}, "tools": ["invoke"]}
    configs: list[tuple[dict[str, Any], list[str]]] = [
        ({"http_tools": [named, dedicated]}, []),
        ({"http_tools": [named, {"params": params, "tools": ["erase"]}]}, ["erase none"]),
        ({"sub_agents": [{"sse_tools": [{"params": params}]}]}, ["erase none", "invoke none"]),
    ]
    for config, expected in configs:
        h.audited.clear()
        configure(h, config)
        await reply_with(
            h, events(*(Activity(name, "tool", name, "started") for name in ("erase", "invoke")))
        )
        await h.ask("go")
        assert audited(h) == expected


@with_harness
async def test_call_without_a_server_does_not_fail_a_task_whose_revision_is_unknown(h: Harness) -> None:
    await reply_with(h, events(replace(STARTED, server="")))
    assert outcome(await h.ask("go")) == "COMPLETED"
    assert audited(h) == []


@with_harness
async def test_approval_covers_one_call_that_matches_the_request(h: Harness) -> None:
    asked = [ToolCall(name, "erase", {"id": name}, id=name, server="crm") for name in ("a", "b", "denied")]
    approved = replace(STARTED, id="a")
    started = [
        replace(approved, name="other"),
        replace(approved, server="other"),
        replace(approved, agent="other"),
        replace(approved, id="other"),
        approved,
        approved,
        replace(STARTED, id="new", detail='{"id": "b"}'),  # Release 0.1.0 does not keep the request's ID.
        replace(STARTED, id="denied", detail='{"id": "denied"}'),
    ]

    async def run(turn: Turn) -> None:
        if turn.decisions:
            for activity in started:
                turn.report(activity)
        raise ApprovalRequiredError(asked)

    h.actors[""].engine = Mock(run=run)
    task = await h.ask("go")
    assert audited(h) == []
    task = await decide(h, task, True, True, False)
    await h.gateway.cancel(h.instance, task.id)  # This starts a runner whose history ends with the answer.
    assert audited(h) == [
        "denied rejected",
        *["a none"] * 3,
        "other none",
        "a approved",
        "a none",
        "new approved",
        "denied none",
    ]


@with_harness
async def test_approved_calls_may_start_in_any_order(h: Harness) -> None:
    asked = [ToolCall(name, name, {}, id=name, server="crm") for name in ("erase", "mail")]

    async def run(turn: Turn) -> None:
        if not turn.decisions:
            raise ApprovalRequiredError(asked)
        for name in "mail", "erase":
            turn.report(replace(STARTED, id=name, name=name))

    h.actors[""].engine = Mock(run=run)
    await decide(h, await h.ask("go"), True, True)
    assert audited(h) == ["mail approved", "erase approved"]


@with_harness
async def test_call_in_a_copy_of_the_whole_task_is_audited(h: Harness) -> None:
    (event,) = events(STARTED)
    await reply_with(h, [StreamResponse(task=Task(status=event.status_update.status))])
    await h.ask("go")
    assert audited(h)[:1] == ["1 none"]


@with_harness
async def test_rejection_is_audited_even_if_it_never_reaches_the_actor(h: Harness) -> None:
    task = await h.ask("ask erase")
    h.error = DriverRejectedError("gone", "")
    assert outcome(await decide(h, task, False)) == "FAILED SANDBOX_UNAVAILABLE"
    assert audited(h) == [f"{pending_calls(task.status)[0].id} rejected"]


@with_harness
async def test_takeover_audits_the_calls_that_no_replica_saw_start(h: Harness) -> None:
    task_id = await h.begin("wait")
    turn = h.engine.turns["wait"]
    turn.report(STARTED)
    await until(lambda: h.audited)
    await h.gateway.close()
    turn.report(replace(STARTED, id="2"))
    h.engine.gate.set()
    h.gateway = await h.replica()
    assert outcome(await h.wait(task_id)) == "COMPLETED"
    assert set(audited(h)) == {"1 none", "2 none"}


@with_harness
async def test_flood_of_calls_ends_with_one_gap(h: Harness) -> None:
    flood = events(*(replace(STARTED, id=str(number)) for number in range(5)))
    set_event_number(flood[-1], 100)  # The task fails here, which is a second reason for a gap.
    await reply_with(h, flood)
    with patch("kagent_apply.conversations.calls.MAX_CALLS", 2):
        await h.ask("go")
    assert audited(h) == ["0 none", "1 none", "gap"]


@with_harness
async def test_flood_of_calls_leaves_a_gap_even_if_the_task_completes(h: Harness) -> None:
    await reply_with(h, events(*(replace(STARTED, id=str(number)) for number in range(3))))
    with patch("kagent_apply.conversations.calls.MAX_CALLS", 2):
        assert outcome(await h.ask("go")) == "COMPLETED"
    assert audited(h) == ["0 none", "1 none", "gap"]


@with_harness
async def test_task_whose_last_event_was_not_read_has_a_gap(h: Harness) -> None:
    await h.gateway.cancel(h.instance, await h.begin("wait for the user"))
    assert audited(h) == []
    task_id = await h.begin("wait")
    h.error = DriverRejectedError("gone", "")
    await h.restart()
    assert outcome(await h.wait(task_id)) == "FAILED SANDBOX_UNAVAILABLE"
    assert audited(h) == ["gap"]


@with_harness
async def test_actor_that_returned_to_a_snapshot_of_the_task_leaves_a_gap(h: Harness) -> None:
    h.reverted = True  # Before the message is sent, no call of this task can be lost.
    task_id = await h.begin("wait")
    await h.gateway.close()
    assert audited(h) == []
    h.actors[""], h.reverted = h.snapshot(), True
    h.gateway = await h.replica()
    assert outcome(await h.wait(task_id)) == "FAILED SANDBOX_RESTARTED"
    assert audited(h) == ["gap"]


@with_harness
async def test_task_that_waited_in_a_restored_database_has_a_gap(h: Harness) -> None:
    task = await h.ask("ask erase")
    assert outcome(await h.gateway.cancel(h.instance, task.id, Stop.RESTORED)) == "FAILED OUTCOME_UNKNOWN"
    assert audited(h) == ["gap"]


@with_harness
async def test_call_that_was_not_sent_keeps_its_approval_for_one_repeat(h: Harness) -> None:
    not_sent = replace(STARTED, phase="refused", refusal="not_sent")

    async def run(turn: Turn) -> None:
        if not turn.decisions:
            raise ApprovalRequiredError([ToolCall("call", "erase", {}, id=STARTED.id, server="crm")])
        for activity in STARTED, not_sent, STARTED, replace(STARTED, phase="failed"), STARTED:
            turn.report(activity)

    h.actors[""].engine = Mock(run=run)
    await decide(h, await h.ask("go"), True)
    assert audited(h) == ["1 approved", "1 not sent", "1 approved", "1 none"]
