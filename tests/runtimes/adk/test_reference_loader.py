"""Tests that run the python adapter's output on google-adk."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from typing import Any

import pytest

from tests.runtimes.adk.chat_model import Call, ChatModel, serving_chat_model
from tests.runtimes.adk.environment import run_script
from tests.runtimes.adk.repository import OPTIONS, SECRETS, agent, mcp, model, render, server, template
from tests.runtimes.environments import actor_environments
from tests.runtimes.loopback import lock_port
from tests.runtimes.mcp_server import McpServer, ToolCall, serving_mcp

pytestmark = pytest.mark.server

SCRIPT: dict[str, list[Call]] = {
    "I am lead": [
        ("find", {"task": "outage"}),
        ("watch", {"task": "metrics"}),
        ("one", {"request": "first part"}),
        ("two_part", {"request": "second part"}),
        ("far_invoke", {"task": "doubt it"}),
        ("off_site_invoke", {"task": "doubt that"}),
    ],
    "I am helper": [("fetch", {"task": "page"})],
    "I am reaching": [("drop", {"task": "everything"})],
    "I am doubling": [("find", {"task": "which"})],
}


@dataclass(frozen=True)
class Scenario:
    """The test servers and the result of each root agent's turn."""

    model: ChatModel
    search: McpServer
    events: McpServer
    archive: McpServer
    critic: McpServer
    results: dict[str, dict[str, Any]]


@pytest.fixture(scope="module")
def scenario(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scenario]:
    """Run all turns in one process, because the loader takes ten seconds to start."""
    root = tmp_path_factory.mktemp("root")
    with ExitStack() as stack:
        model_server = stack.enter_context(serving_chat_model(SCRIPT))
        search = stack.enter_context(serving_mcp(["find", "fetch", "drop"]))
        events = stack.enter_context(serving_mcp(["watch", "erase"], transport="sse"))
        archive = stack.enter_context(serving_mcp(["find"]))
        port = stack.enter_context(lock_port(8082))
        critic = stack.enter_context(serving_mcp(["invoke", "other"], path="/mcp/{binding}", port=port))
        render(
            root,
            *(model(name, model_server.url) for name in ("gpt-lead", "gpt-helper")),
            server("search", search.url),
            server("events", events.url, "SSE"),
            template(
                "lead",
                mcp("search", "find"),
                mcp("events", "watch"),
                agent("one", "helper"),
                agent("two-part", "helper"),
                agent("far", "critic", "Dedicated"),
                agent("off-site", "critic", "Dedicated"),
            ),
            template("helper", mcp("search", "fetch"), model="gpt-helper"),
            template("critic"),
            template("reaching", mcp("search", "find")),
            server("archive", archive.url),
            template("archivist", mcp("archive", "find")),
            template("doubling", mcp("search", "find")),
        )
        actors = actor_environments(root, SECRETS)
        actors["doubling-runtime"] = with_tools_of(actors["doubling-runtime"], actors["archivist-runtime"])
        roots = ["lead", "reaching", "doubling"]
        turns = [{"env": actors[f"{name}-runtime"], "task": "Help."} for name in roots]
        results = run_script("loader.py", turns, tmp_path_factory.mktemp("home"))
        yield Scenario(model_server, search, events, archive, critic, dict(zip(roots, results, strict=True)))


def with_tools_of(actor: dict[str, str], other: dict[str, str]) -> dict[str, str]:
    """Add another actor's tools, to create a name collision that the renderer would reject."""
    configs = [json.loads(env["KAGENT_CONFIG_JSON"]) for env in (actor, other)]
    tools = [tool for config in configs for tool in config["http_tools"]]
    return {**other, **actor, "KAGENT_CONFIG_JSON": json.dumps({**configs[0], "http_tools": tools})}


def test_root_has_its_instruction_model_and_tools(scenario: Scenario) -> None:
    first = scenario.model.of("I am lead")[0]
    assert sorted(first.tools) == ["far_invoke", "find", "off_site_invoke", "one", "two_part", "watch"]
    assert first.body["model"] == "gpt-lead"


def test_every_request_to_a_model_has_its_options_its_headers_and_its_key(scenario: Scenario) -> None:
    for model_request in scenario.model.requests:
        assert {name: model_request.body.get(name) for name in OPTIONS} == OPTIONS
        assert model_request.headers["x-model"] == model_request.body["model"]
        assert model_request.headers["authorization"] == "Bearer key-of-the-model"


def test_a_shared_child_runs_for_each_binding_with_its_own_instruction_model_and_tools(
    scenario: Scenario,
) -> None:
    model_request = scenario.model.of("I am helper")
    assert [one.user for one in model_request if not one.tool_results] == ["first part", "second part"]
    assert {one.tools for one in model_request} == {("fetch",)}
    assert {one.body["model"] for one in model_request} == {"gpt-helper"}


def test_the_answer_of_each_child_reaches_the_root(scenario: Scenario) -> None:
    tool_results = scenario.model.of("I am lead")[-1].tool_results
    for text, part in zip(tool_results[2:4], ("first part", "second part"), strict=True):
        assert text.startswith(f"I am helper <{part}> heard: ")
        assert '"tool": "fetch"' in text.replace('\\"', '"')
    assert scenario.results["lead"]["error"] is None
    assert scenario.results["lead"]["texts"][-1].startswith("I am lead <Help.> heard: ")


def test_child_uses_binding_description(scenario: Scenario) -> None:
    tools = scenario.model.of("I am lead")[0].body["tools"]
    described = {tool["function"]["name"]: tool["function"]["description"] for tool in tools}
    assert (described["one"], described["two_part"]) == ("helper as one", "helper as two-part")


def test_each_selected_tool_is_called_over_its_transport(scenario: Scenario) -> None:
    assert scenario.search.calls == [
        ToolCall("find", {"task": "outage"}),
        ToolCall("fetch", {"task": "page"}),
        ToolCall("fetch", {"task": "page"}),
    ]
    assert scenario.events.calls == [ToolCall("watch", {"task": "metrics"})]


def test_calls_dedicated_agents_through_invoke(scenario: Scenario) -> None:
    assert scenario.critic.calls == [
        ToolCall("invoke", {"task": "doubt it"}),
        ToolCall("invoke", {"task": "doubt that"}),
    ]


def test_duplicate_tool_name_calls_last_tool(scenario: Scenario) -> None:
    (model_request, *_) = scenario.model.of("I am doubling")
    assert model_request.tools == ("find", "find")
    assert scenario.results["doubling"]["error"] is None
    assert scenario.archive.calls == [ToolCall("find", {"task": "which"})]


def test_a_tool_that_is_not_selected_is_neither_offered_nor_called(scenario: Scenario) -> None:
    (model_request, *_) = scenario.model.of("I am reaching")
    assert model_request.tools == ("find",)
    assert "drop" not in scenario.search.called
    assert "Tool 'drop' not found" in scenario.results["reaching"]["error"]


@pytest.mark.parametrize("name", ["search", "events"])
def test_every_request_to_a_server_has_its_headers_with_the_secret_expanded(
    scenario: Scenario, name: str
) -> None:
    requests = {"search": scenario.search, "events": scenario.events}[name].headers
    assert requests
    for headers in requests:
        assert headers["x-plain"] == f"plain-{name}"
        assert headers["authorization"] == "Bearer key-of-the-server"
