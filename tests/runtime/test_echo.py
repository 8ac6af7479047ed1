"""Test the echo agent over gRPC, as a process of the local backend."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import grpc
import pytest
from a2a.types import a2a_pb2, a2a_pb2_grpc

from kagent_local.backend.driver import LocalDriver
from tests.local.backend.processes import TIMEOUT, create, member, open_driver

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


pytestmark = pytest.mark.process


@pytest.fixture
def driver(tmp_path: Path) -> Iterator[LocalDriver]:
    command = [sys.executable, "-m", "kagent_runtime", "--engine", "echo"]
    with contextlib.closing(open_driver(tmp_path, command)) as opened:
        yield opened


@contextlib.contextmanager
def _agent(driver: LocalDriver, name: str) -> Iterator[Any]:
    route, _ = driver.wake(create(driver, name), member(**_VARIABLES), TIMEOUT)
    with grpc.insecure_channel(route.target) as channel:
        yield a2a_pb2_grpc.A2AServiceStub(channel)  # type: ignore[no-untyped-call]


def _send(
    text: str, message_id: str = "m", task_id: str = "", context_id: str = ""
) -> a2a_pb2.SendMessageRequest:
    message = a2a_pb2.Message(
        message_id=message_id, parts=[a2a_pb2.Part(text=text)], task_id=task_id, context_id=context_id
    )
    return a2a_pb2.SendMessageRequest(message=message)


def _code(call: Any, request: Any) -> str:
    with pytest.raises(grpc.RpcError) as failed:
        call(request, timeout=TIMEOUT)
    return str(failed.value.code().name)


def test_tasks_survive_suspend_and_are_isolated_per_actor(driver: LocalDriver) -> None:
    with _agent(driver, "a") as agent:
        task = agent.SendMessage(_send("héllo"), timeout=TIMEOUT).task
        assert task.artifacts[0].parts[0].text == "héllo"
        streamed = list(
            agent.SendStreamingMessage(_send("again", task_id="t", context_id="c"), timeout=TIMEOUT)
        )
        assert streamed[1].artifact_update.artifact.parts[0].text == "again"
        assert agent.SendMessage(_send("again", task_id="t"), timeout=TIMEOUT).task.context_id == "c"
    driver.suspend(create(driver, "a"), TIMEOUT)
    with _agent(driver, "a") as agent:
        assert agent.GetTask(a2a_pb2.GetTaskRequest(id=task.id), timeout=TIMEOUT) == task
        assert list(agent.SubscribeToTask(a2a_pb2.SubscribeToTaskRequest(id="t"))) == streamed
        card = agent.GetExtendedAgentCard(a2a_pb2.GetExtendedAgentCardRequest(), timeout=TIMEOUT)
        assert card.name == "agent"
        assert agent.CancelTask(a2a_pb2.CancelTaskRequest(id=task.id)) == task
        assert _code(agent.SendMessage, _send("x", "other", task_id="t")) == "FAILED_PRECONDITION"
        assert _code(agent.SendMessage, _send("x", "")) == "INVALID_ARGUMENT"
    with _agent(driver, "b") as agent:
        assert _code(agent.GetTask, a2a_pb2.GetTaskRequest(id=task.id)) == "NOT_FOUND"
