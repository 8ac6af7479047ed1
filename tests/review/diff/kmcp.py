"""Build an MCPServer of kmcp."""

from __future__ import annotations

from typing import Any

from tests.render.migrate.samples import manifest, tool
from tests.review.diff.v0_agents import Files, clerk


def kmcp(**deployment: Any) -> Files:
    server = manifest("MCPServer", "files", {"deployment": deployment}, "kagent.dev/v1alpha1")
    return {"files.yaml": server, **clerk(tools=[tool("files", "MCPServer", toolNames=["list"])])}
