"""Load upstream and generated CRDs for tests against a real API server."""

from __future__ import annotations

from typing import Any, Final

import yaml

from kagent_render.api.crd import CRDS, build_crd
from tests.support import upstream_crd

UPSTREAM: Final = (
    "ate.dev_actortemplates",
    "kagent.dev_agenttemplates",
    "kagent.dev_harnesses",
    "kagent.dev_modelconfigs",
    "kagent.dev_remotemcpservers",
    "kubeagents.x-k8s.io_agentplugins",
)
UPSTREAM_ONLY: Final = ("ate.dev_actortemplates", "kagent.dev_modelconfigs", "kagent.dev_remotemcpservers")
"""CRDs that the renderer does not generate."""


def upstream(name: str) -> dict[str, Any]:
    """Load an upstream CRD by file name, without the extension."""
    found: dict[str, Any] = yaml.load(upstream_crd(f"{name}.yaml").read_text(), yaml.CSafeLoader)
    return found


def generated_crds(served: str | None = None) -> list[dict[str, Any]]:
    """Generate all CRDs, serving the version `served` or else the newest."""
    return [build_crd(kind, served) for kind in CRDS]
