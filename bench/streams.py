"""Stream events through a gateway. The source, the gateway and the client are separate processes."""

from __future__ import annotations

import asyncio
import json
import statistics
import time
import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc
from a2a.types import a2a_pb2 as a2a
from a2a.types.a2a_pb2_grpc import A2AServiceStub

from bench.gateway_servers import NEXT_PHASE
from bench.installation import CURRENT, Installation
from bench.measure import Cost, read_cpu_seconds, read_memory
from bench.repository import FIRST_AGENT, Repository, commit_agents
from bench.server import Server, run_module
from kagent_apply import Client
from tests import postgresql
from tests.apply.shipped import ShippedSettings

SERVERS = "bench.gateway_servers"


@dataclass(frozen=True, slots=True)
class Streamed:
    """What a gateway used while all streams were open."""

    event: Cost
    """The 95th percentile of the time from the source to the client, and the CPU time per event."""
    memory: int
    """Resident memory in bytes."""


@contextmanager
def run_gateway(
    directory: Path,
    source: Server,
    instances: int,
    shipped: ShippedSettings,
    installation: Installation = CURRENT,
) -> Iterator[tuple[Server, dict[str, str]]]:
    """Run kagent-apply, and yield it with the A2A tenants of new instances, each with its owner's token."""
    repository = Repository(directory, installation)
    commit_agents(repository, 1)
    namespace, harness, template = FIRST_AGENT
    with postgresql.running() as database:
        settings = json.dumps(
            installation.select_known(shipped.values) | {"store": database.fresh_database()}
        )
        arguments = source.address, str(repository.root), str(directory / "state"), settings
        with run_module(SERVERS, "gateway", *arguments, installation=installation) as gateway:
            tokens: dict[str, str] = {}
            while len(tokens) < instances:
                token = shipped.sign_token(f"caller-{len(tokens)}")
                with Client(gateway.address, tls_ca=shipped.ca_file, token=token) as client:
                    for _ in range(min(shipped.values["max_rpcs_per_caller"], instances - len(tokens))):
                        instance = client.create(namespace, harness=harness, template=template)
                        tokens[f"{namespace}/{instance.id}"] = token
            yield gateway, tokens


async def stream(
    gateway: Server,
    source: Server,
    shipped: ShippedSettings,
    tenants: Mapping[str, str],
    rate: int,
    events: int,
) -> Streamed:
    """Open one stream for each tenant, and read `events` events from each, at `rate` per second."""
    delays: list[float] = []

    async def read_text(call: Any) -> None:
        for _ in range(events):
            event = await call.read()
            delays.append(time.monotonic() - float(event.artifact_update.artifact.parts[0].text))

    async def read(call: Any, count: int, state: int) -> None:
        for _ in range(count):
            event = await call.read()
        if event.artifact_update.last_chunk:  # The whole reply precedes the final status.
            event = await call.read()
        if event.status_update.status.state != state:
            raise RuntimeError(f"unexpected event: {event}")

    def request(tenant: str) -> a2a.SendMessageRequest:
        parts = [a2a.Part(text=f"{rate} {events}")]
        message = a2a.Message(message_id=str(uuid.uuid4()), role=a2a.ROLE_USER, parts=parts)
        return a2a.SendMessageRequest(tenant=tenant, message=message)

    credentials = grpc.ssl_channel_credentials(shipped.ca_file.read_bytes())
    async with (
        grpc.aio.secure_channel(gateway.address, credentials) as channel,
        grpc.aio.insecure_channel(source.address) as control,
    ):
        send = A2AServiceStub(channel).SendStreamingMessage  # type: ignore[no-untyped-call]
        calls = []
        for tenant, token in tenants.items():
            headers = [("authorization", f"Bearer {token}")]
            calls.append(send(request(tenant), timeout=600, metadata=headers))
        await asyncio.gather(*(read(call, 2, a2a.TASK_STATE_WORKING) for call in calls))
        opened = read_cpu_seconds(gateway.pid)
        await control.unary_unary(NEXT_PHASE)(b"")
        await asyncio.gather(*map(read_text, calls))
        cpu_seconds, memory = read_cpu_seconds(gateway.pid) - opened, read_memory(gateway.pid)
        await control.unary_unary(NEXT_PHASE)(b"")
        await asyncio.gather(*(read(call, 1, a2a.TASK_STATE_COMPLETED) for call in calls))
        await asyncio.gather(*(call.read() for call in calls))
    return Streamed(Cost(statistics.quantiles(delays, n=20)[-1], cpu_seconds / len(delays)), memory)
