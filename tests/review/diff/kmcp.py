"""Build an MCPServer of kmcp."""

from __future__ import annotations

from typing import Any

from tests.review.diff.v0_agents import Files, clerk
from tests.v0_manifests import manifest, tool


def kmcp(**deployment: Any) -> Files:
    server = manifest("MCPServer", "files", {"deployment": deployment}, "kagent.dev/v1alpha1")
    return {"files.yaml": server, **clerk(tools=[tool("files", "MCPServer", toolNames=["list"])])}
