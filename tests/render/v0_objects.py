"""Builders for the objects of kagent 0.x, in the namespace `ops`."""

import json
from typing import Any

import yaml

from tests.sample_manifests import build_manifest

Json = dict[str, Any]

V0 = "kagent.dev/v1alpha2"


def manifest(kind: str, name: str, api_version: str = "v1", **fields: Any) -> Json:
    """Build an object. `name` may start with `NAMESPACE/`."""
    namespace, _, name = name.rpartition("/")
    return build_manifest(api_version, kind, name, namespace, **fields)


def to_yaml(objects: list[Json]) -> str:
    return yaml.dump_all(json.loads(json.dumps(objects)), Dumper=yaml.CSafeDumper, sort_keys=False)


def remote(name: str = "cluster", url: str = "http://tools.ops/mcp", version: str = V0) -> Json:
    return manifest("RemoteMCPServer", f"ops/{name}", version, spec={"description": "Tools", "url": url})


def uses(names: str, approved: str = "", server: str = "cluster", **fields: Any) -> Json:
    tools = {"toolNames": names.split(), "requireApproval": approved.split()}
    reference = {"apiGroup": "kagent.dev", "kind": "RemoteMCPServer", "name": server}
    return {"type": "McpServer", "mcpServer": reference | tools, **fields}


def calls(name: str) -> Json:
    return {"type": "Agent", "agent": {"name": name}}


def agent(
    *tools: Json,
    name: str = "medic",
    spec: Json | None = None,
    labels: Json | None = None,
    **declarative: Any,
) -> Json:
    declarative = {"modelConfig": "chat", "systemMessage": "Help.", "tools": list(tools), **declarative}
    spec = {"type": "Declarative", "description": "Helps.", "declarative": declarative, **(spec or {})}
    return manifest("Agent", f"ops/{name}", V0, labels=labels, spec=spec)


def model(**fields: Any) -> Json:
    spec = {"provider": "OpenAI", "model": "small", "apiKeySecret": "openai", "apiKeySecretKey": "key"}
    return manifest("ModelConfig", "ops/chat", V0, spec=spec | fields)
