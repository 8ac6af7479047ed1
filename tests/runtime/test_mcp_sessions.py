"""Test that a failed MCP request affects nothing else, and that every model hears of a lost session."""

from __future__ import annotations

import json
import shutil
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest.mock import patch

import httpx2
import pytest

from kagent_apply.common.loop import run_on_loop
from kagent_local.conformance.mcp_server import serving_mcp
from kagent_local.conformance.model import Call
from kagent_runtime.common.transport import CheckedTransport
from tests.ports import free_port
from tests.runtime.actors import Outcome
from tests.runtime.strict import ON_CLIS, Answer, Prompt, World, obey, open_world, session_server
from tests.servers import Request

each_engine = pytest.mark.parametrize("api", ["chat", *ON_CLIS])
each_agent = pytest.mark.parametrize("route", ["", "helper:"], ids=["main", "shared"])


@pytest.fixture
def world(monkeypatch: pytest.MonkeyPatch) -> Iterator[World]:
    monkeypatch.setattr("kagent_runtime.tools.mcp._RETRY_SECONDS", 0)
    with open_world() as world:
        yield world


def bind(name: str, url: str, **params: Any) -> dict[str, Any]:
    return {"name": name, "params": {"url": url, **params}}


def with_servers(world: World, api: str, *servers: dict[str, Any]) -> dict[str, Any]:
    """Return the settings that give these servers to the main agent and its helper."""
    helper = {"name": "helper", "model": world.model(api), "instruction": "Help.", "http_tools": servers}
    return {"http_tools": servers, "sub_agents": [helper]}


def was_told(world: World, message: str) -> bool:
    """Return whether the first request that answers a message mentions a lost session."""
    prompt = next(prompt for prompt in world.provider.prompts if prompt.text == message)
    return "restarted its session" in json.dumps(prompt.body)


@each_engine
def test_each_agent_is_told_of_a_loss_until_it_calls_the_server(
    world: World, tmp_path: Path, api: str
) -> None:
    with world.run(tmp_path, api) as actor:
        actor.reply("read:select")
    edited = bind("cluster", world.server.url, headers={"x-team": "a"})
    with world.run(tmp_path, api, **with_servers(world, api, edited)) as actor:
        assert [actor.reply(text) for text in ("helper:read:a", "read:b", "bye")] == ["did a", "did b", "Hi"]
    assert [was_told(world, text) for text in ("read:a", "read:b", "bye")] == [True, True, False]


@pytest.mark.parametrize("change", ["timeout", "url", "name", "corrupt record"])
def test_session_is_resumed_or_its_loss_is_announced(world: World, tmp_path: Path, change: str) -> None:
    with world.run(tmp_path) as actor:
        actor.reply("read:select")
    url = world.server.url + ("?v=2" if change == "url" else "")
    edited = bind("renamed" if change == "name" else "cluster", url, timeout=45)
    if change == "corrupt record":
        (tmp_path / "sessions.json").write_text("{")
    with world.run(tmp_path, **with_servers(world, "chat", edited)) as actor:
        actor.reply("read:pods")
    first, second = (session for session, _, _ in world.server.calls)
    assert (first != second) == was_told(world, "read:pods") == (change != "timeout")


def test_crash_during_the_first_call_counts_as_use(world: World, tmp_path: Path) -> None:
    world.server.run = lambda *_: str(shutil.copytree(tmp_path / "live", tmp_path / "crashed"))
    with world.run(tmp_path / "live") as actor:
        actor.reply("read:select")
    world.server.sessions.clear()
    with world.run(tmp_path / "crashed") as actor:
        actor.reply("next")
    assert was_told(world, "next")


def test_servers_with_one_name_have_separate_sessions(world: World, tmp_path: Path) -> None:
    with session_server() as other:
        other.tools = {"look": {}}
        servers = [bind("cluster", server.url) for server in (world.server, other)]
        with world.run(tmp_path, http_tools=servers) as actor:
            assert actor.reply("read:a look:b") == "did a did b"
            actor.reply("next")
    assert not was_told(world, "next")


def test_names_for_one_server_share_a_session_until_an_edit(world: World, tmp_path: Path) -> None:
    reader = bind("reader", world.server.url) | {"tools": ["read"]}
    for query, text in (("", "read:a delete:b"), ("?v=2", "delete:separated"), ("", "delete:joined")):
        writer = bind("writer", world.server.url + query) | {"tools": ["delete"]}
        with world.run(tmp_path, **with_servers(world, "chat", reader, writer)) as actor:
            actor.reply(text)
    first, second, separated, joined = (session for session, _, _ in world.server.calls)
    assert first == second
    assert joined not in (first, separated)
    assert was_told(world, "delete:separated")
    assert was_told(world, "delete:joined")


def test_session_survives_an_outage_of_its_server(world: World, tmp_path: Path) -> None:
    with world.run(tmp_path) as actor:
        actor.reply("read:select")
        world.server.is_down = True
        assert "HTTP 503" in actor.ask().notices[0]
        world.server.is_down = False
        actor.reply("read:pods")
    assert (len(world.server.sessions), was_told(world, "read:pods")) == (1, False)


