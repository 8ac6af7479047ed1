from __future__ import annotations

from typing import Any

from kagent_render.formats.json import canonical_json
from kagent_render.target.base import identity_hash
from tests.apply.controller.objects import NAMESPACE, actor_template


def variant(namespace: str = NAMESPACE, digit: str = "1") -> dict[str, Any]:
    """Return the coordinator's ActorTemplate with another image and the matching name and labels."""
    value = actor_template(namespace)
    labels, spec = value["metadata"]["labels"], value["spec"]
    spec["containers"][0]["image"] = "registry.example.com/agent-runtime@sha256:" + digit * 64
    harness, template = labels["kagent.dev/harness"], labels["kagent.dev/agent-template"]
    suffix = identity_hash(namespace, harness, template, "", canonical_json(spec))
    value["metadata"]["name"] = f"{template}-{harness}-{suffix}"
    labels["kagent.dev/revision"] = suffix
    return value
