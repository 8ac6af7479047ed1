"""What controllers report of Harnesses, AgentTemplates and AgentPlugins; nothing here reads it.

CustomResourceDefinitions of the kinds that are ours to define, from their models.

A resource without a conversion webhook has one schema: an API server changes nothing but `apiVersion` between
two versions, and drops what the stored one does not know. So one version is served and stored, and any other
is listed with its schema and not served.

The structural schema of an edge model: what an API server enforces (apiextensions.k8s.io/v1).
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Annotated, Any, Final, Literal

from pydantic import Field

from kagent_render.api.base import CrossFieldRule, Format, ListMap, ListSet, Name, StrictModel, StringCheck
from kagent_render.api.decoding import KIND_VERSIONS, list_api_versions
from kagent_render.api.hub import KUBEAGENTS_GROUP
from kagent_render.api.model_schema import Schema, build_model_schema, map_subschemas

if TYPE_CHECKING:
    from collections.abc import Mapping


_REASON = r"^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$"
_TYPE = (
    r"^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?"
    r"(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$"
)

Generation = Annotated[int, Format("int64")]
Time = Annotated[str, Format("date-time")]


Modalities = Annotated[list[str], Field(max_length=16), ListSet()]

_READY: Final = {
    "jsonPath": ".status.conditions[?(@.type=='Ready')].status",
    "name": "Ready",
    "type": "string",
}
_AGE: Final = {"jsonPath": ".metadata.creationTimestamp", "name": "Age", "type": "date"}

PLUGIN_NAME: Final = "^[a-z][a-z0-9]*$"
MAX_PLUGIN_NAME_LENGTH: Final = 56
"""What the operator can make a folder, a module and a volume of."""

PROTECTION_ANNOTATIONS: Final[Mapping[str, str]] = {
    # Who deletes the definition of a resource deletes its objects.
    "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
    "kustomize.toolkit.fluxcd.io/prune": "disabled",
    # Flux makes what is missing, and leaves alone what someone else made.
    "kustomize.toolkit.fluxcd.io/ssa": "IfNotPresent",
}
"""Annotations that keep GitOps tools from removing a definition, and Flux from replacing one."""


class StatusCondition(StrictModel):
    """One aspect of the object's state (meta.k8s.io/v1 Condition)."""

    type: Annotated[str, Field(max_length=316, pattern=_TYPE)]
    """The aspect."""
    status: Literal["True", "False", "Unknown"]
    """Whether it holds."""
    reason: Annotated[str, Field(min_length=1, max_length=1024, pattern=_REASON)]
    """Why, in one word."""
    message: Annotated[str, Field(max_length=32768)]
    """Why, in a sentence."""
    last_transition_time: Time
    """Since when."""
    observed_generation: Annotated[int, Field(ge=0), Format("int64")] | None = None
    """The generation that it was found for."""


class Capabilities(StrictModel):
    """What the runtime can do, from a controller's catalog."""

    version: Name
    """The version of the record."""
    native_agent_tools: bool
    """Whether agents run in their parent's runtime."""
    max_native_agent_depth: Annotated[int, Field(ge=0), Format("int32")]
    """How deep such agents nest."""
    dedicated_agent_tools: bool
    """Whether agents of runtimes of their own can be called."""
    mcp_injection: bool
    """Whether MCP servers reach the agent."""
    streaming: bool
    """Whether answers stream."""
    interruption: bool
    """Whether a run can be interrupted."""
    input_required: bool
    """Whether a run can ask for input."""
    approvals: bool
    """Whether a run can ask for approval."""
    input_modalities: Modalities | None = None
    """The media types that it takes."""
    output_modalities: Modalities | None = None
    """The media types that it gives."""
    resume: bool
    """Whether a suspended agent resumes."""
    checkpoint: bool
    """Whether a run can be saved and forked."""


class HarnessStatus(StrictModel):
    """What a controller found out about a Harness."""

    observed_generation: Generation | None = None
    """The generation that was looked at last."""
    capabilities: Capabilities | None = None
    """What the runtime can do."""
    conditions: Annotated[list[StatusCondition], Field(max_length=8), ListMap("type")] | None = None
    """The health of the runtime and of what it needs."""


class AgentTemplateHarness(StrictModel):
    """A pair: the template in one of the Harnesses that admit it."""

    harness: Name
    """The Harness."""
    desired_revision: Name
    """The revision of the template as it is now."""
    latest_successful_revision: Name | None = None
    """The revision that serves."""
    conditions: Annotated[list[StatusCondition], Field(max_length=4), ListMap("type")] | None = None
    """How far its preparation came."""


class AgentTemplateStatus(StrictModel):
    """What a controller made of an AgentTemplate."""

    observed_generation: Generation | None = None
    """The generation that was looked at last."""
    harnesses: Annotated[list[AgentTemplateHarness], ListMap("harness")] | None = None
    """The template's pairs."""


class AgentPluginStatus(StrictModel):
    """What the operator made of an AgentPlugin."""

    observed_generation: Generation | None = None
    """The generation that was looked at last."""
    phase: str | None = None
    """The state in one word."""
    target_agents: list[str] | None = None
    """The PlatformAgents that have the plugin."""
    last_updated: Time | None = None
    """When the operator looked last."""
    conditions: Annotated[list[StatusCondition], ListMap("type")] | None = None
    """The state by aspects."""


