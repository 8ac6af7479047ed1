from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.cluster.definitions import upstream
from tests.gitops.argocd import ArgoCD
from tests.gitops.cluster import Cluster


@pytest.fixture(scope="package")
def running_argocd() -> Iterator[ArgoCD]:
    with Cluster() as cluster:
        cluster.define(upstream("kube-agents-0.71/kubeagents.x-k8s.io_agentplugins"))
        cluster.prepare()
        yield ArgoCD(cluster)


@pytest.fixture
def argocd(running_argocd: ArgoCD) -> Iterator[ArgoCD]:
    """Return Argo CD without any Application, in a cluster without any rendered objects."""
    yield running_argocd
    running_argocd.remove()
    running_argocd.cluster.delete_rendered_objects()
