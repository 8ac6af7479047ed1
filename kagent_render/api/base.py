"""What the edge models are made of: strict blocks, and the constraints that pydantic has no word for.

The constraints on addresses that manifests hold.

The TLS settings that model endpoints and MCP servers share.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from dataclasses import field as field_of
from typing import Annotated, Any, ClassVar, Final

from pydantic import BaseModel, ConfigDict, Field
from pydantic.alias_generators import to_camel

from kagent_render.api import hub
from kagent_render.api.syntax import USERINFO_PATTERN, has_userinfo
from kagent_render.diagnostics.reasons import Reason
from kagent_render.diagnostics.wording import format_choices

MAX_SAFE_INTEGER: Final = 2**53
"""The largest integer that RFC 8785 hashes exactly."""


Name = Annotated[str, Field(min_length=1)]

_DIGEST: Final = re.compile(r"@sha256:[0-9A-Fa-f]*$")
_PINNED: Final = "^[^@]*@sha256:[0-9A-Fa-f]*$"

_NO_USERINFO_CEL: Final = f"!self.matches(r'{USERINFO_PATTERN}')"

MAX_URL_LENGTH: Final = 2048
"""How long an address may be, in characters, so that an API server can tell what the rule costs."""


@dataclass(frozen=True, slots=True)
class CrossFieldRule:
    """A rule across the fields of one block; `holds` reads the block after defaulting.

    `field` leads from the block to the place at fault. The rule is silent while one of the fields that it
    `reads` is at fault itself. Where the block holds none of the rule's `alternatives`, an unknown key is
    taken for a misspelt one. `cel` says the same to an API server, the keywords of `schema` to an editor.
    """

    message: str
    is_valid: Callable[[Mapping[str, Any]], bool]
    reads: tuple[str, ...]
    hint: str
    field: tuple[str, ...] = ()
    alternatives: tuple[str, ...] = ()
    cel: str | None = None
    schema: Mapping[str, Any] = field_of(default_factory=dict, hash=False)


@dataclass(frozen=True, slots=True)
class StringCheck:
    """A rule for one string, with a message of its own.

    The keywords of `schema` say the same to an editor, and to an API server where `cel` does not.
    """

    message: str
    is_valid: Callable[[str], bool]
    hint: str
    reason: Reason = Reason.INVALID_SPEC
    sensitive: bool = False
    cel: str | None = None
    schema: Mapping[str, Any] = field_of(default_factory=dict, hash=False)


@dataclass(frozen=True, slots=True)
class CustomMessage:
    """What is said, and under which reason, where a field is missing or breaks its own pattern."""

    message: str
    hint: str
    reason: Reason = Reason.INVALID_SPEC


@dataclass(frozen=True, slots=True)
class ListMap:
    """A list whose items are told apart by `key` (`x-kubernetes-list-type: map`)."""

    key: str


@dataclass(frozen=True, slots=True)
class ListSet:
    """A list that holds no value twice (`x-kubernetes-list-type: set`)."""


@dataclass(frozen=True, slots=True)
class ListAtomic:
    """A list that has one owner as a whole (`x-kubernetes-list-type: atomic`)."""


@dataclass(frozen=True, slots=True)
class IntOrString:
    """A value that is an integer, or a string of a `pattern` (`x-kubernetes-int-or-string`)."""

    pattern: str


@dataclass(frozen=True, slots=True)
class Format:
    """How a string or an integer is to be read, by the name that OpenAPI has for it."""

    name: str


@dataclass(frozen=True, slots=True)
class Sensitive:
    """A field at or below which a literal may be a credential, so that no source line is quoted."""


@dataclass(frozen=True, slots=True)
class Multiline:
    """A string of many lines, whose writer may have left out the `|` that makes it one."""


@dataclass(frozen=True, slots=True)
class EmptyAsAbsent:
    """A string that must not be empty to an API server, and is absent to what reads it: told, not broken."""

    message: str
    hint: str


@dataclass(frozen=True, slots=True)
class ObjectName:
    """A string that names another object, where a manifest may try to name its namespace too."""


class StrictModel(BaseModel):
    """One object of a manifest: nothing is coerced and no unknown field is accepted.

    Optional fields without a default are written `T | None`, None meaning absent: explicit nulls are
    pruned before validation, as an API server does. A text below a field is its help. The fields of an
    `atomic` block have one owner (`x-kubernetes-map-type: atomic`).
    """

    model_config = ConfigDict(
        alias_generator=to_camel, defer_build=True, extra="forbid", frozen=True, strict=True
    )
    rules: ClassVar[tuple[CrossFieldRule, ...]] = ()
    atomic: ClassVar[bool] = False


class OpenModel(StrictModel):
    """One object of which some fields are known here: those are judged, the others are kept as they are."""

    model_config = ConfigDict(extra="ignore")


class Reference(StrictModel):
    """A block that names another object of the same namespace."""


Integer = Annotated[int, Field(ge=-MAX_SAFE_INTEGER, le=MAX_SAFE_INTEGER)]
Positive = Annotated[int, Field(ge=1, le=MAX_SAFE_INTEGER)]


class LocalReference(Reference):
    """An object of the same namespace, by name."""

    name: Name
    """The object's name."""


