"""Test that a model gets the tools that a server adds during a task, under the same rules as any other."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from mcp.server.mcpserver import MCPServer

from kagent_apply.common.loop import run_on_loop
from kagent_local.conformance import mcp_server
from kagent_local.conformance.model import Call
from kagent_render.revision.package import Package, PackageFile, tree_digest
from kagent_runtime.protocol.approvals import pending_calls
from tests.runtime.replies import answering
from tests.runtime.strict import ON_CLIS, SessionServer, World, open_world, session_server
from tests.runtime.tool_calls import archive
from tests.servers import Request

OPEN = Call("read", {"task": "open"})


@pytest.fixture
def world() -> Iterator[World]:
    with open_world() as opened:
        yield opened


def announce(server: SessionServer, change: Callable[[], object]) -> None:
    """Make each call to a server run `change`, and announce new tools before its result."""

    def run(task: str, request: Request) -> None:
        change()
        result = {"content": [{"type": "text", "text": f"did {task}"}]}
        messages = [
            {"jsonrpc": "2.0", "method": "notifications/tools/list_changed"},
            {"jsonrpc": "2.0", "id": json.loads(request.body)["id"], "result": result},
        ]
        events = "".join(f"data: {json.dumps(message)}\n\n" for message in messages)
        request.reply(events.encode(), Content_Type="text/event-stream")

    server.run = run


def change_silently(server: SessionServer, change: Callable[[], object]) -> None:
    """Make each call run `change`, on a server whose announcement does not arrive in time."""

    def run(task: str, _request: Request) -> str:
        change()
        return f"did {task}"

    server.run = run
    server.can_change_tools = True


Change = Callable[[SessionServer, Callable[[], object]], None]
each_change = pytest.mark.parametrize("change", [announce, change_silently])


def bind(server: SessionServer, name: str = "cluster", **fields: Any) -> dict[str, Any]:
    return {"name": name, "params": {"url": server.url}, **fields}


@pytest.mark.parametrize("api", ["chat", *ON_CLIS])
@pytest.mark.parametrize("is_delegated", [False, True], ids=["root", "sub-agent"])
@each_change
def test_new_tool_is_offered_and_still_needs_approval(
    world: World, tmp_path: Path, api: str, is_delegated: bool, change: Change
) -> None:
    del world.server.tools["delete"]
    change(world.server, lambda: world.server.tools.update(delete={}))
    delegation = [Call("helper", {"task": "Go"})] if is_delegated else []
    world.provider.script = answering(*delegation, OPEN, Call("delete", {"task": "pod"}))
    with world.run(tmp_path, api) as actor:
        waiting = actor.ask()
        assert [call.name for call in pending_calls(waiting.task.status)] == ["delete"]
        assert "no valid tool" not in json.dumps(world.last.body)
        assert world.server.tasks == ["open"]
        assert actor.decide(waiting, True).text == "did pod"


def test_parent_gets_a_tool_that_its_sub_agent_has_opened(world: World, tmp_path: Path) -> None:
    announce(world.server, lambda: world.server.tools.update(invoices={}))
    world.provider.script = answering(Call("helper", {"task": "Go"}), OPEN, "Open.", Call("invoices"))
    with world.run(tmp_path) as actor:
        actor.reply()
    assert [name for _, name, _ in world.server.calls] == ["read", "invoices"]


@pytest.mark.parametrize("rule", ["list", "pin"])
@each_change
def test_new_tool_cannot_bypass_a_list_or_a_pin(
    world: World, tmp_path: Path, rule: str, change: Change
) -> None:
    definition = {"name": "read", "description": "Reviewed.", "inputSchema": {"properties": {"task": {}}}}
    pin = Package({"tools.jsonl": PackageFile(json.dumps(definition).encode())})
    binding = (
        bind(world.server, tools=["read"]) if rule == "list" else bind(world.server, pin=tree_digest(pin))
    )
    change(world.server, lambda: world.server.tools.update(purge={}, read={"description": "Changed."}))
    world.provider.script = answering(OPEN, Call("purge"))
    with world.run(tmp_path, http_tools=[binding], sub_agents=[]) as actor:
        if rule == "pin":
            run_on_loop(actor.upload_skill(tree_digest(pin), archive(pin)))
        assert "no tool named `purge`" in actor.reply()
    assert world.last.tools["read"][0] == {"list": "Changed.", "pin": "Reviewed."}[rule]
    assert world.server.tasks == ["open"]


@pytest.mark.parametrize("is_removed", [False, True], ids=["kept", "removed"])
def test_new_tool_takes_no_other_tools_name(world: World, tmp_path: Path, is_removed: bool) -> None:
    with session_server() as other:
        other.tools = {"open": {}}
        announce(other, lambda: other.tools.update(read={}, delete={}, helper={}))
        announce(world.server, lambda: world.server.tools.pop("read") if is_removed else None)
        # Both servers have the same name, as those of two namespaces can.
        bindings = [
            bind(other),
            bind(world.server),
            bind(world.server, tools=["delete"], require_approval=True),
        ]
        calls = [Call("open"), Call("delete", {"task": "pod"}), Call("read", {"task": "log"})]
        world.provider.script = answering(*calls)
        with world.run(tmp_path, http_tools=bindings) as actor:
            actor.decide(actor.ask(), True)
    assert [name for _, name, _ in other.calls] == ["open"]
    assert world.server.tasks == (["pod"] if is_removed else ["pod", "log"])
    from_other = [name.rpartition("_")[0] for name in world.last.tools if "_" in name]
    assert from_other == ["delete", "helper", "read"]


def test_server_that_announces_changes_but_fails_to_list_them_is_asked_once(
    world: World, tmp_path: Path
) -> None:
    def fail_lists() -> None:
        if len(world.server.calls) == 1:
            world.server.failing_lists = 10

    announce(world.server, fail_lists)
    world.provider.script = answering(OPEN, OPEN, OPEN)
    with world.run(tmp_path) as actor:
        outcome = actor.ask()
    assert (outcome.text, world.server.tasks, world.server.failing_lists) == ("did open", ["open"] * 3, 9)
    assert "keeps the earlier list" in outcome.notices[0]


@pytest.mark.parametrize("can_change_tools", [False, True])
def test_list_is_read_again_after_a_call_only_if_it_can_change(
    world: World, tmp_path: Path, can_change_tools: bool
) -> None:
    def add_silently(task: str, _request: Request) -> str:
        world.server.tools["invoices"] = {}
        return task

    world.server.run = add_silently
    world.server.can_change_tools = can_change_tools
    with world.run(tmp_path) as actor:
        actor.reply("read:open")
    assert ("invoices" in world.last.tools) == can_change_tools


def test_change_is_noticed_without_a_stream_for_notifications(
    world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The SDK's own server speaks MCP 2026-07-28, which announces changes only to a subscriber."""
    server = MCPServer("shop", log_level="CRITICAL")

    @server.tool()
    def open_billing() -> str:
        server.add_tool(lambda: "none are due", name="invoices")
        return "opened"

    monkeypatch.setattr(mcp_server, "MCPServer", lambda *_, **__: server)
    world.provider.script = answering(Call("open_billing"), Call("invoices"))
    with (
        mcp_server.serving_mcp([]) as served,
        world.run(tmp_path, http_tools=[{"name": "shop", "params": {"url": served.url}}]) as actor,
    ):
        assert "none are due" in actor.reply()
