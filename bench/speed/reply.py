"""Measure a task as it is in production: it wakes its agent through Substrate's driver, and streams a reply.

The CPU time is that of the server, including its timers. Substrate is our fake, in another process.
"""

from __future__ import annotations

import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from bench.installation import CURRENT, Installation
from bench.measure import Cost, read_cpu_seconds, user_environment
from bench.repository import FIRST_AGENT
from bench.server import Server, run_server
from bench.speed import streaming_substrate
from bench.speed.service import send_short_message, time_calls
from bench.speed.workload import Workload
from kagent_apply import Client
from tests import postgresql
from tests.apply.shipped import ShippedSettings
from tests.polling import wait_until

STREAMS = 80
"""How many replies stream at once in `measure_busy_replica`. The shipped limit for one caller is 100."""

_REPLY_SECONDS = 10
_NAMESPACE, _HARNESS, _TEMPLATE = FIRST_AGENT


def reply(installation: Installation, directory: Path, _size: int) -> Iterator[Workload]:
    """Send one message to a paused agent, on a server that has nothing else to do."""
    with _serve(installation, directory) as (server, client):
        instance = client.create(_NAMESPACE, harness=_HARNESS, template=_TEMPLATE).id

        def measure() -> Cost:
            client.suspend(_NAMESPACE, instance)
            client.resume(_NAMESPACE, instance)  # The actor stays suspended until the message.
            return time_calls(server, lambda: send_short_message(client, _NAMESPACE, instance), 1)

        yield Workload(measure, {})


def measure_busy_replica(directory: Path, tasks: int) -> float:
    """Return the server's CPU seconds for each of many overlapping tasks, from its wake to its idle pause."""
    with _serve(CURRENT, directory) as (server, client), ThreadPoolExecutor(STREAMS) as callers:
        instances = [client.create(_NAMESPACE, harness=_HARNESS, template=_TEMPLATE).id for _ in range(tasks)]
        cpu_before, replies = read_cpu_seconds(server.pid), []
        for instance in instances:
            replies.append(callers.submit(send_short_message, client, _NAMESPACE, instance))
            time.sleep(_REPLY_SECONDS / STREAMS)
        for future in replies:
            future.result()
        while client.list_instances(_NAMESPACE, active=True, limit=1).agent_instances:
            time.sleep(1)
        return (read_cpu_seconds(server.pid) - cpu_before) / tasks


@contextmanager
def _serve(installation: Installation, directory: Path) -> Iterator[tuple[Server, Client]]:
    shipped = ShippedSettings(directory)
    with (
        postgresql.running(fsync=True) as database,
        _run_substrate(installation, directory / "workers") as backend,
        run_server(
            directory, shipped, database.fresh_database(), installation=installation, backend=backend
        ) as server,
        shipped.client(server.address) as client,
    ):
        wait_until(lambda: any(pair.serving for pair in client.list_revisions().pairs))
        yield server, client


@contextmanager
def _run_substrate(installation: Installation, directory: Path) -> Iterator[list[str]]:
    """Run the fake Substrate with an installation's runtime, and yield the server's flags for it."""
    with subprocess.Popen(
        [installation.python, "-P", streaming_substrate.__file__, directory],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        env=user_environment() | {"PYTHONPATH": str(installation.source)},
    ) as process:
        assert process.stdout is not None
        api, router = process.stdout.readline().split()
        yield [f"--substrate={api}", f"--substrate-router={router}", "--substrate-plaintext"]
