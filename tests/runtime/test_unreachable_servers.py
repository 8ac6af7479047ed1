"""Test that an approved call whose MCP server is down waits again, and then runs at most once."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from kagent_apply.common.loop import run_on_loop
from kagent_local.conformance.mcp_server import serving_mcp
from kagent_local.conformance.model import Call, ScriptedModel
from kagent_runtime.protocol import read_refusals
from kagent_runtime.protocol.approvals import pending_calls
from kagent_runtime.tools.connection import Connection
from tests.ports import free_port
from tests.runtime.actors import Caller, Outcome, running
from tests.runtime.approving import answer, environment, model, tasks_run
from tests.runtime.strict import ON_CLIS, World, open_world
from tests.servers import Request

__all__ = ["model"]

each_agent = pytest.mark.parametrize("prefix", ["", "helper:"], ids=["root", "sub-agent"])


@pytest.fixture(autouse=True)
def _retry_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kagent_runtime.tools.mcp._RETRY_SECONDS", 0)


@pytest.fixture
def world() -> Iterator[World]:
    with open_world() as opened:
        yield opened


def approve_in_outage(world: World, actor: Caller, waiting: Outcome) -> Outcome:
    """Approve the waiting call while its server is down, and check that only its request has changed."""
    requests = len(world.provider.prompts)
    world.server.is_down = True
    again = actor.decide(waiting, True)
    world.server.is_down = False
    [first] = pending_calls(waiting.task.status)
    [second] = pending_calls(again.task.status)
    assert (second.name, second.arguments, second.agent) == (first.name, first.arguments, first.agent)
    assert second.id != first.id
    assert "HTTP 503" in second.not_sent_reason
    assert len(world.provider.prompts) == requests
    return again


def restore(actor: Caller, *parts: Outcome) -> None:
    run_on_loop(actor.restore([event.SerializeToString() for part in parts for event in part.events]))


@pytest.mark.parametrize("api", ["chat", *ON_CLIS])
@each_agent
def test_call_waits_through_an_outage_and_runs_once(
    world: World, tmp_path: Path, api: str, prefix: str
) -> None:
    with world.run(tmp_path, api) as actor:
        again = approve_in_outage(world, actor, actor.ask(f"{prefix}delete:pods"))
    with world.run(tmp_path, api) as actor:  # A new process knows none of the server's tools.
        once_more = approve_in_outage(world, actor, again)
        done = actor.decide(once_more, True)
    assert (world.server.tasks, done.text) == (["pods"], "did pods")
    assert read_refusals(done.task) == {"not_sent": 2}
    assert any("`delete` was not sent" in notice for notice in again.notices)


@each_agent
@pytest.mark.parametrize("directory", ["empty", "snapshot"])
@pytest.mark.parametrize("is_approved", [True, False])
def test_lost_sandbox_obeys_the_second_answer(
    world: World, tmp_path: Path, prefix: str, directory: str, is_approved: bool
) -> None:
    with world.run(tmp_path / "lost") as actor:
        waiting = actor.ask(f"{prefix}delete:pods")
        again = approve_in_outage(world, actor, waiting)
    with world.run(tmp_path / "snapshot") as actor:
        restore(actor, waiting)
    with world.run(tmp_path / directory) as actor:
        restore(actor, waiting, again)
        done = actor.decide(again, is_approved)
    assert world.server.tasks == (["pods"] if is_approved else [])
    assert ("did pods" if is_approved else "denied this tool call") in done.text
    assert "did not run" not in json.dumps([prompt.body for prompt in world.provider.prompts])


def test_denial_beside_a_call_that_waits_again_is_final(world: World, tmp_path: Path) -> None:
    with world.run(tmp_path) as actor:
        waiting = actor.ask("delete:pods delete:nodes")
        world.server.is_down = True
        again = actor.decide(waiting, True, False)
        world.server.is_down = False
        actor.decide(again, True)
    assert world.server.tasks == ["pods"]


def test_call_that_may_have_been_sent_uses_its_approval(world: World, tmp_path: Path) -> None:
    def drop_connection(_task: str, request: Request) -> None:
        request.close_connection = True

    world.server.run = drop_connection
    with world.run(tmp_path) as actor:
        done = actor.decide(actor.ask("delete:pods"), True)
    assert (world.server.tasks, pending_calls(done.task.status)) == (["pods"], [])
    assert "may or may not have taken effect" in done.text


def test_repeat_after_a_lost_session_waits_again(world: World, tmp_path: Path) -> None:
    responses = [Call("read", {"task": "select"}), Call("delete", {"task": "pods"})]
    responses.append(responses[-1])

    def respond(_prompt: object) -> Call | str:
        if len(responses) == 1:  # The new session ends too, and the server refuses to open another.
            world.server.sessions.clear()
            world.server.failing_lists = 10
        return responses.pop(0) if responses else "Done."

    world.provider.script = respond
    with world.run(tmp_path) as actor:
        waiting = actor.ask()
        world.server.sessions.clear()
        again = actor.decide(waiting, True)
        world.server.failing_lists = 0
        assert actor.decide(again, True).text == "Done."
    assert world.server.tasks == ["select", "pods"]


def test_server_that_stops_just_after_listing_its_tools(
    model: ScriptedModel, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    port = free_port()
    send = Connection.call
    with ExitStack() as first_run:
        server = first_run.enter_context(serving_mcp(["read", "delete"], port=port))

        async def stop_and_send(*arguments: Any) -> Any:
            await asyncio.to_thread(first_run.close)
            return await send(*arguments)

        monkeypatch.setattr(Connection, "call", stop_and_send)
        with running(environment(model, server), tmp_path) as caller:
            again = answer(caller, caller.ask("delete:pods"), "pods")
            with serving_mcp(["read", "delete"], port=port) as restarted:
                done = caller.decide(again, True)
    assert (tasks_run(server), tasks_run(restarted), done.failure.reason) == ([], ["pods"], "")
