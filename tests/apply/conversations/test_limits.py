"""Test that files and long texts stay in the store, and that an actor's output is bounded."""

from __future__ import annotations

import asyncio
import math
from unittest.mock import AsyncMock, patch

import httpx
from a2a.types.a2a_pb2 import (
    TASK_STATE_COMPLETED,
    AgentCard,
    Artifact,
    ListTasksRequest,
    Part,
    StreamResponse,
    TaskArtifactUpdateEvent,
)
from google.protobuf.json_format import MessageToDict
from starlette.types import Message

from kagent_apply.conversations.tools import tools_app
from kagent_runtime.protocol import reply_text, status_event, text_event
from kagent_runtime.protocol.values import MAX_REQUEST_VALUES, MAX_TASK_VALUES
from tests.apply.conversations.harness import (
    CHILD,
    Harness,
    message,
    outcome,
    reply_with,
    until,
    with_harness,
)
from tests.images import png


def empty_parts(count: int, *, append: bool = False) -> StreamResponse:
    artifact = Artifact(artifact_id="reply", parts=[Part()] * count)
    return StreamResponse(artifact_update=TaskArtifactUpdateEvent(artifact=artifact, append=append))


@with_harness
async def test_files_and_long_text_reach_the_actor_after_a_takeover(h: Harness) -> None:
    image, text = png(), "x" * 100_000
    h.substrate_ready.clear()
    with patch.object(
        h.gateway, "card", AsyncMock(return_value=AgentCard(default_input_modes=["image/png"]))
    ):
        sent = message("", parts=[Part(raw=image), Part(text=text), Part(raw=image)])
        task = await h.gateway.send(h.instance, sent)
    await h.restart()
    h.substrate_ready.set()
    assert (await h.wait(task.id)).history[0].parts[1].text == text
    [turn] = h.engine.turns.values()
    assert (list(turn.files.values()), text in turn.text) == ([image], True)

    stored = h.tasks.find(h.instance.id, "", task.id)
    assert stored
    assert not any(image in event for event in h.tasks.events(stored.key))
    [listed] = (
        await h.gateway.history.list_tasks(h.instance, ListTasksRequest(include_artifacts=True))
    ).tasks
    assert (outcome(listed), reply_text(listed)) == ("COMPLETED", turn.text)


@with_harness
async def test_output_with_too_many_values_fails_only_its_task(h: Harness) -> None:
    half = MAX_TASK_VALUES // 2
    not_a_number = status_event("", "", TASK_STATE_COMPLETED)
    not_a_number.status_update.status.message.metadata["score"] = math.nan
    for events, expected in [
        ([empty_parts(MAX_TASK_VALUES + 1)], "FAILED OUTPUT_TOO_LARGE"),
        ([empty_parts(half, append=True)] * 2, "FAILED OUTPUT_TOO_LARGE"),
        ([not_a_number], "FAILED SANDBOX_PROTOCOL_ERROR"),
        ([empty_parts(half), empty_parts(half), text_event("", "", "Hi", append=False)], "COMPLETED"),
    ]:
        await reply_with(h, events)
        assert outcome(await h.ask("hello")) == expected
    assert MessageToDict(await h.gateway.history.list_tasks(h.instance, ListTasksRequest()))


@with_harness
async def test_page_of_tasks_is_bounded_in_values(h: Harness) -> None:
    for _ in range(3):
        sent = message("hello", extensions=[""] * (MAX_REQUEST_VALUES - 100))
        await h.wait((await h.gateway.send(h.instance, sent)).id)
    page = await h.gateway.history.list_tasks(h.instance, ListTasksRequest())
    assert (len(page.tasks), bool(page.next_page_token)) == (2, True)


@with_harness
async def test_calls_to_a_dedicated_agent_are_bounded(h: Harness) -> None:
    await h.begin("wait")
    h.engine.gate = asyncio.Event()  # Only the sub-agent will finish. A parent that has ended gets no result.
    headers = {"authorization": f"Bearer {h.engine.turns['wait'].token}", "accept": "application/json"}
    params = {"name": "invoke", "arguments": {"task": "wait here"}, "_meta": {"kagent.dev/call-id": "1"}}
    call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}
    transport = httpx.ASGITransport(tools_app(h.gateway))
    async with httpx.AsyncClient(transport=transport, base_url="http://tools", headers=headers) as http:
        with (
            patch.object(h.gateway, "card", AsyncMock(return_value=AgentCard())),
            patch("kagent_apply.conversations.tools._MAX_CALLS", 1),
        ):
            dense = await http.post(f"/mcp/{CHILD}", json=call | {"x": [0] * MAX_REQUEST_VALUES})
            assert (dense.status_code, "LIMIT_EXCEEDED" in dense.text) == (413, True)

            abandoned = asyncio.create_task(http.post(f"/mcp/{CHILD}", json=call))
            await until(lambda: "wait here" in h.engine.turns)
            retry = asyncio.create_task(http.post(f"/mcp/{CHILD}", json=call))
            assert (await abandoned).status_code == 503
            h.engine.gate.set()
            assert "result" in (await retry).json()
    assert h.engine.started.count("wait here") == 1


@with_harness
async def test_call_to_a_dedicated_agent_counts_until_its_reply_is_read(h: Harness) -> None:
    await h.begin("wait")
    headers = [
        (b"authorization", f"Bearer {h.engine.turns['wait'].token}".encode()),
        (b"accept", b"application/json"),
        (b"content-type", b"application/json"),
    ]
    scope = {"type": "http", "method": "POST", "path": f"/mcp/{CHILD}", "headers": headers}
    body = b'{"jsonrpc": "2.0", "id": 1, "method": "tools/list"}'
    receive = AsyncMock(return_value={"type": "http.request", "body": body})
    stalled = asyncio.Event()

    async def never_read(sent: Message) -> None:
        if b"invoke" in sent.get("body", b""):
            stalled.set()
            await asyncio.Event().wait()

    app = tools_app(h.gateway)
    with (
        patch.object(h.gateway, "card", AsyncMock(return_value=AgentCard())),
        patch("kagent_apply.conversations.tools._MAX_CALLS", 1),
    ):
        unread = asyncio.ensure_future(app(scope, receive, never_read))
        await until(stalled.is_set)
        await app(scope, receive, AsyncMock())
        await until(unread.done)
        await unread
