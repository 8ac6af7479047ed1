"""Generate JSON Schemas of manifests for editors and linters.

The schemas accept every manifest that `kagent-render check` accepts, unless it sets a field to null. They
miss some errors that the command finds, such as duplicate names and references to missing objects.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from kagent_render.api.base import CrossFieldRule, StrictModel, StringCheck
from kagent_render.api.crd import MAX_PLUGIN_NAME_LENGTH, PLUGIN_NAME
from kagent_render.api.decoding import KIND_VERSIONS, METADATA_FIELDS
from kagent_render.api.hub import KAGENT_V1, NAMESPACED_REFERENCES
from kagent_render.api.model_schema import PRESERVE_UNKNOWN_FIELDS, Schema, build_model_schema, map_subschemas
from kagent_render.api.paths import CONFIG_API_VERSION, CONFIG_KIND
from kagent_render.api.renderconfig import InUseSpec, RenderConfigSpec
from kagent_render.api.syntax import DNS_LABEL, DNS_SUBDOMAIN, LABEL_KEY, LABEL_VALUE, MAX_LABEL_KEY_LENGTH

DRAFT: Final = "http://json-schema.org/draft-07/schema#"
"""Draft 7 is the newest version that YAML editors widely support."""

_SPACE: Final = re.compile(r"\[:space:\]")


_LABELS: Final[Schema] = {
    "description": "Labels that selectors can match.",
    "type": "object",
    "propertyNames": {"maxLength": MAX_LABEL_KEY_LENGTH, "pattern": LABEL_KEY},
    "additionalProperties": {"type": "string", "maxLength": 63, "pattern": LABEL_VALUE},
}

FREE_METADATA: Final[Schema] = {"description": "Not validated.", "type": "object"}
"""Schema for the metadata of a RenderConfig, which is not validated."""

COMBINED_SCHEMA_FILE: Final = "all.json"
"""Name of the schema file that covers all kinds."""


_KNOWN_METADATA: Final[Schema] = {
    "name": {
        "description": "The object's name.",
        "type": "string",
        "minLength": 1,
        "maxLength": 253,
        "pattern": DNS_SUBDOMAIN,
    },
    "namespace": {
        "description": "The object's namespace. Referenced objects must be in the same namespace.",
        "type": "string",
        "pattern": DNS_LABEL,
    },
    "labels": _LABELS,
    "annotations": {
        "description": "Arbitrary metadata for other tools.",
        "type": "object",
        "additionalProperties": {"type": "string"},
    },
}

METADATA: Final[Schema] = {
    "description": "Standard Kubernetes object metadata.",
    "type": "object",
    "properties": {**{field: {} for field in METADATA_FIELDS}, **_KNOWN_METADATA},
    "required": ["name"],  # An overlay or a deployer may supply the namespace.
    "additionalProperties": False,
}
"""Schema for the metadata of a namespaced object."""

_IN_USE_METADATA: Final[Schema] = {**METADATA, "required": ["namespace"]}
_PLUGIN_METADATA: Final[Schema] = {
    **METADATA,
    "properties": {
        **METADATA["properties"],
        "name": {
            **METADATA["properties"]["name"],
            "maxLength": MAX_PLUGIN_NAME_LENGTH,
            "pattern": PLUGIN_NAME,
        },
    },
}


@dataclass(frozen=True, slots=True)
class KindSchema:
    """The JSON Schema of one version of a kind."""

    api_version: str
    kind: str
    schema: Schema

    @property
    def path(self) -> str:
        """The schema's file path as kubeconform expects it, such as `kagent.dev/harness_v1alpha3.json`."""
        group, _, version = self.api_version.partition("/")
        return f"{group}/{self.kind.lower()}_{version}.json"


def list_schemas(kind: str | None = None) -> list[KindSchema]:
    """List the schemas of one kind or all kinds, sorted by kind and version."""
    schemas = [*_build_resource_schemas(), *_build_renderer_schemas()]
    chosen = [entry for entry in schemas if kind in (None, entry.kind)]
    return sorted(chosen, key=lambda entry: (entry.kind, entry.api_version))


def build_schema(kind: str | None = None) -> Schema:
    """Build a single schema that covers every version of one kind, or of all kinds."""
    schemas = list_schemas(kind)
    if len(schemas) == 1:
        return _add_title(schemas[0].schema, schemas[0].kind)
    return _build_union_schema(
        {(entry.api_version, entry.kind): entry.schema for entry in schemas}, _title(kind)
    )


def build_schema_files() -> Mapping[str, Schema]:
    """Build all schema files, keyed by relative path."""
    single = {entry.path: _add_title(entry.schema, entry.kind) for entry in list_schemas()}
    return {**single, COMBINED_SCHEMA_FILE: build_schema()}


def _title(kind: str | None) -> str:
    return kind or "Manifests that kagent-render reads"


def _build_resource_schemas() -> Iterator[KindSchema]:
    for (version, kind), kind_version in KIND_VERSIONS.items():
        spec = build_model_schema(kind_version.model)
        if version == KAGENT_V1:
            spec = _allow_reference_namespaces(spec)
        spec = _convert_for_editors(spec)
        metadata = METADATA if kind_version.validates_name else _PLUGIN_METADATA
        yield KindSchema(version, kind, _build_manifest_schema(version, kind, spec, metadata))


