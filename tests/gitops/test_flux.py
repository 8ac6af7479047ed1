"""Flux's real kustomize-controller takes the example from a commit to a conversation."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import pytest

from tests.gitops.cluster import Cluster
from tests.gitops.flux import Flux, answer_with_archive
from tests.gitops.story import Story, create_repository, serve
from tests.servers import serving

# Without Go's build cache, the controller takes ten minutes to compile.
pytestmark = [pytest.mark.server, pytest.mark.long]


def test_every_commit_reaches_new_instances(tmp_path: Path) -> None:
    repository = create_repository(tmp_path / "repository")
    with Cluster() as cluster, serving(partial(answer_with_archive, repository)) as source:
        cluster.prepare()
        flux = Flux(cluster, repository, source.url)
        with serve(cluster, tmp_path / "server") as server:
            Story(cluster, repository, server, flux.sync, flux.reconcile).tell()
