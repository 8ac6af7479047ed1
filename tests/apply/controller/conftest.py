from __future__ import annotations

from collections.abc import Iterator

import pytest
import yaml

from tests.api_server import ApiServer
from tests.apply.controller.cluster import Cluster
from tests.bases.kustomize import build
from tests.cluster.definitions import shipped_crds
from tests.support import REPOSITORY


@pytest.fixture(scope="package")
def running_cluster() -> Iterator[Cluster]:
    """Start an API server, and apply the CRDs and kagent-apply's objects from `examples/cluster`."""
    example = REPOSITORY / "examples/cluster"
    # The WorkerPool is left out, because it needs one of Substrate's CRDs.
    service = [
        manifest
        for manifest in build(example / "platform")
        if manifest["metadata"]["name"].startswith("kagent-apply")
    ]
    with ApiServer() as server:
        for definition in shipped_crds():
            server.define(definition)
        assert server.kubectl("apply", "--filename", str(example / "namespaces.yaml")).status == 0
        server.kubectl("label", "namespace", "kagent", "pod-security.kubernetes.io/warn=restricted")
        (path := server.directory / "service.yaml").write_text(yaml.safe_dump_all(service))
        applied = server.kubectl("apply", "--filename", str(path), "--warnings-as-errors")
        assert applied.status == 0, applied.err
        token = server.kubectl("create", "token", "kagent-apply", "--namespace", "kagent").out.strip()
        yield Cluster(server, server.write_kubeconfig("pod", token))


@pytest.fixture
def cluster(running_cluster: Cluster) -> Cluster:
    """Return the cluster without any agents."""
    running_cluster.clear()
    return running_cluster