def _allow_reference_namespaces(schema: Schema) -> Schema:
    """Add `namespace` to kagent 1.0's references. The models omit it, because validation removes it."""
    schema = map_subschemas(schema, _allow_reference_namespaces)
    namespace = {"description": "If set, it must be this object's own namespace.", "type": "string"}
    for name, field in schema.get("properties", {}).items():
        if name in NAMESPACED_REFERENCES:
            field["properties"]["namespace"] = namespace
    return schema


def _build_renderer_schemas() -> Iterator[KindSchema]:
    for kind, model, metadata in (
        (CONFIG_KIND, RenderConfigSpec, FREE_METADATA),
        ("InUse", InUseSpec, _IN_USE_METADATA),
    ):
        spec = build_editor_schema(model)
        schema = _build_manifest_schema(CONFIG_API_VERSION, kind, spec, metadata)
        yield KindSchema(CONFIG_API_VERSION, kind, schema)


def build_editor_schema(model: type[StrictModel]) -> Schema:
    """Build the JSON Schema of a model."""
    return _convert_for_editors(build_model_schema(model))


def _build_manifest_schema(api_version: str, kind: str, spec: Schema, metadata: Schema) -> Schema:
    required = ["apiVersion", "kind", *(["metadata"] if "required" in metadata else []), "spec"]
    return {
        "description": spec["description"],
        "type": "object",
        "properties": {
            "apiVersion": {"const": api_version},
            "kind": {"const": kind},
            "metadata": metadata,
            "spec": spec,
            **({} if metadata is FREE_METADATA else {"status": {"description": "Not validated."}}),
        },
        "required": required,
        "additionalProperties": False,
    }


def _build_union_schema(schemas: Mapping[tuple[str, str], Schema], title: str) -> Schema:
    """Combine JSON Schemas into one that picks the right schema by a manifest's `apiVersion` and `kind`.

    The combined schema rejects unknown versions of a known kind, and accepts any manifest of another kind.
    """
    names = {(version, kind): _definition_name(version, kind) for version, kind in schemas}
    branches = [
        _if_then(
            {"apiVersion": {"const": version}, "kind": {"const": kind}}, {"$ref": f"#/definitions/{name}"}
        )
        for (version, kind), name in names.items()
    ]
    list_branch = _if_then({"kind": {"const": "List"}}, {"properties": {"items": {"items": {"$ref": "#"}}}})
    return {
        "$schema": DRAFT,
        "title": title,
        "allOf": [*branches, *_restrict_versions(schemas), list_branch],
        "definitions": {name: schemas[key] for key, name in names.items()},
    }


def _add_title(schema: Schema, title: str) -> Schema:
    return {"$schema": DRAFT, "title": title, **schema}


def _restrict_versions(keys: Iterable[tuple[str, str]]) -> list[Schema]:
    known: dict[tuple[str, str], list[str]] = {}
    for version, kind in keys:
        known.setdefault((version.partition("/")[0], kind), []).append(version)
    return [
        _if_then(
            {"apiVersion": {"pattern": f"^{_escape_group(group)}/"}, "kind": {"const": kind}},
            {"properties": {"apiVersion": {"enum": versions}}},
        )
        for (group, kind), versions in known.items()
    ]


def _escape_group(group: str) -> str:
    """Escape an API group for use in a JSON Schema `pattern`.

    `re.escape` is unsuitable because it escapes hyphens, which JSON Schema's regex dialect does not allow.
    """
    return group.replace(".", r"\.")


def _if_then(properties: Schema, then: Schema) -> Schema:
    return {"if": {"type": "object", "properties": properties, "required": [*properties]}, "then": then}


def _definition_name(api_version: str, kind: str) -> str:
    return f"{kind}.{api_version.replace('/', '.')}"


def _convert_for_editors(schema: Schema) -> Schema:
    found = map_subschemas(schema, _convert_for_editors)
    rules: list[CrossFieldRule | StringCheck] = found.pop("rules", [])
    kept = {key: value for key, value in found.items() if not key.startswith("x-kubernetes-")}
    if "`" in kept.get("description", ""):
        kept["markdownDescription"] = kept["description"]  # `description` is shown as plain text
    if kept.get("type") == "object" and PRESERVE_UNKNOWN_FIELDS not in found:
        kept.setdefault("additionalProperties", False)
    if found.get("x-kubernetes-list-type") == "set":
        kept["uniqueItems"] = True
    if "x-kubernetes-int-or-string" in found:
        kept["type"] = [alternative["type"] for alternative in kept.pop("anyOf")]
    if "pattern" in kept:
        kept["pattern"] = _SPACE.sub(r"\\s", kept["pattern"].replace("[^[:space:]", r"[^\s"))
    return _merge_keywords(kept, [dict(rule.schema) for rule in rules if rule.schema])


def _merge_keywords(schema: Schema, keyword_sets: list[dict[str, Any]]) -> Schema:
    """Add validation rules to a JSON Schema, using `allOf` where one would overwrite an existing keyword."""
    conflicting = [keywords for keywords in keyword_sets if not schema.keys().isdisjoint(keywords)]
    for keywords in keyword_sets:
        if keywords in conflicting:
            continue
        if schema.keys().isdisjoint(keywords):
            schema = {**schema, **keywords}
        else:
            conflicting.append(keywords)
    return {**schema, "allOf": conflicting} if conflicting else schema
