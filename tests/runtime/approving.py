"""A runtime with a tool that needs approval."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest

from kagent_local.conformance.mcp_server import RecordingServer, serving_mcp
from kagent_local.conformance.model import Call, ModelRequest, Reply, ScriptedModel, scripted_model
from kagent_runtime.protocol.approvals import Decision, answer_message, pending_calls
from tests.runtime.actors import Caller, Outcome


def obey(request: ModelRequest) -> Reply:
    """Call the tools that a message lists as `NAME:TASK`, then repeat their results."""
    if request.results or ":" not in request.prompt:
        return " ".join(request.results) or "Nothing to do."
    calls = (word.partition(":") for word in request.prompt.split())
    return [Call(name, {"task": task}) for name, _, task in calls]


@pytest.fixture
def model() -> Iterator[ScriptedModel]:
    with scripted_model(obey) as served:
        yield served


@pytest.fixture
def server() -> Iterator[RecordingServer]:
    with serving_mcp(["read", "delete"]) as served:
        yield served


def environment(model: ScriptedModel, server: RecordingServer, /, **changes: Any) -> dict[str, str]:
    everything = {"params": {"url": server.url}}
    agent = {
        "model": {"type": "openai", "model": "test", "base_url": model.url},
        "http_tools": [everything, {**everything, "tools": ["delete"], "require_approval": True}, everything],
    }
    config = {**agent, "name": "main", "sub_agents": [{**agent, "name": "helper"}], **changes}
    return {"KAGENT_CONFIG_JSON": json.dumps(config)}


def answer(caller: Caller, waiting: Outcome, *approved: str) -> Outcome:
    """Approve the calls whose `task` argument is in `approved`, and deny the others."""
    calls = pending_calls(waiting.task.status)
    message = answer_message(
        [Decision(call, call.arguments["task"] in approved, "Too risky.") for call in calls]
    )
    message.task_id = waiting.task.id
    return Outcome(caller.send(message, after=len(waiting.events)))


def tasks_run(server: RecordingServer) -> list[str]:
    return sorted(call.arguments["task"] for call in server.calls)
