"""Label selectors, as their schema has them and as a controller can evaluate them.

The parts of a Harness that both dialects share.
"""

from typing import Annotated, Final

from pydantic import Field

from kagent_render.api import hub
from kagent_render.api.base import (
    MAX_URL_LENGTH,
    CrossFieldRule,
    CustomMessage,
    ListAtomic,
    ListMap,
    Name,
    NoUserinfo,
    NoUserinfoInPinnedImage,
    Reference,
    Sensitive,
    StrictModel,
    StringCheck,
    exactly_one,
)
from kagent_render.api.syntax import (
    LABEL_KEY,
    LABEL_VALUE,
    MAX_LABEL_KEY_LENGTH,
    is_label_key,
    is_label_value,
)

_OPERATORS: Final = ("In", "NotIn", "Exists", "DoesNotExist")
LabelKey = Annotated[
    str,
    StringCheck(
        "a label key must be a name of at most 63 characters after an optional DNS prefix",
        is_valid=is_label_key,
        hint="shorten or respell the key",
        schema={"maxLength": MAX_LABEL_KEY_LENGTH, "pattern": LABEL_KEY},
    ),
]
LabelValue = Annotated[
    str,
    StringCheck(
        "a label value must have at most 63 letters, digits, `-`, `_` and `.`",
        is_valid=is_label_value,
        hint="write a value that a label can have, beginning and ending with a letter or digit",
        schema={"maxLength": 63, "pattern": LABEL_VALUE},
    ),
]

PinnedImage = Annotated[
    str,
    Field(pattern=r"^[^[:space:]@]+@sha256:[a-f0-9]{64}$"),
    NoUserinfoInPinnedImage,
    CustomMessage(
        "the image must be pinned by digest",
        hint="pin by digest: append `@sha256:` and the 64 hex digits of the image's digest",
    ),
]
Location = Annotated[
    str,
    Field(max_length=MAX_URL_LENGTH, pattern=r"^[^[:space:]]+$"),
    NoUserinfo,
    CustomMessage(
        "the snapshot location must be one word without white space",
        hint="write the location as a URL, such as `s3://bucket/folder`",
    ),
]
# A reference whose name an API server defaults to the empty one, which a rule then refuses.
_NAME_REQUIRED: Final = {"required": ["name"], "properties": {"name": {"minLength": 1}}}

Operator = Annotated[
    str,
    StringCheck(
        "`operator` must be `In`, `NotIn`, `Exists` or `DoesNotExist`",
        is_valid=lambda text: text in _OPERATORS,
        hint="write one of the four operators, as spelt here",
        schema={"enum": [*_OPERATORS]},
    ),
]


class LabelSelectorRequirement(StrictModel):
    """One expression of a selector, as the schema has it."""

    key: str
    """The label's key."""
    operator: str
    """`In`, `NotIn`, `Exists` or `DoesNotExist`."""
    values: list[str] | None = None
    """The values of `In` and `NotIn`."""


class LabelSelector(StrictModel):
    """A selector that nothing here evaluates."""

    match_labels: dict[str, str] | None = None
    """Labels that must all be there with these values."""
    match_expressions: list[LabelSelectorRequirement] | None = None
    """Expressions that must all hold."""


class AdmissionRequirement(StrictModel):
    """One expression of a selector that can be evaluated (`metav1.LabelSelectorAsSelector`)."""

    key: LabelKey
    """The label's key."""
    operator: Operator
    """How the label relates to `values`."""
    values: Annotated[list[LabelValue], ListAtomic()] | None = None
    """What `In` and `NotIn` compare with; the other operators take none."""

    rules = (
        CrossFieldRule(
            "`values` must not be empty for the operators `In` and `NotIn`",
            is_valid=lambda block: block.get("operator") not in ("In", "NotIn") or bool(block.get("values")),
            reads=("operator", "values"),
            field=("values",),
            hint="list the accepted values",
            cel="!(self.operator in ['In', 'NotIn']) || (has(self.values) && size(self.values) > 0)",
            schema={
                "if": {"properties": {"operator": {"enum": ["In", "NotIn"]}}},
                "then": {"required": ["values"], "properties": {"values": {"minItems": 1}}},
            },
        ),
        CrossFieldRule(
            "`values` must be empty for the operators `Exists` and `DoesNotExist`",
            is_valid=lambda block: (
                block.get("operator") not in ("Exists", "DoesNotExist") or not block.get("values")
            ),
            reads=("operator", "values"),
            field=("values",),
            hint="remove `values`",
            cel="!(self.operator in ['Exists', 'DoesNotExist'])"
            " || !has(self.values) || size(self.values) == 0",
            schema={
                "if": {"properties": {"operator": {"enum": ["Exists", "DoesNotExist"]}}},
                "then": {"properties": {"values": {"maxItems": 0}}},
            },
        ),
    )


