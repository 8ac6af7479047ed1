"""Create, suspend and delete many instances, to detect resource leaks in the server."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from bench.growth.results import Result, Size
from bench.measure import read_memory
from bench.repository import FIRST_AGENT
from bench.server import Server, run_server
from tests import postgresql
from tests.apply.shipped import ShippedSettings

LIMITS = {
    "memory": 1.1,
    # The store opens up to sixteen connections when it needs them. A leak would add thousands of files.
    "open files": 1.5,
    "state files": 1.1,
}
_CALLERS = 16


def leaks(directory: Path, size: Size) -> Iterator[Result]:
    """Compare the server's resource usage after a warm-up and after ten times as many lifecycles."""
    first = size.templates
    shipped = ShippedSettings(directory)
    with (
        postgresql.running() as database,
        run_server(directory, shipped, database.fresh_database()) as server,
    ):
        _run_lifecycles(shipped, server, first)
        before = _measure_usage(server, directory / "state")
        _run_lifecycles(shipped, server, 9 * first)
        after = _measure_usage(server, directory / "state")
    for resource, limit in LIMITS.items():
        name = f"{resource}, {10 * first:,} instance lifecycles"
        yield Result(
            name, after[resource] / before[resource], limit, f"after {first:,}, {before[resource]:,}"
        )


def _measure_usage(server: Server, state: Path) -> dict[str, int]:
    return {
        "memory": read_memory(server.pid),
        "open files": len(list(Path(f"/proc/{server.pid}/fd").iterdir())),
        "state files": len(list(state.rglob("*"))),
    }


def _run_lifecycles(shipped: ShippedSettings, server: Server, count: int) -> None:
    namespace, harness, template = FIRST_AGENT
    with shipped.client(server.address) as client, ThreadPoolExecutor(_CALLERS) as pool:

        def run_one(_number: int) -> None:
            instance = client.create(namespace, harness=harness, template=template)
            client.suspend(namespace, instance.id)
            client.delete(namespace, instance.id)

        list(pool.map(run_one, range(count)))
