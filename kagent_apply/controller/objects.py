"""Parse cluster objects into the few fields that the controller needs, tolerating malformed input.

A status is split into the units that server-side apply assigns to field managers: top-level fields, and
items of keyed lists such as `conditions`.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any, Final

from kagent_apply.controller.client import ApiResource
from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.formats.document import Document
from kagent_render.common.formats.json import CanonicalFormError, canonical_json, json_digest
from kagent_render.compiler.targets.ate_v1alpha1 import BINDING_PATH
from kagent_render.compiler.targets.base import identity_hash
from kagent_render.manifests.decoding import decode_document
from kagent_render.manifests.syntax import is_dns_subdomain

StatusPath = tuple[str, ...]
"""Identifies part of a status: a field, such as `("capabilities",)`, or a list item.

A list item is given by the list's name and the item's key, such as `("conditions", "Ready")`.
"""

_STATUS_LISTS: Final[Mapping[str, Mapping[str, str]]] = {
    "Agent": {"conditions": "type"},
    "Harness": {"conditions": "type"},
    "AgentTemplate": {"harnesses": "harness"},
}
"""The keyed lists in each kind's status, with the key field that the CRD declares."""

_STATUS_FIELDS: Final[Mapping[str, tuple[str, ...]]] = {
    "Agent": ("observedGeneration", "desiredRevision", "latestSuccessfulRevision", "workloadImage"),
    "Harness": ("observedGeneration", "capabilities"),
    "AgentTemplate": ("observedGeneration",),
}
"""The status fields of each kind that are not lists."""

FIELD_MANAGER: Final = "kagent-apply"

WHOLE_STATUS: Final[StatusPath] = ()
"""The path recorded for a manager that owns the entire status."""

MANAGED_BY: Final = "app.kubernetes.io/managed-by"
HARNESS: Final = "kagent.dev/harness"
AGENT_TEMPLATE: Final = "kagent.dev/agent-template"
REVISION: Final = "kagent.dev/revision"
_PRUNE_PROTECTION: Final = {
    "argocd.argoproj.io/sync-options": "Prune=false",
    "kustomize.toolkit.fluxcd.io/prune": "disabled",
}
_MAX_STRING_CHARS: Final = 1024

StatusFields = dict[StatusPath, Any]


def split_status(kind: str, status: object) -> StatusFields:
    """Split an object's `status` into the parts whose owners server-side apply tracks separately.

    Each part is a top-level field or a list item, such as one condition. Malformed entries are skipped.
    """
    if not isinstance(status, dict):
        return {}
    fields: StatusFields = {(name,): status[name] for name in _STATUS_FIELDS[kind] if name in status}
    for name, key in _STATUS_LISTS[kind].items():
        items = status.get(name)
        for item in items if isinstance(items, list) else ():
            if isinstance(item, dict) and isinstance(item.get(key), str):
                fields[name, item[key]] = item
    return fields


def join_status(fields: StatusFields) -> dict[str, Any]:
    """Reassemble an object's `status` from the fields and list items that `split_status` returns."""
    status: dict[str, Any] = {path[0]: value for path, value in fields.items() if len(path) == 1}
    for path in sorted(path for path in fields if len(path) > 1):
        status.setdefault(path[0], []).append(fields[path])
    return status


@dataclass(frozen=True, slots=True)
class FieldOwners:
    """The server-side apply owners of an object's status fields.

    `own` has the fields that this controller owns. `others` maps each field that another field manager owns
    to that manager's name.
    """

    own: frozenset[StatusPath] = frozenset()
    others: Mapping[StatusPath, str] = field(default_factory=dict)

    def other_manager(self, path: StatusPath) -> str | None:
        """Return the name of another manager that owns `path`, or None."""
        return self.others.get(WHOLE_STATUS, self.others.get(path))


