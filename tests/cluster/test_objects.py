"""A real API server accepts every valid manifest in the examples, golden repositories and docs."""

from __future__ import annotations

from typing import Any

import pytest
import yaml

from kagent_render.common.formats.document import Document
from kagent_render.manifests.hub import KUBEAGENTS_GROUP
from tests.api_server import ApiServer
from tests.cluster.definitions import UPSTREAM_ONLY, upstream
from tests.committed import valid_manifests
from tests.support import REPOSITORY, upstream_crd

pytestmark = pytest.mark.server

_KINDS = ("AgentPlugin", "AgentTemplate", "Harness", "ModelConfig", "RemoteMCPServer")


_OBJECTS = [
    document
    for document in valid_manifests()
    if document.ref.kind in _KINDS and document.ref.group != "api.kagent.dev"
]


def _name(document: Document) -> str:
    return f"{document.path} {document.ref.kind}/{document.ref.name}"


def test_there_are_objects_of_every_kind() -> None:
    assert {document.ref.kind for document in _OBJECTS} == set(_KINDS)
    assert len(_OBJECTS) > 50


def _list_rejected(server: ApiServer, documents: list[Document]) -> dict[str, Any]:
    rejected = {}
    for document in documents:
        # A manifest in a kustomize base gets its namespace from an overlay.
        metadata = {"namespace": "default", **document.value["metadata"]}
        response = server.create({**document.value, "metadata": metadata})
        if response.refused:
            rejected[_name(document)] = response.message
    return rejected


def test_every_object_is_stored(server_with_crds: ApiServer) -> None:
    for name in UPSTREAM_ONLY:
        server_with_crds.define(upstream(name))
    assert _list_rejected(server_with_crds, _OBJECTS) == {}


@pytest.mark.parametrize(
    ("release", "group", "too_new"),
    [
        ("1.1.1", "api.kagent.dev", set()),
        # The reference of manifests shows `mode` and `rules`, which are new in kagent 1.1.
        ("1.0.3", "api.kagent.dev", {"AgentTemplate/clerk", "EgressPolicy/parcels"}),
        ("0.10.8", "kagent.dev", set()),
    ],
)
def test_kagent_accepts_the_objects_of_its_api(
    server: ApiServer, release: str, group: str, too_new: set[str]
) -> None:
    kinds = set()
    for path in sorted(upstream_crd(f"kagent-{release}").glob("*.yaml")):
        kinds.add(server.define(upstream(f"kagent-{release}/{path.stem}"))["spec"]["names"]["kind"])
    documents = []
    for document in valid_manifests():
        if document.ref.group == group and document.ref.kind in kinds:
            documents.append(document)
    assert len(documents) > 10
    rejected = _list_rejected(server, documents)
    assert {name.split()[-1] for name in rejected} == too_new, rejected


def test_kube_agents_stores_our_examples() -> None:
    """Use kube-agents' own CRDs, which unlike ours include the PlatformAgent."""
    documents = [document for document in valid_manifests() if document.ref.group == KUBEAGENTS_GROUP]
    assert {document.ref.kind for document in documents} == {"AgentPlugin", "PlatformAgent"}
    with ApiServer() as server:
        for plural in ("agentplugins", "platformagents"):
            server.define(upstream(f"kube-agents-0.71/{KUBEAGENTS_GROUP}_{plural}"))
        assert _list_rejected(server, documents) == {}


@pytest.mark.parametrize("release", ["1.0.1", "1.1.0"])
def test_substrate_accepts_our_worker_pools_in_their_privileged_namespace(release: str) -> None:
    with ApiServer() as server:
        server.define(upstream(f"substrate-{release}/ate.dev_workerpools"))
        for pool_file, namespace_file in {
            "cluster/platform/worker-pool.yaml": "cluster/namespaces.yaml",
            "substrate/worker-pool.yaml": "substrate/access.yaml",
        }.items():
            pool_path = REPOSITORY / "examples" / pool_file
            namespace_path = REPOSITORY / "examples" / namespace_file
            assert server.kubectl("apply", "--filename", str(namespace_path)).status == 0
            applied = server.kubectl("apply", "--validate=strict", "--filename", str(pool_path))
            assert applied.status == 0, applied.err

            metadata = yaml.safe_load(pool_path.read_text())["metadata"]
            privileged = "pod-security.kubernetes.io/enforce=privileged"
            listed = server.kubectl("get", "namespaces", "--selector", privileged, "--output", "name")
            assert listed.out.split() == [f"namespace/{metadata['namespace']}"]
            assert metadata["labels"]["kagent.dev/worker-pool-namespace"] == "agent-team"
