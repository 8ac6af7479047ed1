"""Build Kubernetes objects from the incident example."""

from __future__ import annotations

import copy
from functools import cache
from typing import Any, Final

import yaml

from kagent_apply.controller.objects import FieldOwners, LiveObject, LiveTemplate, ObjectIdentity, Readiness
from kagent_render.common.formats.json import canonical_json
from kagent_render.compiler.targets.base import identity_hash
from tests.running import EXAMPLE

NAMESPACE: Final = "agent-team"
_PAIR: Final = "rendered/agent-team/python-runtime/incident-coordinator"
_LOCK: Final = yaml.load((EXAMPLE / _PAIR / "revision.lock.yaml").read_text(), yaml.CSafeLoader)
COORDINATOR, REVIEWER = (str(boundary["actorTemplate"]) for boundary in _LOCK["spec"]["boundaries"])


@cache
def _manifest(name: str) -> dict[str, Any]:
    path = EXAMPLE / _PAIR / "actortemplates" / f"{name}.yaml"
    value: dict[str, Any] = yaml.load(path.read_text(), yaml.CSafeLoader)
    return value


def actor_template(namespace: str = NAMESPACE, name: str = COORDINATOR) -> dict[str, Any]:
    """Return a copy of a committed ActorTemplate in the given namespace."""
    value = copy.deepcopy(_manifest(name))
    value["metadata"]["namespace"] = namespace
    return value


@cache
def coordinator_lock() -> dict[str, Any]:
    value: dict[str, Any] = yaml.load((EXAMPLE / _PAIR / "revision.lock.yaml").read_text(), yaml.CSafeLoader)
    return value


def identity(name: str = COORDINATOR, namespace: str = NAMESPACE, **fields: Any) -> ObjectIdentity:
    defaults = {
        "api_version": "ate.dev/v1alpha1",
        "uid": f"uid-{namespace}-{name}",
        "resource_version": "1",
        "generation": 1,
    }
    return ObjectIdentity(namespace=namespace, name=name, **{**defaults, **fields})


def live_template(
    name: str, namespace: str = NAMESPACE, *, is_managed: bool = True, **fields: Any
) -> LiveTemplate:
    """Build a live ActorTemplate of the pair `runtime/agent`."""
    return LiveTemplate(
        identity(name, namespace, **fields), "sha256:0", Readiness.READY, "runtime", "agent", is_managed
    )


def live_object(
    name: str,
    status: dict[tuple[str, ...], Any] | None = None,
    owners: FieldOwners | None = None,
    *,
    version: str = "v1alpha3",
    **fields: Any,
) -> LiveObject:
    """Build a live Harness or AgentTemplate."""
    object_identity = identity(name, **{"api_version": f"kagent.dev/{version}", **fields})
    return LiveObject(object_identity, "sha256:spec", status or {}, owners or FieldOwners())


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