def parse_managed_fields(kind: str, managed: object) -> FieldOwners:
    """Read status ownership from `metadata.managedFields`, skipping malformed entries."""
    own: set[StatusPath] = set()
    others: dict[StatusPath, str] = {}
    for entry in managed if isinstance(managed, list) else ():
        if not isinstance(entry, dict) or not isinstance(entry.get("manager"), str):
            continue
        manager, fields = entry["manager"], entry.get("fieldsV1")
        paths = set(_managed_paths(kind, fields))
        if manager == FIELD_MANAGER and entry.get("operation") == "Apply":
            own |= paths
        else:
            others.update(dict.fromkeys(paths, manager[:128]))
    return FieldOwners(frozenset(own), others)


def _managed_paths(kind: str, fields: Any) -> Iterator[StatusPath]:
    status = fields.get("f:status") if isinstance(fields, dict) else None
    if not isinstance(status, dict):
        return
    if not status:
        yield WHOLE_STATUS
    for name in _STATUS_FIELDS[kind]:
        if f"f:{name}" in status:
            yield (name,)
    for name, key in _STATUS_LISTS[kind].items():
        items = status.get(f"f:{name}")
        for item in items if isinstance(items, dict) else ():
            if (value := _parse_item_key(item, key)) is not None:
                yield name, value


def _parse_item_key(item: str, key: str) -> str | None:
    """Extract the key from a FieldsV1 list item such as `k:{"type":"Ready"}`."""
    if not item.startswith("k:"):
        return None
    try:
        parsed = json.loads(item[2:])
    except (ValueError, RecursionError):
        return None
    value = parsed.get(key) if isinstance(parsed, dict) else None
    return value if isinstance(value, str) else None


class Readiness(StrEnum):
    """Substrate's progress in preparing an ActorTemplate."""

    PENDING = "pending"
    READY = "ready"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class ObjectIdentity:
    """The metadata that identifies one version of a cluster object."""

    api_version: str
    namespace: str
    name: str
    uid: str
    resource_version: str
    generation: int
    deleting: bool = False


@dataclass(frozen=True, slots=True)
class LiveTemplate:
    """An ActorTemplate in the cluster.

    Attributes:
        spec_digest: The digest of the spec, for comparison with the lock. Empty if it cannot be computed.
        harness: The value of the `kagent.dev/harness` label.
        agent_template: The value of the `kagent.dev/agent-template` label.
        is_managed: Whether its name, labels and annotations show that kagent-render generated it.
            Only such ActorTemplates are garbage-collected.
    """

    identity: ObjectIdentity
    spec_digest: str
    readiness: Readiness
    harness: str
    agent_template: str
    is_managed: bool


@dataclass(frozen=True, slots=True)
class LiveObject:
    """An Agent, Harness or AgentTemplate in the cluster. `spec_digest` is empty if the spec is invalid."""

    identity: ObjectIdentity
    spec_digest: str
    status: StatusFields
    owners: FieldOwners


@dataclass(frozen=True, slots=True)
class LivePool:
    """A WorkerPool in the cluster. ActorTemplates select it by its labels, not by its name."""

    identity: ObjectIdentity
    labels: Mapping[str, Any]


LiveResource = LiveTemplate | LiveObject | LivePool


def parse_resource(resource: ApiResource, value: object) -> LiveResource | None:
    """Parse an object, or return None if it lacks a valid namespace, name or UID."""
    if not isinstance(value, dict) or (identity := _parse_identity(value)) is None:
        return None
    match resource.kind:
        case "ActorTemplate":
            return _parse_template(identity, value)
        case "WorkerPool":
            return LivePool(identity, _labels(value))
        case _:
            return LiveObject(
                identity,
                object_digest(value),
                split_status(resource.kind, value.get("status")),
                parse_managed_fields(resource.kind, as_mapping(value.get("metadata")).get("managedFields")),
            )


def parse_readiness(status: object) -> Readiness:
    """Read readiness from `status.phase`, falling back to the `Ready` condition."""
    fields = as_mapping(status)
    match fields.get("phase"):
        case "Ready":
            return Readiness.READY
        case "Failed":
            return Readiness.FAILED
        case None | "":
            return Readiness.READY if _is_ready(fields.get("conditions")) else Readiness.PENDING
        case _:
            return Readiness.PENDING


