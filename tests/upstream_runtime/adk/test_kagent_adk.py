"""Tests that call kagent-adk 0.10.4 over A2A with a rendered configuration."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from kagent_local.conformance.mcp_server import ReceivedCall, RecordingServer, serving_mcp
from tests.upstream_runtime.adk.chat_model import ChatModel, serving_chat_model
from tests.upstream_runtime.adk.serving import send_message, serving_kagent_adk, stream_message
from tests.upstream_runtime.environments import actor_environments
from tests.upstream_runtime.python_manifests import (
    OPTIONS,
    SECRETS,
    agent,
    mcp,
    model,
    render,
    server,
    template,
)

pytestmark = pytest.mark.server

SCRIPT = {"I am lead": [("find", {"task": "outage"}), ("watch", {"task": "metrics"})]}


@dataclass(frozen=True)
class Turn:
    model: ChatModel
    search: RecordingServer
    events: RecordingServer
    task: dict[str, Any]
    streamed: list[dict[str, Any]]
    directory: Path


@pytest.fixture(scope="module")
def turn(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Turn]:
    """Send one regular and one streaming message to an agent with two MCP servers and a Shared agent."""
    root, directory = tmp_path_factory.mktemp("root"), tmp_path_factory.mktemp("adk")
    with ExitStack() as stack:
        model_server = stack.enter_context(serving_chat_model(SCRIPT))
        search = stack.enter_context(serving_mcp(["find", "drop"]))
        events = stack.enter_context(serving_mcp(["watch", "erase"], transport="sse"))
        render(
            root,
            model("gpt-lead", model_server.url),
            server("search", search.url),
            server("events", events.url, "SSE"),
            template("lead", mcp("search", "find"), mcp("events", "watch"), agent("one", "helper")),
            template("helper"),
        )
        actor = actor_environments(root, SECRETS)["lead-runtime"]
        url = stack.enter_context(serving_kagent_adk(directory, actor))
        task, streamed = send_message(url, "Help."), stream_message(url, "Again.")
        yield Turn(model_server, search, events, task, streamed, directory)


def test_calls_selected_tools_and_replies(turn: Turn) -> None:
    assert turn.search.calls == [ReceivedCall("find", {"task": "outage"})] * 2
    assert turn.events.calls == [ReceivedCall("watch", {"task": "metrics"})] * 2
    assert turn.task["status"]["state"] == "completed"
    assert "I am lead <Help.> heard: " in str(turn.task["artifacts"])


def test_streams_reply(turn: Turn) -> None:
    updates = [event["status"] for event in turn.streamed if event["kind"] == "status-update"]
    texts = [
        [part.get("text") for part in (update.get("message") or {}).get("parts", ())] for update in updates
    ]
    assert ["I am lead <Again.> heard:"] in texts
    assert updates[-1]["state"] == "completed"


def test_offers_selected_tools_and_one_built_in_tool(turn: Turn) -> None:
    assert {model_request.tools for model_request in turn.model.requests} == {("find", "watch", "ask_user")}


def test_silently_ignores_shared_agent(turn: Turn) -> None:
    assert turn.model.of("I am helper") == []
    log = (turn.directory / "log").read_text()
    assert "sub_agents" not in log


def test_model_receives_options(turn: Turn) -> None:
    for model_request in turn.model.requests:
        assert {name: model_request.body.get(name) for name in OPTIONS} == OPTIONS
        assert (model_request.body["model"], model_request.body["stream"]) == ("gpt-lead", True)
        assert model_request.headers["x-model"] == "gpt-lead"
        assert model_request.headers["authorization"] == "Bearer key-of-the-model"


@pytest.mark.parametrize("name", ["search", "events"])
def test_does_not_expand_secret_header(turn: Turn, name: str) -> None:
    requests = {"search": turn.search, "events": turn.events}[name].headers
    assert requests
    for headers in requests:
        assert headers["x-plain"] == f"plain-{name}"
        assert headers["authorization"].startswith("__KAGENT_ENV[KAGENT_CREDENTIAL_")


def test_uses_configured_session_database(turn: Turn) -> None:
    assert (turn.directory / "sessions.db").stat().st_size
