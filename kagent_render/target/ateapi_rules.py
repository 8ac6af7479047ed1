"""What `ateapi` of v0.4.0 asks of single fields, beyond their types (facts 10.2, 10.3).

What other Substrate releases name otherwise than `ateapi` of v0.4.0, or have and it has not (facts 10).

The releases of Substrate's own API that a template can be read for: what each names otherwise.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kagent_render.api.syntax import has_userinfo, is_dns_label, is_dns_subdomain
from kagent_render.target.base import SchemaViolation

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from kagent_render.diagnostics.model import FieldPath


_PINNED: Final = re.compile(r"[A-Za-z0-9._:/\[\]-]+@sha256:[0-9a-f]{64}")
_URI: Final = re.compile(r"[A-Za-z][A-Za-z0-9+.-]*://[!-~]+")
_SECRET: Final = re.compile(r"ate-secret://[!-~]+")
_ENV_NAME: Final = re.compile("[ -<>-~]+")
_TOKEN: Final = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_PATH: Final = re.compile(r"/[A-Za-z0-9._~!$&'()*+,;=:@%/-]*")
_UNCLEAN: Final = re.compile(r"(^|/)\.{0,2}(/|$)|[\0-\x1f\x7f-\x9f]")

_RULES: Final = "name the hosts in a rule's `http`, `https` or `tlsPassthrough`"
_KIND: Final = "remove it: a file of `ateapi` holds one ActorTemplate, and does not say so"

_ONE_BUNDLE: Final = ("v0.4.0-alpha1 takes one", "write `name`")
_AGAIN: Final = ("SnapshotConfig.onPause", "SnapshotConfig.onResume", "TrustBundleDataSource.name")
"""Fields that v0.4.0-alpha1 still has."""


@dataclass(frozen=True, slots=True)
class StringFormat:
    """How a text is to be written: a test, and how to say what passes it."""

    matches: Callable[[str], bool]
    description: str


@dataclass(frozen=True, slots=True)
class FieldRule:
    """What one field must be. Of a list, `characters`, `between` and `form` are about each of its items.

    `unique` is the field of the items that no two may share; empty where no two items may be equal.
    """

    required: bool = False
    items: tuple[int, int] | None = None
    max_length: int | None = None
    between: tuple[int, int] | None = None
    unique: str | None = None
    form: StringFormat | None = None


UNCONSTRAINED: Final = FieldRule()
"""The rule of a field that may be anything."""


def check_count(count: int, rule: FieldRule, path: FieldPath) -> Iterator[SchemaViolation]:
    """Of a list or a map with too few or too many entries."""
    minimum, maximum = rule.items or (0, count)
    if not minimum <= count <= maximum:
        bounds = f"{minimum} to {maximum}" if minimum else f"at most {maximum}"
        yield SchemaViolation(path, f"there are {count} entries, and {bounds} are allowed", f"keep {bounds}")


def is_host_pattern(text: str) -> bool:
    """Whether `text` is a lower-case DNS name, with `*` for its leftmost label, or alone."""
    name = text.removeprefix("*.")
    return text == "*" or (is_dns_subdomain(name) and not name.rpartition(".")[2].isdecimal())


def is_pinned_image(text: str) -> bool:
    """Whether `text` is made of what a reference of a registry is made of, and ends in a digest."""
    return _PINNED.fullmatch(text) is not None


def _is_mount_path(text: str) -> bool:
    return text.startswith("/") and ":" not in text and not _UNCLEAN.search(text[1:])


def _is_relative(text: str) -> bool:
    return text.count("/") < 16 and not _UNCLEAN.search(text)


def _is_location(text: str) -> bool:
    return _URI.fullmatch(text) is not None and not has_userinfo(text)


_LABEL: Final = StringFormat(is_dns_label, "lower-case letters, digits and `-`, at most 63 characters")
_OBJECT: Final = StringFormat(is_dns_subdomain, "the name of an object of the cluster")
_IMAGE: Final = StringFormat(
    is_pinned_image, "a reference of a registry pinned by `@sha256:` and 64 hex digits"
)
_RELATIVE: Final = StringFormat(
    _is_relative, "a relative path of at most 16 parts, none of them empty, `.` or `..`"
)

_IMAGE_RULE: Final = FieldRule(required=True, max_length=512, form=_IMAGE)
_ARGUMENTS: Final = FieldRule(items=(0, 64), max_length=4096)
_HOSTS: Final = FieldRule(
    items=(1, 256),
    unique="",
    form=StringFormat(is_host_pattern, "a lower-case DNS name, with `*` at most as its leftmost label"),
)
_REQUIRED: Final = FieldRule(required=True)

RULES: Final = {
    "ActorTemplate.metadata": _REQUIRED,
    "ActorTemplate.containers": FieldRule(items=(1, 10), unique="name"),
    "ActorTemplate.volumes": FieldRule(items=(0, 32), unique="name"),
    "ActorTemplate.snapshotConfig": _REQUIRED,
    "ActorTemplate.sandboxConfig": _REQUIRED,
    "ResourceMetadata.atespace": FieldRule(required=True, form=_LABEL),
    "ResourceMetadata.name": FieldRule(required=True, form=_LABEL),
    "Selector.matchLabels": FieldRule(items=(1, 10)),
    "Container.name": FieldRule(required=True, form=_LABEL),
    "Container.image": _IMAGE_RULE,
    "Container.command": _ARGUMENTS,
    "Container.args": _ARGUMENTS,
    "Container.env": FieldRule(items=(0, 32), unique="name"),
    "Container.volumeMounts": FieldRule(items=(0, 32), unique="mountPath"),
    "EnvVar.name": FieldRule(
        required=True,
        max_length=256,
        form=StringFormat(lambda text: _ENV_NAME.fullmatch(text) is not None, "printable ASCII without `=`"),
    ),
    "EnvVar.value": FieldRule(max_length=32_768),
    "ContainerWakeupProbe.httpGet": _REQUIRED,
    "ContainerWakeupProbe.timeoutSeconds": FieldRule(between=(1, 3600)),
    "HTTPGetAction.path": FieldRule(
        max_length=1024,
        form=StringFormat(lambda text: _PATH.fullmatch(text) is not None, "a path that begins with `/`"),
    ),
    "HTTPGetAction.port": FieldRule(required=True, between=(1, 65_535)),
    "VolumeMount.name": FieldRule(required=True, form=_LABEL),
    "VolumeMount.mountPath": FieldRule(
        required=True,
        max_length=4096,
        form=StringFormat(_is_mount_path, "an absolute path without `:`, `.` or `..`"),
    ),
    "Capabilities.add": FieldRule(items=(0, 64), unique=""),
    "Capabilities.drop": FieldRule(items=(0, 64), unique=""),
    "Resources.limits": FieldRule(items=(0, 2), unique="name"),
    "Limits.name": FieldRule(
        required=True, form=StringFormat(lambda text: text in ("cpu", "memory"), "`cpu` or `memory`")
    ),
    "Limits.quantity": FieldRule(required=True, max_length=32),
    "Volume.name": FieldRule(required=True, form=_LABEL),
    "ExternalVolumeTemplate.capacity": FieldRule(required=True, max_length=32),
    "ExternalVolumeTemplate.storageClassName": FieldRule(required=True, form=_OBJECT),
    "ImageVolumeSource.reference": _IMAGE_RULE,
    "SystemInfoVolumeSource.dataSources": FieldRule(items=(0, 8)),
    "ActorMetadataDataSource.items": FieldRule(items=(1, 8), unique="field"),
    "ActorMetadataItem.field": _REQUIRED,
    "ActorMetadataItem.path": FieldRule(required=True, max_length=255, form=_RELATIVE),
    "TrustBundleDataSource.path": FieldRule(required=True, max_length=255, form=_RELATIVE),
    "TrustBundleDataSource.names": FieldRule(items=(1, 8), max_length=253, unique=""),
    "SnapshotConfig.storageLocation": FieldRule(
        required=True,
        max_length=1024,
        form=StringFormat(_is_location, "a URI such as `s3://BUCKET/PREFIX`, without user information"),
    ),
    "SandboxConfig.sandboxClass": _REQUIRED,
    "SandboxConfig.configName": FieldRule(required=True, form=_OBJECT),
    "EgressPolicyTemplate.rules": FieldRule(items=(0, 256)),
    "HTTPRule.hostnames": _HOSTS,
    "HTTPSRule.hostnames": _HOSTS,
    "TLSPassthroughRule.hostnames": _HOSTS,
    "TLSPassthroughRule.ports": _REQUIRED,
    "Ports.numbers": FieldRule(items=(0, 16), between=(1, 65_535), unique=""),
    "HttpRuleEffects.replaceHeaders": FieldRule(items=(1, 16), unique="header"),
    "CredentialHeader.header": FieldRule(
        required=True,
        form=StringFormat(lambda text: _TOKEN.fullmatch(text) is not None, "the name of an HTTP header"),
    ),
    "CredentialHeader.credentialUri": FieldRule(
        form=StringFormat(lambda text: _SECRET.fullmatch(text) is not None, "an `ate-secret://` address")
    ),
    "ActorJWTSource.audiences": FieldRule(items=(1, 16), max_length=512, unique=""),
    "ActorJWTSource.expirationSeconds": FieldRule(required=True, between=(300, 3600)),
}
"""By message and field, the field spelled as protojson does."""

FORMER_NAMES: Final = {
    "ActorTemplate.apiVersion": ("resources of `ateapi` have none", _KIND),
    "ActorTemplate.kind": ("resources of `ateapi` have none", _KIND),
    "ActorTemplate.pauseImage": ("it is the custom resource's", "remove it"),
    "ActorTemplate.sandboxClass": ("it is the custom resource's", "write `sandboxConfig.sandboxClass`"),
    "ActorTemplate.snapshotsConfig": (
        "it has another name since v0.4.0-alpha1",
        "write `snapshotConfig`",
    ),
    "Container.readyz": ("it has another name since v0.4.0-alpha1", "write `wakeupProbe`"),
    "EgressRule.all": ("it is that of v0.2's betas", _RULES),
    "EgressRule.cidrs": ("it is that of v0.2's betas", _RULES),
    "EgressRule.hostnames": ("it is that of v0.2's betas", _RULES),
    "EgressRule.ipBlocks": ("it is that of v0.2's betas", _RULES),
    "EnvVar.valueFrom": (
        "it is the custom resource's of June 2026",
        "write `value`, and let a rule's `replaceHeaders` bring the credential",
    ),
    "HttpRuleEffects.injectStaticHeaders": ("it is that of v0.2's betas", "write `replaceHeaders`"),
    "ResourceMetadata.annotations": ("resources of `ateapi` have none", "remove it"),
    "ResourceMetadata.labels": ("resources of `ateapi` have none", "remove it"),
    "ResourceMetadata.namespace": ("it has another name", "write `atespace`"),
    "SnapshotConfig.location": ("it is the custom resource's", "write `storageLocation`"),
    "SnapshotConfig.onPause": ("v0.4.0 has none any more", "remove it"),
    "SnapshotConfig.onResume": ("v0.4.0 has none any more", "remove it"),
    "TrustBundleDataSource.name": ("v0.4.0 takes several", "write `names`, a list"),
}
"""By message and field: why it is not this generation's, and what to do."""


@dataclass(frozen=True, slots=True, eq=False)
class Release:
    """What one release has not: `refused` says, by message and field, why and what to do.

    `rules` are about the fields that it has.
    """

    name: str
    refused: Mapping[str, tuple[str, str]]
    rules: Mapping[str, FieldRule]


RELEASED: Final = Release("v0.4.0", FORMER_NAMES, RULES)

ALPHA: Final = Release(
    "v0.4.0-alpha1",
    {
        **{name: told for name, told in FORMER_NAMES.items() if name not in _AGAIN},
        "TrustBundleDataSource.names": _ONE_BUNDLE,
    },
    {
        **RULES,
        "TrustBundleDataSource.names": UNCONSTRAINED,
        "TrustBundleDataSource.name": FieldRule(required=True, max_length=253),
    },
)
