"""Measure the server's memory while clients without a token flood its gRPC port. Needs Linux."""

from __future__ import annotations

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from bench.growth.results import Result, Size
from bench.measure import read_peak_memory
from bench.repository import FIRST_AGENT
from bench.server import run_server
from bench.speed.service import send_short_message
from kagent_apply import Client
from tests.apply.clients.flood import GET_TASK, AnonymousClient
from tests.apply.server.a2a_agent import write_access_file

LIMIT_MIB = 400

_TOKEN = "t" * 32
_CONNECTIONS = 16
_ROUNDS = 40
_CALLS_PER_ROUND = 50
_EVERYTHING = 1 << 20
_FLOODS = {
    "reads nothing": (0, 15_000),
    "reads little": (256, 15_000),
    "reads everything": (_EVERYTHING, 15_000),
    "has oversized headers": (0, 20_000),
}
"""How many bytes each connection reads in a round, and how many bytes of headers each call has."""


def floods(directory: Path, _: Size) -> Iterator[Result]:
    """Send 32,000 calls in each flood. Meanwhile, every turn of a caller with a token must complete."""
    spec = {"tokens": [{"subject": "ann", "token": _TOKEN}]}
    tokens = write_access_file(directory / "tokens.yaml", kind="TokenList", spec=spec)
    namespace, harness, template = FIRST_AGENT
    for name, flood in _FLOODS.items():
        with (
            run_server(directory, f"--tokens={tokens}") as server,
            Client(server.address, token=_TOKEN) as client,
            ThreadPoolExecutor(1) as thread,
        ):
            instance = client.create(namespace, harness=harness, template=template)
            send_short_message(client, namespace, instance.id)
            flooding, seconds = thread.submit(_flood, int(server.address.rpartition(":")[2]), *flood), []
            while not flooding.done():
                started = time.monotonic()
                send_short_message(client, namespace, instance.id)
                seconds.append(time.monotonic() - started)
            flooding.result()
            peak = read_peak_memory(server.pid) >> 20
        details = f"{LIMIT_MIB} MiB; the peak is {peak}; {len(seconds)} turns of up to {max(seconds):.1f} s"
        yield Result(f"peak memory, an anonymous flood that {name}", peak / LIMIT_MIB, 1, details)


def _flood(port: int, read_bytes: int, header_bytes: int) -> None:
    """Send calls in rounds, and replace each connection that the server closes."""
    small_buffers = read_bytes < _EVERYTHING
    clients = [AnonymousClient(port, small_buffers=small_buffers) for _ in range(_CONNECTIONS)]
    for _ in range(_ROUNDS):
        for index, client in enumerate(clients):
            client.read(read_bytes)
            if not client.call(_CALLS_PER_ROUND, GET_TASK, {"x-padding": "x" * header_bytes}):
                client.close()
                clients[index] = AnonymousClient(port, small_buffers=small_buffers)
        time.sleep(0.1)
    for client in clients:
        client.close()