_PLUGIN_NAME_RULES: Final = (
    {
        "message": "the name of an AgentPlugin must be lower-case letters and digits after a letter",
        "rule": f"self.metadata.name.matches('{PLUGIN_NAME}')",
    },
    {
        "message": f"the name of an AgentPlugin must have at most {MAX_PLUGIN_NAME_LENGTH} characters",
        "rule": f"self.metadata.name.size() <= {MAX_PLUGIN_NAME_LENGTH}",
    },
)


@dataclass(frozen=True, slots=True)
class CrdInfo:
    """What a CustomResourceDefinition says beside the schema of `spec`."""

    group: str
    plural: str
    description: str
    status: type[StrictModel]
    categories: tuple[str, ...] = ()
    short_names: tuple[str, ...] = ()
    columns: tuple[Mapping[str, str], ...] = (_AGE,)
    rules: tuple[Mapping[str, str], ...] = ()
    requires_spec: bool = True


CRDS: Final[Mapping[str, CrdInfo]] = {
    "AgentPlugin": CrdInfo(
        KUBEAGENTS_GROUP,
        "agentplugins",
        "An extension of one PlatformAgent, delivered as an image.",
        AgentPluginStatus,
        short_names=("ap",),
        columns=(
            {"jsonPath": ".spec.targetProfile", "name": "Profile", "type": "string"},
            {"jsonPath": ".status.phase", "name": "Phase", "type": "string"},
            _AGE,
        ),
        rules=_PLUGIN_NAME_RULES,
        requires_spec=False,
    ),
    "AgentTemplate": CrdInfo(
        "kagent.dev",
        "agenttemplates",
        "What an agent is: its model, its prompt and its tools.",
        AgentTemplateStatus,
        categories=("kagent",),
    ),
    "Harness": CrdInfo(
        "kagent.dev",
        "harnesses",
        "What runs agents: a runtime with its image and its infrastructure policy.",
        HarnessStatus,
        categories=("kagent",),
        columns=(_READY, _AGE),
    ),
}
"""The kinds that have a definition here, by name."""


def list_crd_versions(kind: str) -> list[str]:
    """The versions of a kind, the newest first."""
    group = CRDS[kind].group
    return sorted((found.rpartition("/")[2] for found in list_api_versions(group, kind)), reverse=True)


def build_crd(kind: str, served: str | None = None) -> Schema:
    """The CustomResourceDefinition of `kind` that serves and stores `served`, else the newest version."""
    definition, known = CRDS[kind], list_crd_versions(kind)
    chosen = served if served in known else known[0]
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {
            "annotations": dict(PROTECTION_ANNOTATIONS),
            "name": f"{definition.plural}.{definition.group}",
        },
        "spec": {
            "group": definition.group,
            "names": _build_names(kind, definition),
            "scope": "Namespaced",
            "versions": [_build_version(kind, definition, name, served=name == chosen) for name in known],
        },
    }


def _build_names(kind: str, definition: CrdInfo) -> Schema:
    return {
        **({"categories": [*definition.categories]} if definition.categories else {}),
        "kind": kind,
        "listKind": f"{kind}List",
        "plural": definition.plural,
        **({"shortNames": [*definition.short_names]} if definition.short_names else {}),
        "singular": kind.lower(),
    }


def _build_version(kind: str, definition: CrdInfo, name: str, *, served: bool) -> Schema:
    return {
        "additionalPrinterColumns": [dict(column) for column in definition.columns],
        "name": name,
        "schema": {"openAPIV3Schema": _build_object_schema(kind, definition, name)},
        "served": served,
        "storage": served,
        "subresources": {"status": {}},
    }


def _build_object_schema(kind: str, definition: CrdInfo, version: str) -> Schema:
    spec = KIND_VERSIONS[f"{definition.group}/{version}", kind].model
    schema: dict[str, Any] = {
        "description": definition.description,
        "type": "object",
        "properties": {
            "apiVersion": {"description": "The version that the object is written in.", "type": "string"},
            "kind": {"description": "The kind of the object.", "type": "string"},
            "metadata": {"type": "object"},
            "spec": build_structural_schema(spec),
            "status": build_structural_schema(definition.status),
        },
    }
    if definition.requires_spec:
        schema["required"] = ["spec"]
    if definition.rules:
        schema["x-kubernetes-validations"] = [dict(rule) for rule in definition.rules]
    return schema


def build_structural_schema(model: type[StrictModel]) -> Schema:
    """The schema of a block, its rules in CEL; a rule that has no CEL and no keywords is left out."""
    return _to_structural(build_model_schema(model))


def _to_structural(schema: Schema) -> Schema:
    result = map_subschemas(schema, _to_structural)
    result.pop("propertyNames", None)
    rules: list[CrossFieldRule | StringCheck] = result.pop("rules", [])
    for rule in rules:
        if rule.cel is None:
            result.update(rule.schema)
    validations = [_to_cel_validation(rule) for rule in rules if rule.cel is not None]
    return {**result, "x-kubernetes-validations": validations} if validations else result


def _to_cel_validation(rule: CrossFieldRule | StringCheck) -> Schema:
    """The rule as an API server has it; it reports what is wrong at the field that we report it at."""
    validation: Schema = {"message": rule.message, "rule": rule.cel}
    if isinstance(rule, CrossFieldRule) and rule.field:
        return {"fieldPath": "".join(f".{step}" for step in rule.field), **validation}
    return validation
