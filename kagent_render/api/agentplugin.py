"""One environment variable of a container: core/v1 EnvVar, with what the validation of a pod asks of it.

AgentPlugin as kube-agents' custom resource definition has it: `kubeagents.x-k8s.io/v1alpha1`.
"""

import re
from collections.abc import Mapping
from typing import Annotated, Any, Final, Literal

from pydantic import AfterValidator, Field

from kagent_render.api import hub
from kagent_render.api.base import (
    MAX_URL_LENGTH,
    CrossFieldRule,
    CustomMessage,
    EmptyAsAbsent,
    IntOrString,
    Multiline,
    NoUserinfoInImage,
    ObjectName,
    Reference,
    Sensitive,
    StrictModel,
    StringCheck,
    exactly_one,
)
from kagent_render.formats.document import Document

_QUANTITY: Final = (
    r"^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))"
    r"(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$"
)
_ENV_NAME: Final = re.compile("[ -<>-~]+")

ENV_SOURCES: Final = ("configMapKeyRef", "fieldRef", "fileKeyRef", "resourceFieldRef", "secretKeyRef")
"""The sources of a variable's value, of which there is one."""
VariableName = Annotated[
    str,
    StringCheck(
        "the name of a variable must be printable ASCII characters other than `=`",
        is_valid=lambda name: _ENV_NAME.fullmatch(name) is not None,
        hint="use letters, digits and `_`",
        schema={"pattern": "^[ -<>-~]+$"},
    ),
]

_DEFAULT_PROFILE_HINT: Final = "remove `targetProfile` to install into the default profile"
_INVALID_PROFILE: Final = CustomMessage(
    "the profile must be named with lower-case letters, digits and `-`, beginning with a letter or digit",
    hint="write the name of the Hermes profile, such as `platform`",
)


def _validate_quantity(value: object) -> object:
    is_integer = isinstance(value, int) and not isinstance(value, bool)
    if not is_integer and not (isinstance(value, str) and re.fullmatch(_QUANTITY, value)):
        raise ValueError("not a quantity")
    return value


Quantity = Annotated[
    Any,
    AfterValidator(_validate_quantity),
    IntOrString(_QUANTITY),
    CustomMessage("the value must be a quantity", hint="write a number with an optional unit, such as `1Mi`"),
]


class KeySelector(Reference):
    """A key of a Secret or ConfigMap of the same namespace."""

    name: str = ""
    """The object's name."""
    key: str
    """The key whose value is taken."""
    optional: bool | None = None
    """Whether the object or its key may be missing."""

    atomic = True


class FieldSelector(StrictModel):
    """A field of the pod."""

    api_version: str | None = None
    """The version that the path is of; `v1` unless told."""
    field_path: str
    """The field, such as `metadata.name`."""

    atomic = True


class FileKeySelector(StrictModel):
    """A key of an env file in one of the pod's volumes."""

    key: str
    """The key in the file."""
    path: str
    """The file's path in the volume."""
    volume_name: str
    """The volume."""
    optional: bool = False
    """Whether the file or its key may be missing."""

    atomic = True


class ResourceFieldSelector(StrictModel):
    """A limit or request of a container."""

    container_name: str | None = None
    """The container."""
    divisor: Quantity | None = None
    """The unit that the value is given in."""
    resource: str
    """The limit or request, such as `limits.cpu`."""

    atomic = True


class EnvVarSource(StrictModel):
    """Where a variable's value comes from."""

    config_map_key_ref: KeySelector | None = None
    """A key of a ConfigMap."""
    field_ref: FieldSelector | None = None
    """A field of the pod."""
    file_key_ref: FileKeySelector | None = None
    """A key of an env file."""
    resource_field_ref: ResourceFieldSelector | None = None
    """A limit or request of a container."""
    secret_key_ref: KeySelector | None = None
    """A key of a Secret."""

    rules = (exactly_one(*ENV_SOURCES),)


class EnvVar(StrictModel):
    """A literal or a source; an empty literal may stand beside a source."""

    name: VariableName
    """The variable's name."""
    value: str | None = None
    """A literal; this, or `valueFrom`."""
    value_from: EnvVarSource | None = None
    """Where the value comes from; this, or `value`."""

    rules = (
        CrossFieldRule(
            "`valueFrom` must not be set where `value` is not empty",
            is_valid=lambda block: not (block.get("value") and block.get("valueFrom")),
            reads=("value", "valueFrom"),
            field=("valueFrom",),
            hint="remove `value` or `valueFrom`",
            cel="!has(self.valueFrom) || !has(self.value) || self.value == ''",
            schema={"not": {"required": ["value", "valueFrom"], "properties": {"value": {"minLength": 1}}}},
        ),
    )


Environment = Annotated[list[EnvVar], Field(max_length=1000), Sensitive()]

TargetProfile = Annotated[
    str,
    Field(max_length=63, pattern=r"^[a-z0-9][a-z0-9-]*$"),
    _INVALID_PROFILE,
    EmptyAsAbsent("`targetProfile` must not be empty", hint=_DEFAULT_PROFILE_HINT),
    StringCheck(
        "`targetProfile` must not be `default`, whose home is no profile's directory",
        is_valid=lambda name: name != "default",
        hint=_DEFAULT_PROFILE_HINT,
        cel="self != 'default'",
        schema={"not": {"const": "default"}},
    ),
]


class AgentPluginSpec(StrictModel):
    """An extension of one PlatformAgent."""

    agent_ref: Annotated[str, ObjectName()]
    """The name of the PlatformAgent that is extended."""
    image: Annotated[str, Field(max_length=MAX_URL_LENGTH), NoUserinfoInImage]
    """The image that holds the plugin."""
    image_pull_policy: Literal["Always", "Never", "IfNotPresent"] | None = None
    """When the image is pulled; `IfNotPresent` unless told."""
    target_profile: TargetProfile | None = None
    """The Hermes profile that the plugin is installed into; the default profile where it is left out."""
    env: Environment | None = None
    """Variables for the agent's container."""
    config: Annotated[str, Sensitive(), Multiline()] | None = None
    """YAML text that is merged into the agent's configuration."""


def hub_plugin(document: Document, spec: Mapping[str, Any], model: AgentPluginSpec) -> hub.AgentPlugin:
    """The AgentPlugin of a valid manifest."""
    sources = [entry.get("valueFrom") for entry in spec.get("env", ())]
    return hub.AgentPlugin(
        ref=document.ref,
        spec=spec,
        document=document,
        agent=model.agent_ref,
        image=model.image,
        pull_policy=model.image_pull_policy,
        profile=model.target_profile or "",
        config=model.config or "",
        env=tuple(map(_convert_env_var, model.env or (), sources)),
        generation=_read_generation(document.value["metadata"].get("generation")),
        target_agents=_read_target_agents(document.value.get("status")),
    )


def _convert_env_var(entry: EnvVar, source: Mapping[str, Any] | None) -> hub.PluginEnvVar:
    return hub.PluginEnvVar(entry.name, entry.value, source)


def _read_generation(value: object) -> int | None:
    return value if isinstance(value, int) and not isinstance(value, bool) else None


def _read_target_agents(status: object) -> tuple[str, ...]:
    """The agents that a status names; a status is no input, so that one of another shape names none."""
    agents = status.get("targetAgents") if isinstance(status, dict) else None
    return tuple(name for name in agents if isinstance(name, str)) if isinstance(agents, list) else ()