class ConfigMapKey(Reference):
    """A key of a ConfigMap of the same namespace."""

    name: Name
    """The ConfigMap's name."""
    key: Name
    """The key whose text is taken."""


def exactly_one(*names: str) -> CrossFieldRule:
    """The rule that one and only one of the fields `names` is present."""
    choices = format_choices(names)
    return CrossFieldRule(
        message=f"exactly one of {choices} must be specified",
        is_valid=lambda block: sum(name in block for name in names) == 1,
        reads=(),
        hint=f"keep one of {choices}",
        alternatives=names,
        cel=" + ".join(f"(has(self.{name}) ? 1 : 0)" for name in names) + " == 1",
        schema={"oneOf": [{"required": [name]} for name in names]},
    )


def at_most_one(first: str, second: str) -> CrossFieldRule:
    """The rule that the fields `first` and `second` exclude each other."""
    return CrossFieldRule(
        message=f"`{first}` and `{second}` are mutually exclusive",
        is_valid=lambda block: not (first in block and second in block),
        reads=(),
        hint=f"remove `{first}` or `{second}`",
        cel=f"!(has(self.{first}) && has(self.{second}))",
        schema={"not": {"required": [first, second]}},
    )


def _image_has_no_userinfo(reference: str) -> bool:
    return not has_userinfo(_DIGEST.sub("", reference))


NoUserinfo: Final = StringCheck(
    message="the address must not contain user information",
    is_valid=lambda address: not has_userinfo(address),
    hint="remove the part before `@` and refer to a credential instead",
    sensitive=True,
    cel=_NO_USERINFO_CEL,
    schema={"not": {"pattern": USERINFO_PATTERN}},
)
NoUserinfoInImage: Final = StringCheck(
    message="the image reference must not contain user information",
    is_valid=_image_has_no_userinfo,
    hint="remove the part before `@` and configure registry credentials instead",
    sensitive=True,
    cel=f"self.matches('{_PINNED}') || {_NO_USERINFO_CEL}",
    schema={"anyOf": [{"pattern": _PINNED}, {"not": {"pattern": USERINFO_PATTERN}}]},
)
NoUserinfoInPinnedImage: Final = dataclasses.replace(NoUserinfoInImage, cel=None, schema={})
"""The same beside the pattern of an image by digest, which lets no other `@` pass."""

Url = Annotated[str, NoUserinfo]


class TlsConfig(StrictModel):
    """How a server's certificate is verified; empty strings count as unset."""

    disable_verify: bool = False
    """Trusts any certificate."""
    ca_cert_secret_ref: Annotated[str, ObjectName()] | None = None
    """The Secret that holds the authority's certificate."""
    ca_cert_secret_key: str | None = None
    """The key of that certificate."""
    disable_system_cas: Annotated[bool, Field(alias="disableSystemCAs")] = False
    """Trusts that authority alone."""

    rules = (
        CrossFieldRule(
            "`caCertSecretKey` needs `caCertSecretRef`",
            is_valid=lambda block: not block.get("caCertSecretKey") or bool(block.get("caCertSecretRef")),
            reads=("caCertSecretKey", "caCertSecretRef"),
            field=("caCertSecretRef",),
            hint="set `caCertSecretRef` to the Secret's name",
            cel="!(has(self.caCertSecretKey) && size(self.caCertSecretKey) > 0"
            " && (!has(self.caCertSecretRef) || size(self.caCertSecretRef) == 0))",
        ),
        CrossFieldRule(
            "`caCertSecretRef` needs `caCertSecretKey`",
            is_valid=lambda block: not block.get("caCertSecretRef") or bool(block.get("caCertSecretKey")),
            reads=("caCertSecretKey", "caCertSecretRef"),
            field=("caCertSecretKey",),
            hint="set `caCertSecretKey` to the key of the certificate",
            cel="!(has(self.caCertSecretRef) && size(self.caCertSecretRef) > 0"
            " && (!has(self.caCertSecretKey) || size(self.caCertSecretKey) == 0))",
        ),
        CrossFieldRule(
            "`disableSystemCAs` without another trust would refuse every server",
            is_valid=lambda block: (
                not block["disableSystemCAs"] or block["disableVerify"] or bool(block.get("caCertSecretRef"))
            ),
            reads=("disableSystemCAs", "disableVerify", "caCertSecretRef"),
            field=("disableSystemCAs",),
            hint="set `caCertSecretRef` and `caCertSecretKey`, or remove `disableSystemCAs`",
            cel="!(has(self.disableSystemCAs) && self.disableSystemCAs"
            " && (!has(self.disableVerify) || !self.disableVerify)"
            " && (!has(self.caCertSecretRef) || size(self.caCertSecretRef) == 0))",
        ),
    )


def convert_tls(tls: TlsConfig | None) -> hub.Tls | None:
    """The TLS settings, the CA's Secret in one reference."""
    if tls is None:
        return None
    name, key = tls.ca_cert_secret_ref, tls.ca_cert_secret_key
    return hub.Tls(
        disable_verify=tls.disable_verify,
        disable_system_cas=tls.disable_system_cas,
        ca_cert=hub.SecretKeyRef(name, key) if name and key else None,
    )
