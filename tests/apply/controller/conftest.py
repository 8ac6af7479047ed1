from __future__ import annotations

import shutil
from collections.abc import Iterator

import pytest

from tests.api_server import ApiServer
from tests.apply.controller.cluster import Cluster
from tests.cluster.definitions import shipped_crds, upstream
from tests.support import REPOSITORY


@pytest.fixture(scope="package")
def running_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Start an API server, and apply the CRDs and our kustomization with its `cluster` component."""
    overlay = tmp_path_factory.mktemp("overlay")
    shutil.copytree(REPOSITORY / "kustomize/apply", overlay / "base")
    (overlay / "kustomization.yaml").write_text(
        "namespace: kagent\nresources: [base]\ncomponents: [base/cluster]\n"
    )
    with ApiServer() as server:
        for definition in (*shipped_crds("v1alpha2"), upstream("ate.dev_actortemplates")):
            server.define(definition)
        assert server.kubectl("create", "namespace", "kagent").status == 0
        server.kubectl("label", "namespace", "kagent", "pod-security.kubernetes.io/warn=restricted")
        applied = server.kubectl("apply", "--kustomize", str(overlay), "--warnings-as-errors")
        assert applied.status == 0, applied.err
        token = server.kubectl("create", "token", "kagent-apply", "--namespace", "kagent").out.strip()
        yield Cluster(server, server.write_kubeconfig("pod", token))


@pytest.fixture
def cluster(running_cluster: Cluster) -> Cluster:
    """Return the cluster without any agents."""
    running_cluster.clear()
    return running_cluster
