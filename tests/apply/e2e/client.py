"""A test client that reconnects quickly after server restarts."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import grpc

from kagent_apply.api.v1alpha1 import agent_instances_pb2 as api
from tests.apply.e2e.actors import ActorStatus
from tests.apply.e2e.agents import agent
from tests.apply.revisions.harness import NAMESPACE
from tests.apply.server.serving import Client as Calls
from tests.apply.server.serving import Reply
from tests.polling import wait_until

TIMEOUT = 60.0
"""A timeout in seconds that is generous enough for a busy machine."""

RETRYABLE = {"UNAVAILABLE", "DEADLINE_EXCEEDED", "INTERNAL", "CANCELLED"}
"""Statuses worth retrying. INTERNAL occurs in store outages, and CANCELLED during shutdown."""

_OPTIONS = [
    ("grpc.initial_reconnect_backoff_ms", 20),
    ("grpc.min_reconnect_backoff_ms", 20_000),  # Despite its name, this is the timeout for connecting.
    ("grpc.max_reconnect_backoff_ms", 100),
    ("grpc.use_local_subchannel_pool", 1),
]


@dataclass
class Client:
    """A client with an optional bearer token. It uses TLS if it has a `ca_file`."""

    address: str
    token: str | None = None
    ca_file: Path | None = None
    _calls: Calls = field(init=False)

    def __post_init__(self) -> None:
        self.move(self.address)

    def move(self, address: str) -> None:
        """Connect to another server."""
        self.address = address
        if self.ca_file:
            credentials = grpc.ssl_channel_credentials(self.ca_file.read_bytes())
            self._channel = grpc.secure_channel(address, credentials, _OPTIONS)
        else:
            self._channel = grpc.insecure_channel(address, _OPTIONS)
        self._calls = Calls(self._channel)

    def close(self) -> None:
        """Close the connection."""
        self._channel.close()

    def call(self, name: str, timeout: float = TIMEOUT, **fields: Any) -> Reply:
        """Call a method by name."""
        return self._calls.call(name, token=self.token, timeout=timeout, **fields)

    def create(self, name: str, request_id: str, timeout: float = TIMEOUT) -> Reply:
        """Create an instance of an agent of the example."""
        return self.call("CreateAgentInstance", timeout, request_id=request_id, **agent(name))

    def act(self, verb: str, instance_id: str, timeout: float = TIMEOUT) -> Reply:
        """Get, Suspend, Resume or Delete an instance."""
        return self.call(f"{verb}AgentInstance", timeout, **instance_fields(instance_id))

    def create_ok(self, name: str, request_id: str) -> api.AgentInstance:
        """Create an instance, asserting success."""
        return instance_of(self.create(name, request_id))

    def act_ok(self, verb: str, instance_id: str) -> api.AgentInstance:
        """Apply a verb to an instance, asserting success."""
        return instance_of(self.act(verb, instance_id))

    def listed(self, limit: int = 100, **fields: Any) -> list[api.AgentInstance]:
        """Return all the caller's instances, using pages of `limit` items."""
        return list(self._pages(limit, fields))

    def settled(self) -> Mapping[str, api.AgentInstance]:
        """Wait until no operation is in progress, and return the caller's instances by ID."""
        wait_until(lambda: not any(found.operation for found in self._list_with_retry()))
        return {found.id: found for found in self.listed()}

    def _list_with_retry(self) -> list[api.AgentInstance]:
        for reply in retrying(lambda: self.call("ListAgentInstances", namespace=NAMESPACE)):
            assert reply.code == "OK", reply
        return self.listed()

    def _pages(self, limit: int, fields: Mapping[str, Any]) -> Iterator[api.AgentInstance]:
        token = ""
        while True:
            page = {"limit": limit, "page_token": token}
            reply = self.call("ListAgentInstances", namespace=NAMESPACE, page=page, **fields)
            assert reply.code == "OK", reply
            yield from reply.message.agent_instances
            token = reply.message.page.next_page_token
            if not token:
                return


def instance_fields(instance_id: str) -> dict[str, Any]:
    """Return the request fields that identify an instance."""
    return {"namespace": NAMESPACE, "agent_instance_id": instance_id}


def instance_of(reply: Reply) -> api.AgentInstance:
    """Assert that an RPC succeeded and return its instance."""
    assert reply.code == "OK", reply
    found: api.AgentInstance = reply.message.agent_instance
    return found


def retrying(send: Callable[[], Reply]) -> Iterator[Reply]:
    """Retry a call while its error is transient, and yield the final reply."""
    end = time.monotonic() + TIMEOUT
    while (reply := send()).code in RETRYABLE:
        assert time.monotonic() < end, reply
        time.sleep(0.02)
    yield reply


def state(found: api.AgentInstance) -> str:
    """Return an instance's state, followed by its current operation if it has one."""
    named = api.AgentInstanceState.Name(found.state).removeprefix("AGENT_INSTANCE_STATE_")
    if not found.operation:
        return named
    return f"{named} {api.AgentInstanceOperation.Name(found.operation).rpartition('_')[2]}"


ACTOR_STATES = {"READY": "RUNNING", "SUSPENDED": "SUSPENDED"}
"""The expected actor state for each state of an instance whose actors were started."""


def actor_names(instance_id: str, members: int) -> list[str]:
    """Return the expected names of an instance's actors."""
    return [f"ai-{instance_id}" + (f"-{place}" if place else "") for place in range(members)]


def actors_of(instance_id: str, seen: Mapping[str, ActorStatus]) -> list[ActorStatus]:
    """Return an instance's existing actors, root first."""
    return [seen[name] for name in sorted(seen) if name.startswith(f"ai-{instance_id}")]
