"""Measure how many calls one replica of kagent-apply serves, and how long the slowest of them take.

Each caller makes its next call as soon as the last one returns. The callers, the server, PostgreSQL and the
echo agents all share this machine, so the figures are a lower bound for a replica with its own processors.
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

from bench.measure import temporary_directory
from bench.repository import FIRST_AGENT
from bench.server import run_server
from bench.speed.reply import STREAMS, measure_busy_replica
from kagent_apply import Client
from tests import postgresql
from tests.apply.shipped import ShippedSettings

CALLS = 1000
"""The number of calls in each measurement, which leaves ten calls above the 99th percentile."""
_CALLER_COUNTS = (1, 16)
_TASKS = 4 * STREAMS

Call = Callable[[], object]


@dataclass(frozen=True, slots=True)
class Load:
    """The throughput of a measurement, and the latencies of its calls."""

    calls_per_second: float
    median_seconds: float
    p99_seconds: float


def print_load(calls: int) -> None:
    """Measure and print the creation of instances, and the cost of a task on a busy replica."""
    print(f"\n{'one replica with the shipped settings':40}{'calls/s':>10}{'median':>10}{'99th':>10}")
    for caller_count in _CALLER_COUNTS:
        with temporary_directory() as directory, postgresql.running(fsync=True) as database:
            shipped = ShippedSettings(directory)
            with (
                run_server(directory, shipped, database.fresh_database()) as server,
                shipped.client(server.address) as client,
            ):
                load = measure_load([_prepare_creation(client)] * caller_count, calls)
        label = f"  create an instance, {caller_count} at once"
        latencies = f"{load.median_seconds * 1000:7.0f} ms{load.p99_seconds * 1000:7.0f} ms"
        print(f"{label:40}{load.calls_per_second:10.0f}{latencies}", flush=True)

    # The agents and callers of a saturated replica would need more processors than the replica itself, so
    # its capacity is derived from its CPU time.
    with temporary_directory() as directory:
        cpu_seconds = measure_busy_replica(directory, min(calls, _TASKS))
    label = f"  wake, stream and pause, {STREAMS} at once"
    print(f"{label:40}{1 / cpu_seconds:10.0f}  for each core, at {cpu_seconds * 1000:.0f} ms of CPU time")


def measure_load(callers: Sequence[Call], calls: int) -> Load:
    """Share about `calls` calls among the callers, which run at once. A call that fails ends the run."""
    # The first call of each caller opens a connection or starts an agent, and is not counted.
    for call in callers:
        call()
    calls_each = max(calls // len(callers), 2)
    latencies: list[float] = []
    started = time.perf_counter()
    with ThreadPoolExecutor(len(callers)) as pool:
        for measured in pool.map(partial(_time_each_call, count=calls_each), callers):
            latencies.extend(measured)
    elapsed = time.perf_counter() - started
    percentiles = statistics.quantiles(latencies, n=100, method="inclusive")
    return Load(len(latencies) / elapsed, statistics.median(latencies), percentiles[98])


def _time_each_call(call: Call, count: int) -> list[float]:
    latencies = []
    for _ in range(count):
        started = time.perf_counter()
        call()
        latencies.append(time.perf_counter() - started)
    return latencies


def _prepare_creation(client: Client) -> Call:
    namespace, harness, template = FIRST_AGENT
    return partial(client.create, namespace, harness=harness, template=template)
