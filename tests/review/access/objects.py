"""Builders for the Kubernetes objects between an agent and its permissions."""

import json
from typing import Any

import yaml

from kagent_render.common.formats.document import Document
from kagent_render.common.formats.yaml_reader import read_yaml
from tests.review.inventory.repository import Repository
from tests.sample_manifests import build_manifest

Json = dict[str, Any]

V0 = "kagent.dev/v1alpha2"
KUBERNETES_IMAGE = "quay.io/containers/kubernetes_mcp_server:v0.0.67"
RBAC = "rbac.authorization.k8s.io"
TOOLS_IMAGE = "ghcr.io/kagent-dev/kagent/tools:0.2.1"


def manifest(kind: str, name: str, api_version: str = "v1", **fields: Any) -> Json:
    """Build an object. `name` may start with `NAMESPACE/`."""
    namespace, _, name = name.rpartition("/")
    return build_manifest(api_version, kind, name, namespace, **fields)


def workload(name: str = "ops/tools", account: str = "tools", **container: Any) -> list[Json]:
    labels = {"app": name.rpartition("/")[2]}
    pod = {"serviceAccountName": account, "containers": [{"name": "main", "image": TOOLS_IMAGE, **container}]}
    template = {"metadata": {"labels": labels}, "spec": pod}
    return [
        manifest("Service", name, labels=labels, spec={"selector": labels, "ports": [{"port": 80}]}),
        manifest(
            "Deployment", name, "apps/v1", spec={"selector": {"matchLabels": labels}, "template": template}
        ),
    ]


def to_yaml(objects: list[Json]) -> str:
    return yaml.dump_all(json.loads(json.dumps(objects)), Dumper=yaml.CSafeDumper, sort_keys=False)


def parse(objects: list[Json]) -> list[Document]:
    return [Document("all.yaml", read.value, read.locator) for read in read_yaml(to_yaml(objects).encode())]


def rule(verbs: str, resources: str, group: str = "", **fields: Any) -> Json:
    return {"verbs": verbs.split(), "resources": resources.split(), "apiGroups": [group], **fields}


def role(name: str, *rules: Json, **fields: Any) -> Json:
    return manifest("Role" if "/" in name else "ClusterRole", name, f"{RBAC}/v1", rules=list(rules), **fields)


def binding(name: str, role: str, account: str = "ops/tools", subject: Json | None = None) -> Json:
    """Bind a role to an account. A name with a namespace makes a RoleBinding, or refers to a Role."""
    namespace, _, account = account.partition("/")
    return manifest(
        "RoleBinding" if "/" in name else "ClusterRoleBinding",
        name,
        f"{RBAC}/v1",
        roleRef={
            "apiGroup": RBAC,
            "kind": "Role" if "/" in role else "ClusterRole",
            "name": role.split("/")[-1],
        },
        subjects=[subject or {"kind": "ServiceAccount", "name": account, "namespace": namespace}],
    )


def grant(name: str, *rules: Json, account: str = "ops/tools") -> list[Json]:
    return [role(name, *rules), binding(name, name, account)]


def remote(name: str = "cluster", url: str = "http://tools.ops/mcp", version: str = V0) -> Json:
    return manifest("RemoteMCPServer", f"ops/{name}", version, spec={"description": "Tools", "url": url})


def server(**container: Any) -> list[Json]:
    return [remote(), manifest("ServiceAccount", "ops/tools"), *workload(**container)]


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


def pin(**tools: Json) -> Json:
    entries = [{"name": name, "inputSchema": {"type": "object"}, **fields} for name, fields in tools.items()]
    value = {"apiVersion": "render.kagent.dev/v1alpha1", "kind": "ToolPin", "spec": {"tools": entries}}
    return {".kagent/tools/ops/cluster.yaml": value}


def show(repo: Repository, *objects: Json) -> dict[str, Json]:
    """Write the objects, and return the JSON of each agent by name."""
    repo.write({"all.yaml": to_yaml(list(objects))})
    return {entry["name"]: entry for entry in repo.run("show").json["agents"]}


ADMIN = binding("admin", "cluster-admin")
SKILL = {"skills": {"refs": ["registry.example.com/skills/triage:1"]}}
