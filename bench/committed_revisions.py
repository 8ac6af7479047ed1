"""Benchmark the service's index of committed revisions."""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from bench.measure import run
from bench.workspace import IDENTITY

if TYPE_CHECKING:
    from bench.workspace import Repository
    from kagent_apply.model.instance import PreparedRevision
    from kagent_apply.revisions.index import RevisionIndex


FIRST_BUDGET = 1.0
POLL_BUDGET = 0.1


class _AllReady:
    """A fake Substrate on which every ActorTemplate is ready."""

    def prepare(self, revision: PreparedRevision, timeout: float) -> bool:  # noqa: ARG002
        return True


def first_load(repository: Repository, directory: Path) -> Callable[[], float]:
    """Return a timer that loads all revisions with an empty cache."""
    numbers = itertools.count()

    def load() -> float:
        index = _index(repository, directory / f"kept-{next(numbers)}")
        started = time.perf_counter()
        _refresh(index, repository)
        return time.perf_counter() - started

    return load


def poll_after_one_change(repository: Repository, directory: Path) -> Callable[[], float]:
    """Return a timer that loads a new commit in which one pair changed."""
    index = _index(repository, directory / "kept")
    _refresh(index, repository)
    numbers = itertools.count()

    def poll() -> float:
        source = repository.sources[0]
        source.write_text(source.read_text().replace("Answer ", f"Answer {next(numbers)} times ", 1))
        repository.kagent("render")
        for command in (["add", "."], [*IDENTITY, "commit", "--quiet", "--message", "one more"]):
            run("git", "-C", str(repository.root), *command)
        started = time.perf_counter()
        _refresh(index, repository)
        return time.perf_counter() - started

    return poll


def _index(repository: Repository, cache: Path) -> RevisionIndex:
    from kagent_apply.revisions.index import RevisionIndex
    from kagent_apply.revisions.reader import CommitReader
    from kagent_apply.revisions.verified import RevisionCache
    from kagent_render.sources.git.local import LocalRepository

    return RevisionIndex(
        CommitReader(LocalRepository(repository.root, "HEAD")), _AllReady(), RevisionCache(cache)
    )


def _refresh(index: RevisionIndex, repository: Repository) -> None:
    index.refresh()
    served = [status for status in index.pairs() if status.serving == status.committed != ""]
    assert len(served) == repository.templates, index.problem()