class AdmissionSelector(StrictModel):
    """The labels that a Harness asks of the AgentTemplates that it admits."""

    match_labels: dict[LabelKey, LabelValue] | None = None
    """Labels that must all be there with these values."""
    match_expressions: Annotated[list[AdmissionRequirement], ListAtomic()] | None = None
    """Expressions that must all hold."""

    atomic = True


class Admission(StrictModel):
    """Which AgentTemplates a Harness admits; an empty selector admits all."""

    selector: AdmissionSelector
    """Selects AgentTemplates of the namespace by their labels; `{}` selects all."""


def convert_selector(selector: AdmissionSelector) -> hub.LabelSelector:
    """The selector as requirements, labels first, which are ANDed."""
    labels = [
        hub.LabelRequirement(key, "In", (value,)) for key, value in (selector.match_labels or {}).items()
    ]
    expressions = [
        hub.LabelRequirement(expression.key, expression.operator, tuple(expression.values or ()))
        for expression in selector.match_expressions or ()
    ]
    return hub.LabelSelector((*labels, *expressions))


class Runtime(StrictModel):
    """The presence of a typed runtime variant, which has no settings."""


class Workload(StrictModel):
    """The image of the runtime."""

    image: PinnedImage
    """The image of the runtime, by digest: `REFERENCE@sha256:…`."""


class SecretKey(Reference):
    """A key of a Secret of the same namespace."""

    name: str = ""
    """The Secret's name."""
    key: str
    """The key whose value is read in the cluster."""
    optional: bool | None = None
    """Whether the key may be missing; false unless told."""

    atomic = True


class HarnessEnvVar(StrictModel):
    """One environment variable: a literal or a credential reference."""

    name: Name
    """The variable's name."""
    value: str | None = None
    """A literal, which may be empty; this, or `credentialRef`."""
    credential_ref: SecretKey | None = None
    """A key of a Secret; this, or `value`."""

    rules = (
        exactly_one("value", "credentialRef"),
        CrossFieldRule(
            "the name of the credential reference must not be empty",
            is_valid=lambda block: "credentialRef" not in block or block["credentialRef"]["name"] != "",
            reads=("credentialRef",),
            field=("credentialRef", "name"),
            hint="set `name` to the Secret's name",
            cel="!has(self.credentialRef) || self.credentialRef.name.size() > 0",
            schema={"properties": {"credentialRef": _NAME_REQUIRED}},
        ),
    )


class WorkerPoolReference(Reference):
    """A WorkerPool of the same namespace."""

    name: str = ""
    """The WorkerPool's name."""

    atomic = True


class SnapshotPolicy(StrictModel):
    """Where the runtime's snapshots are kept."""

    location: Location
    """Where snapshots go, such as `s3://bucket/folder`."""


class Substrate(StrictModel):
    """The infrastructure policy of a Harness."""

    worker_pool_ref: WorkerPoolReference
    """The WorkerPool that runs the agents."""
    snapshot_policy: SnapshotPolicy
    """Where their snapshots are kept."""

    rules = (
        CrossFieldRule(
            "the name of the worker pool must not be empty",
            is_valid=lambda block: block["workerPoolRef"]["name"] != "",
            reads=("workerPoolRef",),
            field=("workerPoolRef", "name"),
            hint="set `name` to the WorkerPool's name",
            cel="self.workerPoolRef.name.size() > 0",
            schema={"properties": {"workerPoolRef": _NAME_REQUIRED}},
        ),
    )


Environment = Annotated[list[HarnessEnvVar], Field(max_length=100), ListMap("name"), Sensitive()]


def convert_env(env: list[HarnessEnvVar] | None) -> tuple[hub.EnvEntry, ...]:
    """The environment entries in the manifest's order."""
    return tuple(
        hub.EnvEntry(entry.name, entry.value, _convert_credential(entry.credential_ref))
        for entry in env or ()
    )


def convert_admission(admission: Admission | None) -> hub.LabelSelector | None:
    """The admission selector; None admits no template."""
    return None if admission is None else convert_selector(admission.selector)


def _convert_credential(key: SecretKey | None) -> hub.SecretKeyRef | None:
    return None if key is None else hub.SecretKeyRef(key.name, key.key, bool(key.optional))
