"""Generate the CustomResourceDefinitions for Harness, AgentTemplate and AgentPlugin.

Each CRD serves one version; see `docs/design/decisions/crds-serve-one-version.md`. The status models mirror
upstream so that controllers can write status. The renderer uses them only to build schemas.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated, Any, Final, Literal

from pydantic import Field

from kagent_render.api.base import CrossFieldRule, Format, ListMap, ListSet, Name, StrictModel, StringCheck
from kagent_render.api.decoding import KIND_VERSIONS, list_api_versions
from kagent_render.api.hub import KUBEAGENTS_GROUP
from kagent_render.api.model_schema import Schema, build_model_schema, map_subschemas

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
"""The longest plugin name for which the volume name `plugin-<name>` fits in 63 characters."""

PROTECTION_ANNOTATIONS: Final[Mapping[str, str]] = {
    # Deleting a CRD deletes all of its objects.
    "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
    "kustomize.toolkit.fluxcd.io/prune": "disabled",
    # Flux creates a missing CRD but does not overwrite an existing one.
    "kustomize.toolkit.fluxcd.io/ssa": "IfNotPresent",
}
"""Annotations that stop GitOps tools from deleting a CRD, and stop Flux from replacing one."""


class StatusCondition(StrictModel):
    """A standard Kubernetes status condition."""

    type: Annotated[str, Field(max_length=316, pattern=_TYPE)]
    """Type of the condition."""
    status: Literal["True", "False", "Unknown"]
    """Status of the condition."""
    reason: Annotated[str, Field(min_length=1, max_length=1024, pattern=_REASON)]
    """Machine-readable reason for the last transition."""
    message: Annotated[str, Field(max_length=32768)]
    """Human-readable details about the last transition."""
    last_transition_time: Time
    """Time at which the status last changed."""
    observed_generation: Annotated[int, Field(ge=0), Format("int64")] | None = None
    """The `metadata.generation` that the condition is based on."""


class Capabilities(StrictModel):
    """Features that the runtime supports."""

    version: Name
    """Version of the capability record."""
    native_agent_tools: bool
    """Whether Shared sub-agents are supported."""
    max_native_agent_depth: Annotated[int, Field(ge=0), Format("int32")]
    """Maximum nesting depth of Shared sub-agents."""
    dedicated_agent_tools: bool
    """Whether Dedicated sub-agents are supported."""
    mcp_injection: bool
    """Whether agents can use MCP servers."""
    streaming: bool
    """Whether responses can be streamed."""
    interruption: bool
    """Whether a run can be interrupted."""
    input_required: bool
    """Whether a run can ask for input."""
    approvals: bool
    """Whether a run can ask for approval."""
    input_modalities: Modalities | None = None
    """Supported input media types."""
    output_modalities: Modalities | None = None
    """Supported output media types."""
    resume: bool
    """Whether a suspended agent can be resumed."""
    checkpoint: bool
    """Whether a run can be saved and forked."""


class HarnessStatus(StrictModel):
    """Observed state of a Harness."""

    observed_generation: Generation | None = None
    """Most recent generation observed by the controller."""
    capabilities: Capabilities | None = None
    """Features that the runtime supports."""
    conditions: Annotated[list[StatusCondition], Field(max_length=8), ListMap("type")] | None = None
    """Health of the runtime and its dependencies."""


class AgentTemplateHarness(StrictModel):
    """State of the template on one Harness."""

    harness: Name
    """Name of the Harness."""
    desired_revision: Name
    """Revision that corresponds to the current spec."""
    latest_successful_revision: Name | None = None
    """Most recent revision that was prepared successfully."""
    conditions: Annotated[list[StatusCondition], Field(max_length=4), ListMap("type")] | None = None
    """Progress of preparing the desired revision."""


class AgentTemplateStatus(StrictModel):
    """Observed state of an AgentTemplate."""

    observed_generation: Generation | None = None
    """Most recent generation observed by the controller."""
    harnesses: Annotated[list[AgentTemplateHarness], ListMap("harness")] | None = None
    """State of the template on each Harness that admits it."""


class AgentPluginStatus(StrictModel):
    """Observed state of an AgentPlugin."""

    observed_generation: Generation | None = None
    """Most recent generation observed by the controller."""
    phase: str | None = None
    """Summary of the plugin's state, such as `Ready` or `Degraded`."""
    target_agents: list[str] | None = None
    """PlatformAgents that the plugin is installed in."""
    last_updated: Time | None = None
    """Time of the last status update."""
    conditions: Annotated[list[StatusCondition], ListMap("type")] | None = None
    """Detailed status conditions."""


_PLUGIN_NAME_RULES: Final = (
    {
        "message": "an AgentPlugin name must start with a letter and use only lowercase letters and digits",
        "rule": f"self.metadata.name.matches('{PLUGIN_NAME}')",
    },
    {
        "message": f"an AgentPlugin name must have at most {MAX_PLUGIN_NAME_LENGTH} characters",
        "rule": f"self.metadata.name.size() <= {MAX_PLUGIN_NAME_LENGTH}",
    },
)


@dataclass(frozen=True, slots=True)
class CrdInfo:
    """The parts of a CRD that cannot be derived from the model of `spec`."""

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
        "A plugin for a PlatformAgent, packaged as an OCI image.",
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
        "An agent's model, prompt and tools.",
        AgentTemplateStatus,
        categories=("kagent",),
    ),
    "Harness": CrdInfo(
        "kagent.dev",
        "harnesses",
        "A runtime for agents, with its image and infrastructure settings.",
        HarnessStatus,
        categories=("kagent",),
        columns=(_READY, _AGE),
    ),
}
"""The CRDs that can be generated, by kind."""


def list_crd_versions(kind: str) -> list[str]:
    """List the versions of a kind, newest first."""
    group = CRDS[kind].group
    return sorted((found.rpartition("/")[2] for found in list_api_versions(group, kind)), reverse=True)


def build_crd(kind: str, served: str | None = None) -> Schema:
    """Build a CRD that serves and stores the version `served`, or the newest version by default."""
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
            "apiVersion": {"description": "The API version of the object.", "type": "string"},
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
    """Build the Kubernetes structural schema of a model, with its rules expressed in CEL."""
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
    """Convert a rule to an entry of `x-kubernetes-validations`."""
    validation: Schema = {"message": rule.message, "rule": rule.cel}
    if isinstance(rule, CrossFieldRule) and rule.field:
        return {"fieldPath": "".join(f".{step}" for step in rule.field), **validation}
    return validation
