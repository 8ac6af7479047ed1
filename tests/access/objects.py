"""Builders for the Kubernetes objects between an agent and its permissions."""

import json
from typing import Any

from kagent_render.common.formats.document import Document
from kagent_render.common.formats.yaml_reader import read_yaml

Json = dict[str, Any]

RBAC = "rbac.authorization.k8s.io"
TOOLS_IMAGE = "ghcr.io/kagent-dev/kagent/tools:0.2.1"


def manifest(kind: str, name: str, api_version: str = "v1", **fields: Any) -> Json:
    """Build an object. `name` may start with `NAMESPACE/`."""
    namespace, _, name = name.rpartition("/")
    metadata = {"name": name, "namespace": namespace, "labels": fields.pop("labels", None)}
    metadata = {key: value for key, value in metadata.items() if value}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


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
    return "".join(f"---\n{json.dumps(value)}\n" for value in objects)


def parse(objects: list[Json]) -> list[Document]:
    return [Document("all.yaml", read.value, read.locator) for read in read_yaml(to_yaml(objects).encode())]
