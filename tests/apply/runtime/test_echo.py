"""Test the echo agent over gRPC, both as a process and in-process."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import grpc
import pytest
from a2a.types import a2a_pb2, a2a_pb2_grpc

from kagent_apply.local.commands import parse_commands
from kagent_apply.local.driver import open_echo, open_processes
from kagent_apply.runtime.protocol import ACTOR_HEADER
from tests.apply.local.calls import IMAGE, TEAM, Client, template
from tests.support import REPOSITORY

_CARD = (
    '{"name":"agent","version":"v1","supportedInterfaces":'
    '[{"url":"http://127.0.0.1:80","protocolBinding":"GRPC","protocolVersion":"1.0"}],"newer":1}'
)
_VARIABLES = {
    "PORT": "80",
    "KAGENT_A2A_GRPC_ADDRESS": "[::]:80",
    "KAGENT_CONFIG_JSON": "{}",
    "KAGENT_AGENT_CARD_JSON": _CARD,
}


def _processes(directory: Path) -> Client:
    command = [sys.executable, "-m", "kagent_apply.runtime", "--engine", "echo"]
    entry = {"command": command, "env": {"PYTHONPATH": str(REPOSITORY)}}
    return Client(open_processes(directory, parse_commands({IMAGE: entry}), {"PATH": os.environ["PATH"]}))


@pytest.fixture(params=[pytest.param("process", marks=pytest.mark.process), "echo"])
def client(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Client]:
    opened = _processes(tmp_path) if request.param == "process" else Client(open_echo(tmp_path))
    opened.begin(template(**_VARIABLES))
    for name in ("a", "b"):
        opened.create(name)
        opened.resume(name)
    yield opened
    opened.control.close()


@contextlib.contextmanager
def _connect(target: str, actor: str) -> Iterator[Any]:
    with grpc.insecure_channel(target) as channel:
        methods = vars(a2a_pb2_grpc.A2AServiceStub(channel))  # type: ignore[no-untyped-call]
        yield SimpleNamespace(
            **{name: partial(method, metadata=[(ACTOR_HEADER, actor)]) for name, method in methods.items()}
        )


def _agent(client: Client, name: str) -> contextlib.AbstractContextManager[Any]:
    return _connect(client.control.endpoint(TEAM, name, 30).target, f"{TEAM}/{name}")


def _send(
    text: str, message_id: str = "m", task_id: str = "", context_id: str = ""
) -> a2a_pb2.SendMessageRequest:
    message = a2a_pb2.Message(
        message_id=message_id, parts=[a2a_pb2.Part(text=text)], task_id=task_id, context_id=context_id
    )
    return a2a_pb2.SendMessageRequest(message=message)


def _code(call: Any, request: Any) -> str:
    with pytest.raises(grpc.RpcError) as failed:
        call(request, timeout=10)
    return str(failed.value.code().name)


def test_tasks_survive_suspend_and_are_isolated_per_actor(client: Client) -> None:
    with _agent(client, "a") as agent:
        task = agent.SendMessage(_send("héllo"), timeout=10).task
        assert task.artifacts[0].parts[0].text == "héllo"
        streamed = list(agent.SendStreamingMessage(_send("again", task_id="t", context_id="c"), timeout=10))
        assert streamed[1].artifact_update.artifact.parts[0].text == "again"
        assert agent.SendMessage(_send("again", task_id="t"), timeout=10).task.context_id == "c"
    client.suspend("a")
    client.resume("a")
    with _agent(client, "a") as agent:
        assert agent.GetTask(a2a_pb2.GetTaskRequest(id=task.id), timeout=10) == task
        assert list(agent.SubscribeToTask(a2a_pb2.SubscribeToTaskRequest(id="t"))) == streamed
        card = agent.GetExtendedAgentCard(a2a_pb2.GetExtendedAgentCardRequest(), timeout=10)
        assert card.name == "agent"
        assert agent.CancelTask(a2a_pb2.CancelTaskRequest(id=task.id)) == task
        assert _code(agent.SendMessage, _send("x", "other", task_id="t")) == "FAILED_PRECONDITION"
        assert _code(agent.SendMessage, _send("x", "")) == "INVALID_ARGUMENT"
    with _agent(client, "b") as agent:
        assert _code(agent.GetTask, a2a_pb2.GetTaskRequest(id=task.id)) == "NOT_FOUND"


@pytest.mark.parametrize(
    ("header", "code"),
    [
        ("agent-team/gone", "NOT_FOUND"),
        ("other/a", "NOT_FOUND"),
        ("agent-team/b", "UNAVAILABLE"),
        ("", "INVALID_ARGUMENT"),
        ("a", "INVALID_ARGUMENT"),
        ("..", "INVALID_ARGUMENT"),
    ],
)
def test_rejects_header_without_running_actor(tmp_path: Path, header: str, code: str) -> None:
    client = Client(open_echo(tmp_path)).begin(template(**_VARIABLES))
    for name in ("a", "b"):
        client.create(name)
    client.resume("a")
    target = client.control.endpoint(TEAM, "a", 1).target
    with _connect(target, header) as agent:
        assert _code(agent.SendMessage, _send("x")) == code
    client.control.close()
    assert not Path(target.removeprefix("unix:")).exists()
