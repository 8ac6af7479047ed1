"""Temporary repositories and caches for the benchmarks."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.measure import KUBECTL, PROGRAM, ProcessUsage, measure_peak, run
from bench.repositories import write_gateways, write_platform_repository, write_repository

MEMORY = Path("/dev/shm")
IDENTITY = ("-c", "user.name=bench", "-c", "user.email=bench@example.com")


@dataclass(frozen=True, slots=True)
class Repository:
    """A generated repository with one file per agent and a private cache directory."""

    root: Path
    cache: Path
    templates: int

    @property
    def sources(self) -> list[Path]:
        """The sorted paths of the agent manifests."""
        return sorted(self.root.glob("*/agent-*.yaml"))

    def kagent(self, command: str, *flags: str, status: int = 0) -> ProcessUsage:
        """Run a kagent-render command on the repository."""
        environment = {"XDG_CACHE_HOME": str(self.cache)}
        return run(
            PROGRAM, command, *flags, "--offline", str(self.root), status=status, environment=environment
        )

    def measure_peak(self, command: str) -> tuple[float, int]:
        """Return the seconds and the peak memory in bytes of a kagent-render command."""
        environment = {"XDG_CACHE_HOME": str(self.cache)}
        return measure_peak(PROGRAM, command, "--offline", str(self.root), environment=environment)

    def diff(self) -> ProcessUsage:
        """Compare HEAD with the work tree."""
        environment = {"XDG_CACHE_HOME": str(self.cache)}
        return run(PROGRAM, "diff", "--offline", "--path", str(self.root), environment=environment)

    def time_actor_templates(self) -> Callable[[], float]:
        """Return a timer that runs `kubectl kustomize` over a copy of the output that lists no locks."""
        copy = shutil.copytree(self.root / "rendered", self.root.parent / "actor-templates")
        for path in copy.rglob("kustomization.yaml"):
            path.write_text(path.read_text().replace("  - revision.lock.yaml\n", ""))
        return lambda: run(KUBECTL, "kustomize", str(copy)).seconds

    def commit(self) -> None:
        """Initialize a Git repository and commit all files."""
        for command in (
            ["init", "--quiet"],
            ["add", "."],
            [*IDENTITY, "commit", "--quiet", "--message", "all"],
        ):
            run("git", "-C", str(self.root), *command)

    def clear_cache(self) -> None:
        """Remove the cache."""
        shutil.rmtree(self.cache, ignore_errors=True)

    def clear(self) -> None:
        """Remove the output and the cache."""
        shutil.rmtree(self.root / "rendered", ignore_errors=True)
        self.clear_cache()


@contextmanager
def temporary_directory() -> Iterator[Path]:
    """Create a temporary directory, in memory if possible, so that disk speed does not affect results."""
    memory = MEMORY if MEMORY.is_dir() and os.access(MEMORY, os.W_OK) else None
    with tempfile.TemporaryDirectory(prefix="kagent-bench-", dir=memory) as directory:
        yield Path(directory)


def make_repository(directory: Path, templates: int, name: str = "") -> Repository:
    """Generate an unrendered repository of kagent 1.0 Agents."""
    parent = directory / (name or f"agents-{templates}")
    return Repository(write_repository(parent / "repository", templates), parent / "cache", templates)


def make_platform_repository(directory: Path, agents: int, name: str) -> Repository:
    """Generate an unrendered repository of PlatformAgents."""
    parent = directory / name
    return Repository(write_platform_repository(parent / "repository", agents), parent / "cache", agents)


def kustomize_gateways(repository: Repository) -> Callable[[], float]:
    """Return a timer that runs `kubectl kustomize` on the gateways of a rendered repository."""
    parent = repository.root.parent
    directory = write_gateways(parent / "gateways", repository.root / "rendered", repository.templates)
    return lambda: run(KUBECTL, "kustomize", str(directory)).seconds
