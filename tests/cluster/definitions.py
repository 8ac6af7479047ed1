"""Load upstream and shipped CRDs for tests against a real API server."""

from __future__ import annotations

import subprocess
from typing import Any, Final

import yaml

from tests.support import REPOSITORY, find_program, upstream_crd

UPSTREAM: Final = (
    "kagent.dev_agenttemplates",
    "kagent.dev_harnesses",
    "kagent.dev_modelconfigs",
    "kagent.dev_remotemcpservers",
    "kube-agents-0.71/kubeagents.x-k8s.io_agentplugins",
)
UPSTREAM_ONLY: Final = ("kagent.dev_modelconfigs", "kagent.dev_remotemcpservers")
"""CRDs that this project does not ship."""

_SCHEMA = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
WORKER_POOLS = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "workerpools.ate.dev"},
    "spec": {
        "group": "ate.dev",
        "scope": "Namespaced",
        "names": {"kind": "WorkerPool", "plural": "workerpools"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": _SCHEMA}],
    },
}
"""Stands in for the CRD of Substrate 1.0, which is not available. It validates nothing."""


def upstream(name: str) -> dict[str, Any]:
    """Load an upstream CRD by file name, without the extension."""
    found: dict[str, Any] = yaml.load(upstream_crd(f"{name}.yaml").read_text(), yaml.CSafeLoader)
    return found


CRDS: Final = ("AgentPlugin", "AgentTemplate", "Harness")
"""The kinds in `kustomize/crds-v1alpha2`."""


def shipped_crd(kind: str) -> dict[str, Any]:
    """Load the CRD of a kind from `kustomize`."""
    (path,) = (REPOSITORY / "kustomize").glob(f"crds*/*_{kind.lower()}*.yaml")
    found: dict[str, Any] = yaml.load(path.read_text(), yaml.CSafeLoader)
    return found


def shipped_crds() -> list[dict[str, Any]]:
    """Build the kustomization that has all of the shipped CRDs."""
    directory = REPOSITORY / "kustomize/crds-v1alpha2"
    built = subprocess.run([find_program("kubectl"), "kustomize", directory], capture_output=True, check=True)
    return list(yaml.load_all(built.stdout, yaml.CSafeLoader))
