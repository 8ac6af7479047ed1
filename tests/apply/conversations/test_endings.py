"""Test when the server may say that an agent has stopped."""

from __future__ import annotations

from unittest.mock import AsyncMock, Mock

import grpc
import pytest
from a2a.types.a2a_pb2 import TASK_STATE_CANCELED, Task, TaskStatus
from google.protobuf.message import DecodeError

from kagent_apply.common.loop import run_on_loop
from kagent_apply.conversations.endings import stop_actor


def rpc_error(code: str) -> Exception:
    error: Exception = grpc.aio.AioRpcError(grpc.StatusCode[code], grpc.aio.Metadata(), grpc.aio.Metadata())
    return error


@pytest.mark.parametrize(
    ("permit", "count", "cancel", "is_certain"),
    [
        ("new", 1, Task(status=TaskStatus(state=TASK_STATE_CANCELED)), True),
        ("new", 0, rpc_error("NOT_FOUND"), True),
        ("", 0, rpc_error("NOT_FOUND"), False),
        ("old", rpc_error("UNAVAILABLE"), rpc_error("NOT_FOUND"), False),
        ("new", 1, rpc_error("UNAVAILABLE"), False),
        ("new", 1, DecodeError(), False),
        ("new", 1, Task(), False),
    ],
)
def test_actor_counts_as_stopped_only_with_evidence(
    permit: str, count: object, cancel: object, is_certain: bool
) -> None:
    client = Mock(
        permit=permit, count_events=AsyncMock(side_effect=[count]), cancel=AsyncMock(side_effect=[cancel])
    )
    assert run_on_loop(stop_actor(client, "task")) is is_certain
