"""Serialize validated manifests for the render cache, so that unchanged manifests are not validated again."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import Any, Final

from kagent_render.common.formats.document import Document
from kagent_render.manifests import hub

_RESOURCES: Final = (
    *(hub.Harness, hub.AgentTemplate, hub.ModelConfig, hub.McpServer, hub.ConfigMap),
    *(hub.Agent, hub.EgressPolicy, hub.AgentPlugin, hub.PlatformAgent),
)
_NESTED_TYPES: Final = (
    hub.LabelRequirement,
    hub.LabelSelector,
    hub.SecretKeyRef,
    hub.EnvEntry,
    hub.OciSource,
    hub.GitSource,
    hub.S3Source,
    hub.ArtifactSource,
    hub.McpBinding,
    hub.AgentBinding,
    hub.ConfigMapKeyRef,
    hub.PromptSource,
    hub.Skill,
    hub.PluginBundle,
    hub.Header,
    hub.Tls,
    hub.ActorJwt,
    hub.Memory,
    hub.Compaction,
    hub.EgressDestination,
    hub.PluginEnvVar,
    hub.ProfileLimits,
    hub.GoogleChat,
    hub.Slack,
)
_ENUMS: Final = (hub.Variant, hub.Isolation, hub.McpProtocol)
_JSON_TYPES: Final = (str, bool, int, float, dict, type(None))

_RESOURCES_BY_NAME: Final = {kind.__name__: kind for kind in _RESOURCES}
_CONSTRUCTORS: Final[dict[str, Callable[..., Any]]] = {
    "tuple": lambda *items: items,
    "frozenset": lambda *items: frozenset(items),
    "dict": lambda *items: dict(items),
    **{kind.__name__: kind for kind in (*_NESTED_TYPES, *_ENUMS)},
}
_FIELDS: Final = {
    kind: tuple(field.name for field in dataclasses.fields(kind)) for kind in (*_RESOURCES, *_NESTED_TYPES)
}
_DOCUMENT_FIELDS: Final = ("ref", "document")


def serialize_resource(resource: hub.Resource) -> list[Any]:
    """Convert a validated object to JSON-compatible data for the cache, leaving out the raw manifest.

    Raises:
        TypeError: The resource is a Secret, or its `ref` differs from that of its source document.
    """
    kind = type(resource)
    if kind not in _RESOURCES or resource.ref != resource.document.ref:
        raise TypeError(f"cannot serialize this {kind.__name__}")
    names = (name for name in _FIELDS[kind] if name not in _DOCUMENT_FIELDS)
    return [kind.__name__, *(_serialize(getattr(resource, name)) for name in names)]


def deserialize_resource(value: list[Any], document: Document) -> hub.Resource:
    """Rebuild a resource from the result of `serialize_resource`."""
    name, spec, *fields = value
    return _RESOURCES_BY_NAME[name](
        document.ref, spec, document, *(_deserialize(item, document) for item in fields)
    )


def _serialize(value: Any) -> Any:
    """Make a value JSON-compatible, recording types that JSON lacks: `(1, 2)` becomes `["tuple", 1, 2]`."""
    kind = type(value)
    if kind is dict and any(type(item) in _FIELDS for item in value.values()):
        return ["dict", *map(_serialize, value.items())]
    if kind in _JSON_TYPES:
        return value
    if kind is tuple:
        return ["tuple", *map(_serialize, value)]
    if kind is frozenset:
        return ["frozenset", *map(_serialize, sorted(value))]
    if kind in _RESOURCES:  # the inline template of an Agent
        return serialize_resource(value)
    if kind in _ENUMS:
        return [kind.__name__, value.value]
    return [kind.__name__, *(_serialize(getattr(value, name)) for name in _FIELDS[kind])]


def _deserialize(value: Any, document: Document) -> Any:
    if type(value) is not list:
        return value
    if value[0] in _RESOURCES_BY_NAME:
        return deserialize_resource(value, document)
    return _CONSTRUCTORS[value[0]](*[_deserialize(item, document) for item in value[1:]])
