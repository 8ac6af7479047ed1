"""Measure how the time and memory of `render` and `check` grow with the number of agents."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from bench.growth.results import Result, Size
from bench.repository import Repository, write_agents


def agents(directory: Path, size: Size) -> Iterator[Result]:
    """Compare the cost per agent in a large repository and in a small one."""
    few, many = Repository(directory / "few"), Repository(directory / "many")
    write_agents(few, size.templates)
    write_agents(many, size.templates * size.factor)
    for command in ("render", "check"):
        small_seconds, small_bytes = few.measure_peak(command)
        large_seconds, large_bytes = many.measure_peak(command)
        label, small = f"{command} {size.templates * size.factor:,}", f"for {size.templates:,}"
        time = large_seconds / small_seconds / size.factor
        yield Result(f"{label}, time per agent", time, 1.2, f"{small_seconds:.2f} s {small}")
        memory = large_bytes / small_bytes / size.factor
        yield Result(f"{label}, memory per agent", memory, 1.0, f"{small_bytes / 2**20:.0f} MiB {small}")
        yield Result(f"{label}, memory", large_bytes / 2**30, 1.0, "1 GiB")
