"""Helpers that create instances and look for anything that checkpoints leave behind."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from kagent_apply import Client
from kagent_apply.errors import RequestError
from tests.apply.e2e.conftest import token
from tests.apply.revisions.harness import HARNESS, NAMESPACE

MEMBERS = 2
"""The example's coordinator has one Dedicated sub-agent."""


def connect(address: str, directory: Path, caller: int = 0) -> Client:
    """Connect as one of the callers in `tokens_file`."""
    path = directory / f"token-{caller}"
    path.write_text(token(caller))
    return Client(address, token_file=path)


def start(client: Client, *messages: str) -> str:
    """Create an instance of the coordinator, send it the messages and return its ID."""
    instance = client.create(NAMESPACE, harness=HARNESS, template="incident-coordinator")
    for message in messages:
        client.send(NAMESPACE, instance.id, message)
    return instance.id


def history(client: Client, instance: str) -> list[str]:
    """Return the messages of an instance's conversation, oldest first."""
    return [task.history[0].parts[0].text for task in reversed(client.list_tasks(NAMESPACE, instance).tasks)]


def delete_everything(client: Client) -> None:
    for instance in client.list_instances(NAMESPACE).agent_instances:
        client.delete(NAMESPACE, instance.id)
    for checkpoint in client.list_checkpoints(NAMESPACE).checkpoints:
        client.delete_checkpoint(NAMESPACE, checkpoint.id)


def no_retry(error: RequestError) -> None:
    """Raise the error. Pass this function as `on_retry` to see a temporary failure."""
    raise error


@contextmanager
def rejected(code: str, reason: str) -> Iterator[pytest.ExceptionInfo[RequestError]]:
    with pytest.raises(RequestError) as caught:
        yield caught
    assert (caught.value.code, caught.value.reason) == (code, reason), caught.value