def _is_ready(conditions: object) -> bool:
    return isinstance(conditions, list) and any(
        isinstance(condition, dict) and condition.get("type") == "Ready" and condition.get("status") == "True"
        for condition in conditions
    )


def _parse_template(identity: ObjectIdentity, value: Mapping[str, Any]) -> LiveTemplate:
    labels, spec = _labels(value), value.get("spec")
    harness, template = _as_string(labels.get(HARNESS)), _as_string(labels.get(AGENT_TEMPLATE))
    annotations = as_mapping(as_mapping(value.get("metadata")).get("annotations"))
    managed = (
        labels.get(MANAGED_BY) == "kagent"
        and labels.get(REVISION) == identity.name[-12:]
        and all(annotations.get(name) == text for name, text in _PRUNE_PROTECTION.items())
        and has_content_hash_name(identity.name, identity.namespace, harness, template, annotations, spec)
    )
    digest = actor_template_digest(spec)
    return LiveTemplate(identity, digest, parse_readiness(value.get("status")), harness, template, managed)


def _parse_identity(value: Mapping[str, Any]) -> ObjectIdentity | None:
    metadata = as_mapping(value.get("metadata"))
    namespace, name, uid = (_as_string(metadata.get(key)) for key in ("namespace", "name", "uid"))
    if not (is_dns_subdomain(namespace) and is_dns_subdomain(name) and uid):
        return None
    generation = metadata.get("generation")
    return ObjectIdentity(
        _as_string(value.get("apiVersion")),
        namespace,
        name,
        uid,
        _as_string(metadata.get("resourceVersion")),
        generation if isinstance(generation, int) and generation > 0 else 0,
        deleting=metadata.get("deletionTimestamp") is not None,
    )


def _labels(value: Mapping[str, Any]) -> Mapping[str, Any]:
    return as_mapping(as_mapping(value.get("metadata")).get("labels"))


def as_mapping(value: object) -> Mapping[str, Any]:
    """Return `value` if it is a dict, and an empty dict otherwise."""
    return value if isinstance(value, dict) else {}


def _as_string(value: object) -> str:
    return value if isinstance(value, str) and len(value) <= _MAX_STRING_CHARS else ""


def actor_template_digest(spec: object) -> str:
    """Return the digest of an ActorTemplate spec, or "" if it cannot be encoded as canonical JSON."""
    try:
        return json_digest(spec)
    except (CanonicalFormError, RecursionError):
        return ""


def has_content_hash_name(
    name: str,
    namespace: str,
    harness: str,
    template: str,
    annotations: Mapping[str, Any],
    spec: object,
) -> bool:
    """Check that an ActorTemplate's name ends with the hash that the renderer would compute for it."""
    path = annotations.get(BINDING_PATH, "")
    if not (harness and template and isinstance(path, str)):
        return False
    try:
        expected = identity_hash(namespace, harness, template, path, canonical_json(spec))
    except (CanonicalFormError, RecursionError):
        return False
    return name.endswith(f"-{expected}")


def object_digest(value: Mapping[str, Any]) -> str:
    """Return the digest of an object's spec with defaults applied, or "" if it is invalid."""
    metadata = value.get("metadata")
    if not isinstance(metadata, dict):
        return ""
    bare = {
        "apiVersion": value.get("apiVersion"),
        "kind": value.get("kind"),
        "metadata": {key: metadata.get(key) for key in ("name", "namespace")},
        "spec": value.get("spec"),
    }
    try:
        resource = decode_document(Document("", bare, _NoPositions())).resource
        return json_digest(resource.spec) if resource is not None else ""
    except (CanonicalFormError, RecursionError):
        return ""


class _NoPositions:
    """Dummy source positions for an object that did not come from a file."""

    def locate(self, field: FieldPath) -> tuple[int, int]:  # noqa: ARG002
        return 1, 1

    def locate_literal(self, field: FieldPath) -> tuple[int, int] | None:  # noqa: ARG002
        return None
