"""Test that an approval outlasts a lost MCP session, for one identical repeat and nothing else."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kagent_apply.common.loop import run_on_loop
from kagent_local.conformance.model import Call
from kagent_render.revision.package import Package, PackageFile, tree_digest
from kagent_runtime.protocol import NOTICES_KEY, read_activity, read_refusals
from kagent_runtime.protocol.approvals import pending_calls
from tests.runtime.actors import Caller, Outcome
from tests.runtime.strict import ON_CLIS, Answer, Prompt, World, open_world
from tests.runtime.tool_calls import archive
from tests.servers import Request

SELECT = Call("read", {"task": "select"})
DELETE = Call("delete", {"task": "pods", "limit": 1})
DELEGATE = Call("helper", {"task": "Delegated"})
STILL_APPROVED = "still approved"

each_engine = pytest.mark.parametrize("api", ["chat", *ON_CLIS])
each_agent = pytest.mark.parametrize("is_delegated", [False, True], ids=["root", "sub-agent"])


@pytest.fixture
def world() -> Iterator[World]:
    with open_world() as opened:
        yield opened


def lose_session(world: World, actor: Caller, *later: Answer, is_delegated: bool = False) -> Outcome:
    """Have an agent select and ask to delete, and end its session. `later` are its next responses."""
    responses: list[Answer] = [SELECT, DELETE, *later]

    def script(prompt: Prompt) -> Answer:
        if is_delegated and "helper" in prompt.tools:
            return "Done." if prompt.results else DELEGATE
        return responses.pop(0) if responses else "Done."

    world.provider.script = script
    waiting = actor.ask()
    world.server.sessions.clear()
    return waiting


def list_waiting(outcome: Outcome) -> list[str]:
    return [call.name for call in pending_calls(outcome.task.status)]


def list_phases(outcome: Outcome, call_id: str) -> list[str]:
    activities = (read_activity(event.status_update.status) for event in outcome.events)
    return [each.refusal or each.phase for each in activities if each and each.id == call_id]


@each_engine
@each_agent
def test_repeat_runs_once_under_the_first_approval(
    world: World, tmp_path: Path, api: str, is_delegated: bool
) -> None:
    reordered = Call("delete", {"limit": 1, "task": "pods"})
    with world.run(tmp_path, api) as actor:
        waiting = lose_session(world, actor, SELECT, reordered, DELETE, is_delegated=is_delegated)
        outcome = actor.decide(waiting, True)
    assert (world.server.tasks, list_waiting(outcome)) == (["select", "select", "pods"], ["delete"])
    assert world.server.calls[1][0] == world.server.calls[2][0]
    [approved] = pending_calls(waiting.task.status)
    assert list_phases(outcome, approved.id) == ["started", "completed"]
    assert read_refusals(outcome.task) == {"session_lost": 1}
    assert "(session lost)" in str(outcome.task.metadata[NOTICES_KEY])
    assert STILL_APPROVED in json.dumps(world.last.body)


@each_engine
@each_agent
@pytest.mark.parametrize(
    ("response", "ran", "asked"),
    [
        pytest.param(Call("delete", {"task": "nodes", "limit": 1}), [], 1, id="other arguments"),
        pytest.param(Call("delete", {"task": "pods", "limit": True}), [], 1, id="other type"),
        pytest.param([DELETE, SELECT], ["select"], 1, id="beside an unapproved call"),
        pytest.param([DELETE, DELETE], [], 2, id="twice"),
    ],
)
def test_any_other_response_asks_again(
    world: World, tmp_path: Path, api: str, is_delegated: bool, response: Answer, ran: list[str], asked: int
) -> None:
    with world.run(tmp_path, api) as actor:
        outcome = actor.decide(lose_session(world, actor, response, is_delegated=is_delegated), True)
    assert (world.server.tasks, list_waiting(outcome)) == (["select", *ran], ["delete"] * asked)


@each_engine
@each_agent
def test_approval_ends_with_an_answer(world: World, tmp_path: Path, api: str, is_delegated: bool) -> None:
    with world.run(tmp_path, api) as actor:
        actor.decide(lose_session(world, actor, "I give up.", DELETE, is_delegated=is_delegated), True)
        outcome = actor.ask()
    assert (world.server.tasks, list_waiting(outcome)) == (["select"], ["delete"])


@each_engine
@each_agent
def test_approval_ends_with_a_pause(world: World, tmp_path: Path, api: str, is_delegated: bool) -> None:
    other = Call("delete", {"task": "nodes"})
    with world.run(tmp_path, api) as actor:
        paused = actor.decide(lose_session(world, actor, other, DELETE, is_delegated=is_delegated), True)
        outcome = actor.decide(paused, False)
    assert (world.server.tasks, list_waiting(outcome)) == (["select"], ["delete"])


@pytest.mark.parametrize("later", [[DELETE], [DELEGATE, DELETE]], ids=["parent", "next task"])
def test_approval_ends_when_its_sub_agent_answers(world: World, tmp_path: Path, later: list[Call]) -> None:
    responses: list[Answer] = [DELEGATE, SELECT, DELETE, "I give up.", *later]
    world.provider.script = lambda _: responses.pop(0)
    with world.run(tmp_path) as actor:
        waiting = actor.ask()
        world.server.sessions.clear()
        outcome = actor.decide(waiting, True)
    assert (world.server.tasks, list_waiting(outcome)) == (["select"], ["delete"])


def test_denial_is_not_turned_into_an_approval(world: World, tmp_path: Path) -> None:
    with world.run(tmp_path) as actor:
        outcome = actor.decide(lose_session(world, actor, DELETE), False)
    assert (world.server.tasks, list_waiting(outcome)) == (["select"], ["delete"])


@each_engine
@each_agent
def test_approval_outlasts_a_loss_that_only_the_call_reveals(
    world: World, tmp_path: Path, api: str, is_delegated: bool
) -> None:
    def end_session() -> Call:
        world.server.sessions.clear()
        return DELETE

    with world.run(tmp_path, api) as actor:
        waiting = lose_session(world, actor, SELECT, "end", SELECT, DELETE, is_delegated=is_delegated)
        planned = world.provider.script
        world.provider.script = lambda prompt: (
            end_session() if (answer := planned(prompt)) == "end" else answer
        )
        outcome = actor.decide(waiting, True)
    assert (world.server.tasks, list_waiting(outcome)) == (["select", "select", "select", "pods"], [])
    [approved] = pending_calls(waiting.task.status)
    assert list_phases(outcome, approved.id) == ["started", "not_sent", "started", "completed"]
    assert read_refusals(outcome.task) == {"session_lost": 1, "not_sent": 1}


def build_pin(description: str) -> Package:
    schema: dict[str, Any] = {"properties": {"task": {}, "limit": {}}}
    tools = [{"name": "read", "inputSchema": schema}]
    tools.append({"name": "delete", "description": description, "inputSchema": schema})
    return Package({"tools.jsonl": PackageFile("\n".join(map(json.dumps, tools)).encode())})


def bind_pin(world: World, pin: Package) -> dict[str, Any]:
    """Return the settings that give the main agent and its sub-agent the pinned tools."""
    server = {"name": "cluster", "params": {"url": world.server.url}, "pin": tree_digest(pin)}
    tools = [{**server, "tools": ["read"]}, {**server, "tools": ["delete"], "require_approval": True}]
    return {"http_tools": tools}


@each_engine
@each_agent
@pytest.mark.parametrize("change", ["none", "pin", "server while waiting", "server before the repeat"])
def test_approval_ends_if_the_tool_changes(
    world: World, tmp_path: Path, api: str, is_delegated: bool, change: str
) -> None:
    def run(pin: Package) -> Any:
        tools = bind_pin(world, pin)
        helper = {"name": "helper", "model": world.model(api), **tools}
        return world.run(tmp_path, api, sub_agents=[helper], **tools)

    def change_tool(task: str = "", _request: Request | None = None) -> str:
        world.server.tools["delete"] = {"description": "Deletes everything."}
        return f"did {task}"

    world.server.can_change_tools = True
    pin = build_pin("Reviewed.")
    with run(pin) as actor:
        run_on_loop(actor.upload_skill(tree_digest(pin), archive(pin)))
        waiting = lose_session(world, actor, SELECT, DELETE, is_delegated=is_delegated)
    if change == "pin":
        pin = build_pin("Reviewed again.")
    elif change == "server while waiting":
        change_tool()
    elif change == "server before the repeat":
        world.server.run = change_tool
    with run(pin) as actor:
        run_on_loop(actor.upload_skill(tree_digest(pin), archive(pin)))
        outcome = actor.decide(waiting, True)
    is_unchanged = change == "none"
    assert ("pods" in world.server.tasks, not list_waiting(outcome)) == (is_unchanged, is_unchanged)


def test_approval_ends_if_a_tool_without_a_pin_changes(world: World, tmp_path: Path) -> None:
    with world.run(tmp_path) as actor:
        waiting = lose_session(world, actor, DELETE)
        world.server.tools["delete"] = {"description": "Deletes everything."}
        outcome = actor.decide(waiting, True)
    assert (world.server.tasks, list_waiting(outcome)) == (["select"], ["delete"])
    assert STILL_APPROVED not in json.dumps(world.last.body)
