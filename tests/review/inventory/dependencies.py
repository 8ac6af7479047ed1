"""Build the objects that an agent depends on."""

from __future__ import annotations

from typing import Any

import yaml

from tests.review.inventory.repository import AGENTS, OLD_AGENTS
from tests.sample_manifests import build_manifest


def resource(kind: str, name: str, version: str = "v1", **spec: Any) -> dict[str, Any]:
    return build_manifest(version, kind, name, namespace=None, spec=spec)


def workload(name: str, *args: str) -> dict[str, Any]:
    pod = {"serviceAccountName": name, "containers": [{"name": "main", "args": list(args)}]}
    return resource(
        "Deployment", name, "apps/v1", template={"metadata": {"labels": {"app": name}}, "spec": pod}
    )


def external_secret(key: str, target: str = "openai") -> dict[str, Any]:
    data = [{"secretKey": "token", "remoteRef": {"key": key}}]
    return resource(
        "ExternalSecret", f"sync-{target}", "external-secrets.io/v1", target={"name": target}, data=data
    )


def data(kind: str, name: str, /, **values: str) -> dict[str, Any]:
    return build_manifest("v1", kind, name, namespace=None, data=values)


SERVER = {"description": "Orders", "url": "http://orders.shop.svc.cluster.local:80/mcp"}
TOOLS = [{"mcp": {"server": {"kind": "RemoteMCPServer", "name": "orders"}}}]
PROJECTS = {
    "kagent/v1": [
        *yaml.safe_load_all(AGENTS.replace("      modelConfig", f"      tools: {TOOLS}\n      modelConfig")),
        resource("RemoteMCPServer", "orders", "api.kagent.dev/v1alpha3", **SERVER),
    ],
    "kagent/v0": [
        *yaml.safe_load_all(OLD_AGENTS.replace("[]", "[{mcpServer: {kind: RemoteMCPServer, name: orders}}]")),
        resource("RemoteMCPServer", "orders", "kagent.dev/v1alpha2", **SERVER),
    ],
}

STEPS = [{"op": "add", "path": f"/{key}", "value": value} for key, value in PROJECTS["kagent/v0"][1].items()]
RETYPE = {"target": {"kind": "Service"}, "patch": yaml.safe_dump(STEPS)}
