"""Test tasks that pause for approval or other input."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator

import grpc
from a2a.types import a2a_pb2, a2a_pb2_grpc
from a2a.types.a2a_pb2 import Message, StreamResponse, Task

from kagent_runtime.protocol import TRANSCRIPT_EXTENSION, event_number, reply_text
from kagent_runtime.protocol.approvals import EXTENSION, Decision, answer_message, pending_calls
from kagent_runtime.tasks import Actor
from tests.apply.conversations.harness import CHILD, Harness, message, outcome, rejection, until, with_harness
from tests.apply.store.builders import delete


def approval(task: Task) -> Message:
    answer = answer_message([Decision(call, approved=True) for call in pending_calls(task.status)])
    answer.task_id = task.id
    return answer


@with_harness
async def test_waiting_task_survives_restarts_and_suspension(h: Harness) -> None:
    task = await h.ask("ask delete")
    assert outcome(task) == "INPUT_REQUIRED"
    assert await rejection(h.ask("hello")) == "INPUT_REQUIRED"
    assert h.tasks.drain(h.instance.id)
    await h.restart()
    h.pause_idle(idle_timeout=0.1)
    await until(lambda: "" in h.suspended)
    h.actors[""] = h.snapshot()

    await h.gateway.send(h.instance, approval(task))

    done = await h.wait(task.id)
    assert (outcome(done), reply_text(done)) == ("COMPLETED", "ask delete\n\ndelete")
    assert [message.role for message in done.history] == [
        a2a_pb2.ROLE_USER,
        a2a_pb2.ROLE_AGENT,
        a2a_pb2.ROLE_USER,
    ]
    replay = [event_number(event) async for event in h.gateway.follow(h.instance, task.id, after=0)]
    assert replay == [1, 2, 3, 4, 5, 6]


@with_harness
async def test_subscriber_of_a_waiting_task_sees_it_continue(h: Harness) -> None:
    task = await h.ask("ask delete")
    events = (await h.replica()).follow(h.instance, task.id)
    assert outcome((await anext(events)).task) == "INPUT_REQUIRED"
    await asyncio.gather(anext(events), h.gateway.send(h.instance, approval(task)))
    states = [event.status_update.status.state async for event in events]
    assert states[-1] == a2a_pb2.TASK_STATE_COMPLETED


@with_harness
async def test_subscriber_sees_the_answer_before_the_agent_reacts(h: Harness) -> None:
    task = await h.ask("ask delete")
    events = h.gateway.follow(h.instance, task.id, after=None)
    await anext(events)
    waiting = asyncio.ensure_future(anext(events))
    await asyncio.sleep(0.1)
    h.substrate_ready.clear()
    await h.gateway.send(h.instance, approval(task))
    assert outcome((await waiting).task) == "WORKING"
    h.substrate_ready.set()
    assert outcome(await h.wait(task.id)) == "COMPLETED"
    await events.aclose()


@with_harness
async def test_one_of_several_answers_wins_and_can_be_repeated(h: Harness) -> None:
    task = await h.ask("ask ask delete")
    replicas = [h.gateway, await h.replica()] * 3
    sends = [replica.send(h.instance, approval(task)) for replica in replicas]
    [won] = [
        answer for answer in await asyncio.gather(*sends, return_exceptions=True) if isinstance(answer, Task)
    ]
    second = await h.wait(task.id)
    assert await h.gateway.send(h.instance, won.history[-1]) == second
    assert await rejection(h.gateway.send(h.instance, approval(task))) == "INVALID_REQUEST"
    reused = approval(second)
    reused.message_id = won.history[-1].message_id
    assert await rejection(h.gateway.send(h.instance, reused)) == "MESSAGE_ID_USED"
    assert h.engine.started == ["ask ask delete", "ask delete"]


@with_harness
async def test_unclear_answer_leaves_the_task_waiting(h: Harness) -> None:
    task = await h.ask("ask delete")
    entry = {"id": pending_calls(task.status)[0].id, "approved": True}
    for approvals in ([], [entry, entry], [entry | {"approved": "false"}], [entry | {"id": []}], "all", None):
        metadata = {EXTENSION: {"type": "tool_approval_response", "approvals": approvals}}
        answer = message("approve", task_id=task.id, metadata=metadata)
        assert await rejection(h.gateway.send(h.instance, answer)) == "INVALID_REQUEST"
    assert await rejection(h.gateway.send(h.instance, message("do not approve", task_id=task.id)))
    await h.gateway.send(h.instance, message("Deny", task_id=task.id))
    assert reply_text(await h.wait(task.id)).endswith("denied")


@with_harness
async def test_waiting_task_can_be_canceled_or_deleted(h: Harness) -> None:
    task = await h.ask("ask delete")
    h.substrate_ready.clear()
    assert outcome(await h.gateway.cancel(h.instance, task.id)) == "CANCELED"
    assert await rejection(h.gateway.send(h.instance, approval(task))) == "TASK_FINISHED"
    h.substrate_ready.set()
    task = await h.ask("ask again")
    delete(h.store, h.instance)
    assert await rejection(h.gateway.send(h.instance, approval(task))) == "TASK_NOT_FOUND"


@with_harness
async def test_approval_is_not_repeated_to_a_restored_actor(h: Harness) -> None:
    task = await h.ask("ask wait")
    before = h.snapshot()
    await h.gateway.send(h.instance, approval(task))
    await until(lambda: "wait" in h.engine.started)
    h.actors[""] = before
    await h.restart()
    assert outcome(await h.wait(task.id)) == "FAILED TASK_LOST"
    assert h.engine.started == ["ask wait", "wait"]


@with_harness
async def test_answer_to_a_forgotten_question_restores_it(h: Harness) -> None:
    task = await h.ask("ask delete")
    h.actors[""] = Actor(h.engine, h.actors[""].directory / "empty")
    await h.gateway.send(h.instance, approval(task))
    assert outcome(await h.wait(task.id)) == "COMPLETED"
    assert h.engine.started == ["ask delete", "delete"]


@with_harness
async def test_denial_of_a_call_that_the_actor_already_ran_has_an_unknown_outcome(h: Harness) -> None:
    task = await h.ask("ask delete")
    await (await h.actors[""].start(approval(task), "")).result()  # A restore has erased this answer.
    await h.gateway.send(h.instance, message("deny", task_id=task.id))
    assert outcome(await h.wait(task.id)) == "FAILED OUTCOME_UNKNOWN"
    described = await h.gateway.history.get_with_transcript(h.instance, task.id)
    transcript = json.loads(described.metadata.fields[TRANSCRIPT_EXTENSION].string_value)
    assert transcript["calls"][0]["status"] == "unknown"


@with_harness
async def test_dedicated_agent_cannot_wait_for_input(h: Harness) -> None:
    task = await h.begin("ask delete", path=CHILD)
    assert outcome(await h.wait(task, CHILD)) == "FAILED INPUT_UNAVAILABLE"


@with_harness
async def test_plain_a2a_agent_can_ask_a_question(h: Harness) -> None:
    status = a2a_pb2.TaskStatus(state=a2a_pb2.TASK_STATE_INPUT_REQUIRED, message=message("Which city?"))

    class Agent(a2a_pb2_grpc.A2AServiceServicer):
        async def SendStreamingMessage(  # noqa: N802
            self, request: a2a_pb2.SendMessageRequest, _: object
        ) -> AsyncIterator[StreamResponse]:
            yield StreamResponse(task=Task(status=status))
            yield StreamResponse(message=request.message)

    server = grpc.aio.server()
    a2a_pb2_grpc.add_A2AServiceServicer_to_server(Agent(), server)  # type: ignore[no-untyped-call]
    await h.listen(server)
    task = await h.ask("Weather?")
    await h.gateway.send(h.instance, message("Oslo", task_id=task.id))
    done = await h.wait(task.id)
    assert [message.parts[0].text for message in done.history] == ["Weather?", "Which city?", "Oslo"]
    assert (outcome(done), reply_text(done)) == ("COMPLETED", "Oslo")
