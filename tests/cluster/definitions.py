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

WORKER_POOLS: Final = "substrate-1.1.0/ate.dev_workerpools"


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
