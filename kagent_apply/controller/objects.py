"""A status as pieces, each of which has one owner: a field, a condition by its type, a pair by its Harness.

Server-side apply tells owners apart just so: lists of conditions and of Harnesses are maps by these keys.

Which field manager owns which piece of a status (metadata.managedFields of server-side apply).

Objects as a cluster has them, read into the little that is needed; they may have any shape.

Digests of live specs, as locks have them of committed ones (DESIGN 13).
"""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, Any, Final

from kagent_render.api.decoding import decode_document
from kagent_render.api.syntax import is_dns_subdomain
from kagent_render.formats.document import Document
from kagent_render.formats.json import CanonicalFormError, canonical_json, json_digest
from kagent_render.target.ate_v1alpha1 import BINDING_PATH
from kagent_render.target.base import identity_hash

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kagent_apply.controller.client import ApiResource
    from kagent_render.diagnostics.model import FieldPath


StatusPath = tuple[str, ...]
"""A field by its name, or an item of a list by the list's name and the item's key."""

_STATUS_LISTS: Final[Mapping[str, Mapping[str, str]]] = {
    "Harness": {"conditions": "type"},
    "AgentTemplate": {"harnesses": "harness"},
}
"""By kind, the lists of its status and the keys of their items (facts 1.1, 1.2)."""

_STATUS_FIELDS: Final[Mapping[str, tuple[str, ...]]] = {
    "Harness": ("observedGeneration", "capabilities"),
    "AgentTemplate": ("observedGeneration",),
}
"""By kind, the other fields of its status."""

FIELD_MANAGER: Final = "kagent-apply"
"""The field manager of all that is written here."""

WHOLE_STATUS: Final[StatusPath] = ()
"""The path of a status that somebody owns as a whole."""

MANAGED_BY: Final = "app.kubernetes.io/managed-by"
HARNESS: Final = "kagent.dev/harness"
AGENT_TEMPLATE: Final = "kagent.dev/agent-template"
REVISION: Final = "kagent.dev/revision"
WORKER_POOL: Final = "kagent.dev/worker-pool"
_PRUNE_PROTECTION: Final = {
    "argocd.argoproj.io/sync-options": "Prune=false",
    "kustomize.toolkit.fluxcd.io/prune": "disabled",
}
_MAX_STRING_CHARS: Final = 1024

StatusFields = dict[StatusPath, Any]
"""What is at each path."""


def split_status(kind: str, status: object) -> StatusFields:
    """The pieces of a live status; what has another shape is left out."""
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
    """The status that consists of pieces, its lists in the order of their keys."""
    status: dict[str, Any] = {path[0]: value for path, value in fields.items() if len(path) == 1}
    for path in sorted(path for path in fields if len(path) > 1):
        status.setdefault(path[0], []).append(fields[path])
    return status


@dataclass(frozen=True, slots=True)
class FieldOwners:
    """The paths that are ours, and those of others with one of their names."""

    own: frozenset[StatusPath] = frozenset()
    others: Mapping[StatusPath, str] = field(default_factory=dict)

    def other_manager(self, path: StatusPath) -> str | None:
        """Who else owns a path; None where nobody does."""
        return self.others.get(WHOLE_STATUS, self.others.get(path))


def parse_managed_fields(kind: str, managed: object) -> FieldOwners:
    """The owners that an object's `managedFields` name; entries of another shape name none."""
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
    """The value of a list item's key, which is written as `k:{"type":"Ready"}`."""
    if not item.startswith("k:"):
        return None
    try:
        parsed = json.loads(item[2:])
    except (ValueError, RecursionError):
        return None
    value = parsed.get(key) if isinstance(parsed, dict) else None
    return value if isinstance(value, str) else None


class Readiness(StrEnum):
    """How far Substrate is with an ActorTemplate (facts 10.1)."""

    PENDING = "pending"
    READY = "ready"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class ObjectIdentity:
    """Which object it is, and which state of it: `generation` counts changes of its spec."""

    api_version: str
    namespace: str
    name: str
    uid: str
    resource_version: str
    generation: int
    deleting: bool = False


@dataclass(frozen=True, slots=True)
class LiveTemplate:
    """An ActorTemplate; `spec_digest` is what a lock would say of its spec, empty where none can.

    `harness` and `agent_template` are its labels. `is_ours`: the renderer wrote it, since its name is made of
    its content, and it is labelled and protected from pruning as the renderer does.
    """

    identity: ObjectIdentity
    spec_digest: str
    readiness: Readiness
    harness: str
    agent_template: str
    is_managed: bool


@dataclass(frozen=True, slots=True)
class LiveObject:
    """A Harness or an AgentTemplate; `spec_digest` is of its defaulted spec, empty where it is not valid.

    `status` has the pieces of its status that may be ours to write, `owners` say whose they are.
    """

    identity: ObjectIdentity
    spec_digest: str
    status: StatusFields
    owners: FieldOwners


@dataclass(frozen=True, slots=True)
class LivePool:
    """A WorkerPool, and the name by which actors select it; empty where it has none."""

    identity: ObjectIdentity
    selected_by: str = field(default="")


LiveResource = LiveTemplate | LiveObject | LivePool


def parse_resource(resource: ApiResource, value: object) -> LiveResource | None:
    """What is needed of an object; None where it has no identity."""
    if not isinstance(value, dict) or (identity := _parse_identity(value)) is None:
        return None
    match resource.kind:
        case "ActorTemplate":
            return _parse_template(identity, value)
        case "WorkerPool":
            return LivePool(identity, _as_string(_labels(value).get(WORKER_POOL)))
        case _:
            return LiveObject(
                identity,
                object_digest(value),
                split_status(resource.kind, value.get("status")),
                parse_managed_fields(resource.kind, as_mapping(value.get("metadata")).get("managedFields")),
            )


def parse_readiness(status: object) -> Readiness:
    """What the phase says, or where there is none the condition `Ready`."""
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
    return value if isinstance(value, dict) else {}


def _as_string(value: object) -> str:
    return value if isinstance(value, str) and len(value) <= _MAX_STRING_CHARS else ""


def actor_template_digest(spec: object) -> str:
    """The digest of an ActorTemplate's spec; empty where it has no canonical form."""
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
    """Whether the hash in an ActorTemplate's name is of its own identity and spec (DESIGN 12)."""
    path = annotations.get(BINDING_PATH, "")
    if not (harness and template and isinstance(path, str)):
        return False
    try:
        expected = identity_hash(namespace, harness, template, path, canonical_json(spec))
    except (CanonicalFormError, RecursionError):
        return False
    return name.endswith(f"-{expected}")


def object_digest(value: Mapping[str, Any]) -> str:
    """The digest of a Harness's or an AgentTemplate's spec with defaults; empty where it is not valid.

    What a server adds to the metadata is none of the spec, and a status neither.
    """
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
    """A live object is in no file."""

    def locate(self, field: FieldPath) -> tuple[int, int]:  # noqa: ARG002
        return 1, 1

    def locate_literal(self, field: FieldPath) -> tuple[int, int] | None:  # noqa: ARG002
        return None
