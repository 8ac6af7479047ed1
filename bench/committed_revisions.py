"""Benchmark the service's index of revisions, read from Git or from a cluster."""

from __future__ import annotations

import gc
import itertools
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import yaml

from bench.workspace import Repository
from kagent_apply.cli.main import GC_THRESHOLDS
from kagent_apply.controller.applied import ClusterSource
from kagent_apply.controller.client import Kubernetes, load_configuration
from kagent_apply.model.instance import PreparedRevision
from kagent_apply.revisions.index import RevisionIndex
from kagent_apply.revisions.reader import CommitReader, RevisionSource
from kagent_apply.revisions.verified import RevisionCache
from kagent_render.sources.git.local import LocalRepository
from tests.api_server import ApiServer
from tests.apply.controller.cluster import Cluster
from tests.cluster.definitions import shipped_crd

FIRST_BUDGETS = {"index": 1.0, "cluster": 1.14}
POLL_BUDGET = 0.1


class _AllReady:
    """A fake Substrate on which every ActorTemplate is ready."""

    def prepare(self, revision: PreparedRevision, timeout: float) -> bool:  # noqa: ARG002
        return True


@dataclass(frozen=True, slots=True)
class Source:
    """Where the index reads revisions. `publish` puts the repository's current output there."""

    open: Callable[[], RevisionSource]
    publish: Callable[[], object]


def git_source(repository: Repository) -> Source:
    """Commit a rendered repository, and read revisions from its HEAD."""
    repository.commit()
    return Source(lambda: CommitReader(LocalRepository(repository.root, "HEAD")), repository.commit)


def cluster_source(repository: Repository, server: ApiServer) -> Source:
    """Apply a rendered repository, and read revisions from the API server."""
    applied: set[bytes] = set()

    def apply() -> None:
        for path in repository.root.glob("rendered/**/*.yaml"):
            if path.name != "kustomization.yaml" and (text := path.read_bytes()) not in applied:
                Cluster(server, server.kubeconfig).apply([yaml.load(text, yaml.CSafeLoader)])
                applied.add(text)

    for kind in ("PreparedRevision", "PreparedActorTemplate", "PreparedSkill"):
        server.define(shipped_crd(kind))
    apply()
    configuration = load_configuration(server.kubeconfig, {})
    # A client remembers what it has listed, so each first load needs a new one.
    return Source(lambda: ClusterSource(Kubernetes(configuration), None), apply)


def first_load(repository: Repository, source: Source, directory: Path) -> Callable[[], float]:
    """Return a timer that loads all revisions with an empty cache."""
    numbers = itertools.count()
    return lambda: _refresh(_index(source, directory / f"kept-{next(numbers)}"), repository)


def poll_after_one_change(repository: Repository, source: Source, directory: Path) -> Callable[[], float]:
    """Return a timer that polls the source after one agent changed."""
    index = _index(source, directory / "kept")
    _refresh(index, repository)
    numbers = itertools.count()

    def poll() -> float:
        manifest = repository.sources[0]
        manifest.write_text(manifest.read_text().replace("Answer ", f"Answer {next(numbers)} times ", 1))
        repository.kagent("render")
        source.publish()
        return _refresh(index, repository)

    return poll


def _index(source: Source, cache: Path) -> RevisionIndex:
    return RevisionIndex(source.open(), _AllReady(), RevisionCache(cache))


def _refresh(index: RevisionIndex, repository: Repository) -> float:
    """Return the seconds until a poll has found a change and every agent is served."""
    thresholds = gc.get_threshold()
    gc.set_threshold(*GC_THRESHOLDS)
    before, started = index.commit, time.perf_counter()
    index.refresh()
    seconds = time.perf_counter() - started
    gc.set_threshold(*thresholds)
    served = [status for status in index.pairs() if status.serving == status.committed != ""]
    assert len(served) == repository.templates, index.problem()
    assert index.commit != before
    return seconds
