"""Measure the gateway's CPU time and delay per streamed event, and its memory per open stream.

The source, the server under test and the client are separate processes. CPU time is counted while all streams
are open. The cost of starting and finishing a task is reported separately, without a budget.
"""

from __future__ import annotations

import asyncio
import os
import statistics
import subprocess
import tempfile
import time
import uuid
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import grpc
from a2a.types import a2a_pb2 as a2a
from a2a.types.a2a_pb2_grpc import A2AServiceStub

from bench.gateway_servers import NEXT_PHASE
from bench.instance_service import commit_example
from bench.measure import PYTHON, Result, Size, take_rounds
from kagent_apply import Client
from kagent_apply.loop import run_on_loop
from tests import postgresql

PROXY_BUDGET = 1 / 0.4
SDK_BUDGET = 0.11
STREAM_BYTES = 150_000
DELAY_SECONDS = 0.15
"""Covers the pause between writes, storing a batch, and waiting for a busy event loop."""

_NAMESPACE = "agent-team"
_SDK_EVENTS = 8
"""The SDK rewrites the whole task for each event, so short tasks are its best case."""


@dataclass(frozen=True, slots=True)
class _Process:
    address: str
    pid: int

    def cpu_seconds(self) -> float:
        return time.clock_gettime(~self.pid << 3 | 2)  # Linux's `clock_getcpuclockid(pid)`.

    def memory(self) -> int:
        return int(Path(f"/proc/{self.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")


@dataclass(frozen=True, slots=True)
class _Cost:
    event_seconds: float
    task_seconds: float
    memory: int
    delay_seconds: float
    """The 95th percentile of the time from the source to the client."""


def gateway(directory: Path, size: Size) -> Iterator[Result]:
    """Compare the gateway, with SQLite on disk, with a pass-through proxy and with a2a-sdk's own server."""
    few, many, seconds = max(1, size.templates // 5), 2 * size.templates, max(1, size.factor // 2)
    with (
        tempfile.TemporaryDirectory() as state,
        postgresql.running() as database,
        _start("source") as source,
        _start("proxy", source.address) as proxy,
        _start("sdk", source.address, database.fresh_database()) as sdk,
        _start("gateway", source.address, str(commit_example(directory / "repository")), state) as server,
    ):
        with Client(server.address) as client, ThreadPoolExecutor(16) as pool:
            create = partial(client.create, harness="python-runtime", template="incident-reviewer")
            tenants = [f"{_NAMESPACE}/{instance.id}" for instance in pool.map(create, [_NAMESPACE] * many)]

        def measure(process: _Process, streams: int, rate: int, events: int) -> _Cost:
            return run_on_loop(_measure(process, source, tenants[:streams], rate, events))

        for process in (server, proxy, sdk):
            measure(process, 1, 20, 2)
        idle, peak = server.memory(), 0
        for streams, rate in ((few, 20), (many, 2)):
            load, name = (streams, rate, rate * seconds), f"CPU per event, {streams:,} streams at {rate}/s"
            pairs, sdk_pairs = [], []
            for _ in take_rounds(size.rounds):
                ours = measure(server, *load)
                pairs.append((ours, measure(proxy, *load)))
                if streams == few:
                    sdk_pairs.append((ours, measure(sdk, streams, rate, _SDK_EVENTS)))
            yield _compare(name, pairs, PROXY_BUDGET, "a pass-through proxy")
            if sdk_pairs:
                yield _compare(name, sdk_pairs, SDK_BUDGET, "a2a-sdk's handler and store")
                yield _compare_delay(f"added delay of an event, {streams:,} streams, p95", pairs)
            peak = max(cost.memory for cost, _ in pairs)
        yield Result(f"memory per stream, {many:,} streams", (peak - idle) / many / STREAM_BYTES, 1, "150 KB")


def _compare(name: str, pairs: Sequence[tuple[_Cost, _Cost]], budget: float, baseline: str) -> Result:
    ratio = statistics.median(ours.event_seconds / other.event_seconds for ours, other in pairs)
    ours, other = pairs[-1]
    per_task = f"a task costs {ours.task_seconds * 1e3:.1f} ms against {other.task_seconds * 1e3:.1f} ms"
    return Result(name, ratio, budget, f"{baseline}, {other.event_seconds * 1e6:.0f} µs; {per_task}")


def _compare_delay(name: str, pairs: Sequence[tuple[_Cost, _Cost]]) -> Result:
    # The proxy's delay is mostly scheduling noise, so it is subtracted. A ratio to it would be noise too.
    added = statistics.median(ours.delay_seconds - proxy.delay_seconds for ours, proxy in pairs)
    direct = statistics.median(proxy.delay_seconds for _, proxy in pairs)
    baseline = f"{DELAY_SECONDS * 1e3:.0f} ms more than a pass-through proxy's {direct * 1e3:.0f} ms"
    return Result(name, added / DELAY_SECONDS, 1, baseline)


@contextmanager
def _start(*arguments: str) -> Iterator[_Process]:
    command = [PYTHON, "-m", "bench.gateway_servers", *arguments]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        yield _Process(process.stdout.readline().strip(), process.pid)


async def _measure(
    server: _Process, source: _Process, tenants: Sequence[str], rate: int, events: int
) -> _Cost:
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

    async with (
        grpc.aio.insecure_channel(server.address) as channel,
        grpc.aio.insecure_channel(source.address) as control,
    ):
        send = A2AServiceStub(channel).SendStreamingMessage  # type: ignore[no-untyped-call]
        started = server.cpu_seconds()
        calls = [send(request(tenant), timeout=600) for tenant in tenants]
        await asyncio.gather(*(read(call, 2, a2a.TASK_STATE_WORKING) for call in calls))
        opened = server.cpu_seconds()
        await control.unary_unary(NEXT_PHASE)(b"")
        await asyncio.gather(*map(read_text, calls))
        streaming, memory = server.cpu_seconds() - opened, server.memory()
        await control.unary_unary(NEXT_PHASE)(b"")
        await asyncio.gather(*(read(call, 1, a2a.TASK_STATE_COMPLETED) for call in calls))
        await asyncio.gather(*(call.read() for call in calls))
        rest = server.cpu_seconds() - started - streaming
    return _Cost(
        streaming / len(calls) / events, rest / len(calls), memory, statistics.quantiles(delays, n=20)[-1]
    )
