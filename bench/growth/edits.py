"""Compare the server's CPU time for an edit, and for an idle second, in a large cluster and a small one.

Each cluster has its own API server, PostgreSQL and replica, as in `fleet.py`. A template boots at once.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from bench.growth.fleet import (
    Replica,
    open_cluster,
    render_fleet,
    start_replicas,
    time_until,
    wait_until_ready,
)
from bench.growth.results import Ratio, Result, Size
from bench.measure import read_cpu_seconds
from tests.apply.controller.cluster import Cluster, Object

_EDITS = 20
"""Enough to last over a minute, so that the edits pay for a full pass too."""
_SETTLE_SECONDS = 1.0
"""How long the work that follows an edit's status still counts."""
_IDLE_SECONDS = 120
"""Two of the server's full passes."""


@dataclass(frozen=True, slots=True)
class _Installation:
    cluster: Cluster
    replica: Replica
    edited: list[list[Object]]
    """The objects of another revision of each agent, with its lock last."""


def edits(directory: Path, size: Size) -> Iterator[Result]:
    """Edit one agent after another in both clusters alternately, and then leave both idle."""
    few = size.templates // size.factor
    with ExitStack() as stack:
        small = _install(directory / "small", few, stack)
        large = _install(directory / "large", size.templates, stack)
        sizes = f"{len(large.edited)} agents / {len(small.edited)}"

        small_seconds, large_seconds = 0.0, 0.0
        for number in range(_EDITS):
            small_seconds += _measure_edit(small, number)
            large_seconds += _measure_edit(large, number)
        ratio = Ratio(large_seconds / small_seconds, small_seconds / _EDITS)
        yield _report(f"CPU time of an edit, {sizes}", ratio, 1.5)

        small_start = read_cpu_seconds(small.replica.pid)
        large_start = read_cpu_seconds(large.replica.pid)
        time.sleep(_IDLE_SECONDS)
        small_seconds = read_cpu_seconds(small.replica.pid) - small_start
        large_seconds = read_cpu_seconds(large.replica.pid) - large_start
        ratio = Ratio(large_seconds / small_seconds, small_seconds / _IDLE_SECONDS)
        yield _report(f"CPU time of an idle second, {sizes}", ratio, 2)


def _install(directory: Path, agents: int, stack: ExitStack) -> _Installation:
    directory.mkdir()
    first = render_fleet(directory / "repository", agents, 1)
    edited = render_fleet(directory / "repository", agents, 2)
    cluster = open_cluster(first, stack)
    (replica,) = start_replicas(directory, cluster.server, stack, count=1, boot_seconds=0)
    wait_until_ready(cluster.server, [replica], first)
    return _Installation(cluster, replica, edited)


def _measure_edit(installation: _Installation, number: int) -> float:
    """Apply one agent's new revision, and return the server's CPU seconds until its status has followed."""
    objects = installation.edited[number]
    lock = objects[-1]

    def is_served() -> bool:
        metadata = lock["metadata"]
        applied = installation.cluster.get(lock["kind"], metadata["name"], metadata["namespace"])
        return bool(applied["status"].get("servingRevision") == lock["spec"]["revision"])

    start = read_cpu_seconds(installation.replica.pid)
    installation.cluster.apply(objects)
    time_until(is_served, 0.1)
    time.sleep(_SETTLE_SECONDS)
    return read_cpu_seconds(installation.replica.pid) - start


def _report(name: str, ratio: Ratio, limit: float) -> Result:
    return Result(name, ratio.value, limit, f"the small cluster, {ratio.baseline_seconds * 1000:.1f} ms")
