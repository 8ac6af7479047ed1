"""Tests for Shared agents in Codex."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from tests.runtimes.codex.actor import model, render_actor
from tests.runtimes.codex.dialogues import RESOURCE_READERS, TASK, delegation, is_shared
from tests.runtimes.codex.model_server import Call, ModelServer, Step, Text, serving_model
from tests.runtimes.mcp_server import serving_mcp
from tests.runtimes.repository import agent_binding, mcp_binding, mcp_server, template

pytestmark = pytest.mark.server


def team(model_server: ModelServer, *more: str, tools: str = "") -> list[str]:
    bound = ", ".join(filter(None, (tools, agent_binding("near-by", "aide", "Finds out."))))
    return [
        model(model_server.url, block="reasoningEffort: low"),
        model(model_server.url, "small", block="reasoningEffort: high", llm="llm-2"),
        template("lead", "You lead.", bound),
        template("aide", "You help.", tools, "small"),
        *more,
    ]


def test_parent_spawns_shared_agent_and_receives_reply(tmp_path: Path) -> None:
    with serving_model(delegation("near-by", [Text("Found it.")])) as model_server:
        turn = render_actor(tmp_path, *team(model_server)).start(tmp_path)
    assert (turn.status, turn.errors) == (0, [])
    (answer,) = json.loads(turn.text)["status"].values()
    assert answer == {"completed": "Found it."}


def test_shared_agent_has_its_own_model_effort_and_prompt(tmp_path: Path) -> None:
    with serving_model(delegation("near-by", [Text("Found it.")])) as model_server:
        actor = render_actor(tmp_path, *team(model_server))
        actor.start(tmp_path)
    root = model_server.requests[0]
    (shared,) = filter(is_shared, model_server.requests)
    assert (root.model, root.body["reasoning"]) == ("llm-1", {"effort": "low"})
    assert (shared.model, shared.body["reasoning"]) == ("llm-2", {"effort": "high"})
    assert (root.conversation("developer"), shared.conversation("developer")) == ("You lead.", "You help.")
    assert actor.files["AGENTS.md"].strip() in root.conversation("user")
    assert shared.messages[-1] == ("user", TASK)
    assert len(shared.messages) == 3


def test_shared_agent_cannot_spawn_agents(tmp_path: Path) -> None:
    steps: list[Step] = [
        Call("spawn_agent", {"agent_type": "near-by", "message": "m"}, "multi_agent_v1"),
        Text("No."),
    ]
    with serving_model(delegation("near-by", steps)) as model_server:
        render_actor(tmp_path, *team(model_server)).start(tmp_path)
    first, second = filter(is_shared, model_server.requests)
    assert first.tools == []
    assert second.outputs[0].startswith("unsupported call")


def test_offers_bound_agents_and_marks_built_in_ones_unavailable(
    tmp_path: Path,
) -> None:
    with serving_model(delegation("near-by", [Text("Found it.")])) as model_server:
        render_actor(tmp_path, *team(model_server)).start(tmp_path)
    offered = model_server.requests[0].offered("spawn_agent")
    text = offered["parameters"]["properties"]["agent_type"]["description"]
    agents = dict(re.findall(r"^([\w-]+): \{\n(.*)$", text, re.MULTILINE))
    unavailable = dict.fromkeys(("default", "explorer", "worker"), "Not available: spawning it fails.")
    assert agents == {"near-by": "Finds out.", **unavailable}
    assert "`llm-2`" in text


@pytest.mark.parametrize("name", [None, "default", "explorer", "worker", "awaiter"])
def test_cannot_spawn_unbound_agent(tmp_path: Path, name: str | None) -> None:
    with serving_model(delegation(name, [Text("Found it.")])) as model_server:
        turn = render_actor(tmp_path, *team(model_server)).start(tmp_path)
    assert "is not supported for model" in turn.text or "unknown agent_type" in turn.text
    assert not [request for request in model_server.requests if is_shared(request)]


@pytest.mark.parametrize("name", ["default", "worker", "max_depth", "enabled", "user1", "A-b_C"])
def test_accepts_any_valid_binding_name(tmp_path: Path, name: str) -> None:
    with serving_model(delegation(name, [Text("Found it.")])) as model_server:
        manifests = [text.replace("near-by", name) for text in team(model_server)]
        turn = render_actor(tmp_path, *manifests).start(tmp_path)
    assert turn.errors == []
    assert [request.conversation("developer") for request in model_server.requests if is_shared(request)] == [
        "You help."
    ]


def test_tool_call_metadata_identifies_shared_agent(tmp_path: Path) -> None:
    steps: list[Step] = [Call("search", {}, "mcp__server"), Text("Found it.")]
    with serving_mcp(["search"]) as server, serving_model(delegation("near-by", steps)) as model_server:
        manifests = team(
            model_server, mcp_server(server.url, "server"), tools=mcp_binding("server", "search")
        )
        render_actor(tmp_path, *manifests).start(tmp_path)
    (call,) = server.calls
    assert call.meta["threadId"] != call.meta["sessionId"]
    assert call.meta["x-codex-turn-metadata"]["subagent_kind"] == "thread_spawn"


def test_shared_agent_can_call_only_selected_tools(tmp_path: Path) -> None:
    steps: list[Step] = [
        Call("search", {"task": "t"}, "mcp__server"),
        Call("fetch", {}, "mcp__server"),
        Text("Found it."),
    ]
    with (
        serving_mcp(["search", "fetch"]) as server,
        serving_model(delegation("near-by", steps)) as model_server,
    ):
        manifests = team(
            model_server, mcp_server(server.url, "server"), tools=mcp_binding("server", "search")
        )
        render_actor(tmp_path, *manifests).start(tmp_path)
    shared = list(filter(is_shared, model_server.requests))
    assert set(shared[0].tools) == {"mcp__server.search"} | RESOURCE_READERS
    assert server.called == ["search"]
    assert shared[-1].outputs[1].startswith("unsupported call")
