"""Build kagent 0.x manifests, and their equivalents for kagent 1.0."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from tests.sample_manifests import build_manifest

CONFIG = """\
apiVersion: render.kagent.dev/v1alpha1
kind: RenderConfig
spec:
  target: kagent/v1
"""


def manifest(kind: str, name: str, spec: Any, version: str = "kagent.dev/v1alpha2") -> str:
    return "---\n" + yaml.safe_dump(build_manifest(version, kind, name, "shop", spec=spec), sort_keys=False)


def agent(name: str = "clerk", spec: Mapping[str, Any] | None = None, **declarative: Any) -> str:
    fields = {"modelConfig": "model", "systemMessage": "Look up orders.", **declarative}
    return manifest("Agent", name, {"description": f"The {name}.", "declarative": fields, **(spec or {})})


def tool(name: str = "orders", kind: str = "RemoteMCPServer", **fields: Any) -> dict[str, Any]:
    return {"type": "McpServer", "mcpServer": {"kind": kind, "name": name, **fields}}


MODEL = manifest(
    "ModelConfig", "model", {"model": "gpt-5-mini", "apiKeySecret": "llm", "apiKeySecretKey": "token"}
)
SERVER = manifest("RemoteMCPServer", "orders", {"description": "Orders", "url": "http://orders.shop:80/mcp"})


def write(directory: Path, files: Mapping[str, str]) -> Path:
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    return directory


def project(directory: Path, agents: str) -> Path:
    return write(
        directory, {"kagent-render.yaml": CONFIG, "shared.yaml": MODEL + SERVER, "agents.yaml": agents}
    )


def v1_files(*bindings: Mapping[str, Any]) -> dict[str, str]:
    """Return a project with `agent()`, `MODEL` and `SERVER` for kagent 1.0. `bindings` are its tools."""
    version = "api.kagent.dev/v1alpha3"
    server = {"kind": "RemoteMCPServer", "name": "orders"}
    template = {
        "description": "The clerk.",
        "modelConfig": {"name": "model"},
        "systemPrompt": "Look up orders.",
        "tools": [{"mcp": {"server": dict(server), **binding}} for binding in bindings],
    }
    substrate = {"workerPoolRef": {"name": "pool"}, "snapshotPolicy": {"location": "s3://snapshots/shop"}}
    clerk = manifest(
        "Agent", "clerk", {"harnessRef": {"name": "kagent"}, "template": {"inline": template}}, version
    )
    shared = (MODEL + SERVER).replace("kagent.dev/v1alpha2", version)
    return {
        "kagent-render.yaml": CONFIG,
        "agents.yaml": clerk + manifest("Harness", "kagent", {"kagent": {}, "substrate": substrate}, version),
        "shared.yaml": shared.replace("orders.shop", "orders.shop.svc.cluster.local"),
    }
