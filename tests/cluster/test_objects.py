"""A real API server accepts every valid manifest in the examples, golden repositories and docs."""

from __future__ import annotations

from typing import Any

import pytest

from kagent_render.common.formats.document import Document
from kagent_render.manifests.hub import KUBEAGENTS_GROUP
from tests.api_server import ApiServer
from tests.cluster.definitions import UPSTREAM_ONLY, upstream
from tests.committed import valid_manifests

pytestmark = pytest.mark.server

_KINDS = ("AgentPlugin", "AgentTemplate", "Harness", "ModelConfig", "RemoteMCPServer")


# The CRDs of kagent 1.0 are not among those that `make upstream-crds` downloads.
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


def test_every_object_is_stored(server_with_crds: ApiServer) -> None:
    for name in UPSTREAM_ONLY:
        server_with_crds.define(upstream(name))
    rejected: dict[str, Any] = {}
    for document in _OBJECTS:
        # A manifest in a kustomize base gets its namespace from an overlay.
        metadata = {"namespace": "default", **document.value["metadata"]}
        response = server_with_crds.create({**document.value, "metadata": metadata})
        if response.refused:
            rejected[_name(document)] = response.message
    assert rejected == {}


def test_kube_agents_stores_our_examples() -> None:
    """Use kube-agents' own CRDs, which unlike ours include the PlatformAgent."""
    documents = [document for document in valid_manifests() if document.ref.group == KUBEAGENTS_GROUP]
    assert {document.ref.kind for document in documents} == {"AgentPlugin", "PlatformAgent"}
    rejected: dict[str, Any] = {}
    with ApiServer() as server:
        for plural in ("agentplugins", "platformagents"):
            server.define(upstream(f"kube-agents-0.71/{KUBEAGENTS_GROUP}_{plural}"))
        for document in documents:
            metadata = {"namespace": "default", **document.value["metadata"]}
            response = server.create({**document.value, "metadata": metadata})
            if response.refused:
                rejected[_name(document)] = response.message
    assert rejected == {}