@each_engine
@each_agent
def test_failure_belongs_to_its_own_call(world: World, tmp_path: Path, api: str, route: str) -> None:
    faults, have_failed = ["reset", "400", "404", "429", "500"], threading.Event()

    def run(task: str, request: Request) -> str | None:
        if task == "deploy":
            return "deployed" if have_failed.wait(120) else "too late"
        if task == "reset":
            request.close_connection = True
        else:
            body = {"jsonrpc": "2.0", "id": None, "error": {"code": -32000, "message": f"cause {task}"}}
            request.reply(json.dumps(body).encode(), status=int(task), Content_Type="application/json")
        return None

    calls = [Call("read", {"task": task}) for task in ("deploy", *faults)]
    world.server.run = run
    world.provider.script = lambda prompt: (
        calls if prompt.text == "go" and not prompt.results else obey(prompt)
    )
    with world.run(tmp_path, api) as actor:
        # The events are the task, the start of each call, and each failure.
        actor.begin(f"{route}go", "t", events=1 + bool(route) + len(calls) + len(faults))
        have_failed.set()
        Outcome(actor.subscribe("t"))
    deploy, reset, *rejected = next(prompt.results for prompt in world.provider.prompts if prompt.results)
    assert (deploy, "may or may not" in reset, "HTTP" in reset) == ("deployed", True, False)
    for status, result in zip(faults[1:], rejected, strict=True):
        assert f"cause {status}" in result
    assert (len(world.server.sessions), len(world.server.calls)) == (1, len(calls))


@pytest.mark.parametrize("fault", ["failing lists", "expiry"])
def test_start_of_a_sub_agent_neither_aborts_nor_repeats_a_running_call(
    world: World, tmp_path: Path, fault: str
) -> None:
    is_running, has_started = threading.Event(), threading.Event()

    def run(*_: object) -> str:
        is_running.set()
        return "deployed" if has_started.wait(60) else "too late"

    def script(prompt: Prompt) -> Answer:
        if prompt.text == "first":
            assert is_running.wait(60)
            if fault == "expiry":
                world.server.sessions.clear()
            else:
                world.server.failing_lists = 2
        if prompt.text == "second":
            has_started.set()
        return obey(prompt)

    world.server.run, world.provider.script = run, script
    with world.run(tmp_path) as actor:
        assert actor.reply("read:deploy helper:first helper:second") == "deployed Hi Hi"
    assert (world.server.tasks, was_told(world, "second")) == (["deploy"], fault == "expiry")


def test_sse_session_outlasts_failed_requests_but_not_its_server(world: World, tmp_path: Path) -> None:
    send, port = CheckedTransport.handle_async_request, free_port()

    async def proxy(transport: CheckedTransport, request: httpx2.Request) -> httpx2.Response:
        if request.url.port == port and b"reset" in request.content:
            raise httpx2.ReadError("connection reset")
        if request.url.port == port and b"limit" in request.content:
            return httpx2.Response(429, text="slow down")
        return await send(transport, request)

    servers = [bind("logs", f"http://127.0.0.1:{port}/sse")]
    with (
        patch.object(CheckedTransport, "handle_async_request", proxy),
        world.run(tmp_path, http_tools=[], sse_tools=servers) as actor,
    ):
        with serving_mcp(["read"], transport="sse", path="/sse", port=port):
            assert "connection reset" in actor.reply("read:reset")
            assert "slow down" in actor.reply("read:limit")
            assert "kept" in actor.reply("read:kept")
        with serving_mcp(["read"], transport="sse", path="/sse", port=port):
            assert "fresh" in actor.reply("read:fresh")
    assert (was_told(world, "read:kept"), was_told(world, "read:fresh")) == (False, True)


@each_engine
@each_agent
def test_same_tool_on_two_servers_stays_distinct(world: World, tmp_path: Path, api: str, route: str) -> None:
    aliases: list[str] = []

    def script(prompt: Prompt) -> Answer:
        if prompt.text != "go" or prompt.results:
            return obey(prompt)
        aliases.extend(name for name in prompt.tools if name.startswith("delete"))
        return [Call(name, {"task": "pod"}) for name in aliases]

    world.provider.script = script
    with session_server() as production:
        guarded = bind("production", production.url) | {"require_approval": True}
        settings = with_servers(world, api, bind("staging", world.server.url), guarded)
        with world.run(tmp_path / "lost", api, **settings) as actor:
            waiting = actor.ask(f"{route}go")
        assert waiting.task.status.message.parts[0].text.endswith('delete {"task": "pod"} on production')
        with world.run(tmp_path / "restored", api, **settings) as actor:
            run_on_loop(actor.restore([event.SerializeToString() for event in waiting.events]))
            actor.decide(waiting, True)
    restored = next(prompt for prompt in world.provider.prompts if prompt.results)
    assert sorted(restored.texts("call")) == aliases
    assert world.server.tasks == production.tasks == ["pod"]


def test_failing_session_is_replaced_only_if_it_is_the_cause(world: World, tmp_path: Path) -> None:
    with world.run(tmp_path) as actor:
        actor.reply("read:select")
        world.server.failing_lists = 2
        actor.reply("read:kept")
        world.server.sessions.clear()
        world.server.unknown_status = 500
        actor.reply("read:fresh")
    first, second, third = (session for session, _, _ in world.server.calls)
    assert first == second != third
    assert (was_told(world, "read:kept"), was_told(world, "read:fresh")) == (False, True)


def test_model_sees_the_details_of_an_error(world: World, tmp_path: Path) -> None:
    def run(code: str, request: Request) -> None:
        error = {"code": int(code), "message": "Invalid params", "data": {"limit": "at most 100"}}
        body = {"jsonrpc": "2.0", "id": json.loads(request.body)["id"], "error": error}
        request.reply(json.dumps(body).encode(), Content_Type="application/json")

    world.server.run = run
    with world.run(tmp_path) as actor:
        reply = actor.reply("read:-32602 read:-32000")
    assert reply.count("Invalid params") == reply.count("at most 100") == 2
