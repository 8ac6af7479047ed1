"""Measure the hooks for a few agents among much other software, which is the shape of real repositories."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

from bench.growth.results import Result, Size, alternate, ratio_result
from bench.repository import RENDER_HOOK, RISK_HOOK, Repository, commit_large_repository

LIMIT = 1.5


def large_repository(directory: Path, size: Size) -> Iterator[Result]:
    """Compare the CPU time of the risk hook with that of the render hook, and with fewer deployers."""
    applications, deployers = size.templates * 13 // 10, 8 * size.factor
    top, nested, few = (Repository(directory / name) for name in ("top", "nested", "few"))
    commit_large_repository(top, applications, deployers, ".")
    commit_large_repository(nested, applications, deployers, "agents")
    commit_large_repository(few, applications, 8, ".")
    for repository, place in ((top, "at the top"), (nested, "in agents/")):
        ratio = alternate(_time(repository, RISK_HOOK), _time(repository, RENDER_HOOK), size.rounds)
        label = f"risk hook among {applications:,} kustomizations, project {place}"
        yield ratio_result(label, ratio, LIMIT, "the render hook")
    ratio = alternate(_time(top, RISK_HOOK), _time(few, RISK_HOOK), size.rounds)
    yield ratio_result(f"risk hook with {deployers} ApplicationSets", ratio, LIMIT, "8 of them")


def _time(repository: Repository, hook: tuple[str, ...]) -> Callable[[], float]:
    return lambda: repository.run(*hook).cpu_seconds
