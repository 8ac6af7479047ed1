"""Renew the server's certificate many times while clients connect, which can crash gRPC or leak memory."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from bench.growth.results import Result, Size
from bench.measure import read_peak_memory
from tests.apply.agents.harness import agent, commit_agents
from tests.apply.clients.flood import renew_under_load
from tests.apply.shipped import ShippedSettings

RENEWALS = 1000
LIMIT_MIB = 400


def renewals(directory: Path, _: Size) -> Iterator[Result]:
    """Read the peak memory after 1,000 renewals. A crash or a failed call ends the run. Needs Linux."""
    commit_agents(directory, "https://model.example.com/v1", agent("assistant"))
    shipped = ShippedSettings(directory)
    with shipped.serve("--repo=repo", "--echo") as server:
        renew_under_load(shipped, server.address, RENEWALS)
        peak = read_peak_memory(server.process.pid) >> 20
    label = f"peak memory, {RENEWALS:,} certificate renewals under load"
    yield Result(label, peak / LIMIT_MIB, 1, f"{LIMIT_MIB} MiB; the peak is {peak}")
