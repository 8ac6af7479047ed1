"""The field constraints of Substrate v0.4.0, and hints for fields from older versions."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from kagent_render.api.syntax import has_userinfo, is_dns_label, is_dns_subdomain
from kagent_render.diagnostics.model import FieldPath
from kagent_render.target.base import SchemaViolation

_PINNED: Final = re.compile(r"[A-Za-z0-9._:/\[\]-]+@sha256:[0-9a-f]{64}")
_URI: Final = re.compile(r"[A-Za-z][A-Za-z0-9+.-]*://[!-~]+")
_SECRET: Final = re.compile(r"ate-secret://[!-~]+")
_ENV_NAME: Final = re.compile("[ -<>-~]+")
_TOKEN: Final = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_PATH: Final = re.compile(r"/[A-Za-z0-9._~!$&'()*+,;=:@%/-]*")
_UNCLEAN: Final = re.compile(r"(^|/)\.{0,2}(/|$)|[\0-\x1f\x7f-\x9f]")

_RULES_HINT: Final = "list the hosts under `http`, `https` or `tlsPassthrough`"
_KIND_HINT: Final = "remove it; an `ateapi` file always contains one ActorTemplate"


@dataclass(frozen=True, slots=True)
class StringFormat:
    """A predicate for strings, with a description for error messages."""

    matches: Callable[[str], bool]
    description: str


@dataclass(frozen=True, slots=True)
class FieldRule:
    """The constraints on one field of a Substrate API message.

    For a list, `max_length`, `between` and `form` apply to each item. `unique` names the field in which all
    items must differ. If `unique` is an empty string, the items themselves must differ.
    """

    required: bool = False
    items: tuple[int, int] | None = None
    max_length: int | None = None
    between: tuple[int, int] | None = None
    unique: str | None = None
    form: StringFormat | None = None


UNCONSTRAINED: Final = FieldRule()


def check_count(count: int, rule: FieldRule, path: FieldPath) -> Iterator[SchemaViolation]:
    """Report a list or map with too few or too many entries."""
    minimum, maximum = rule.items or (0, count)
    if not minimum <= count <= maximum:
        bounds = f"{minimum} to {maximum}" if minimum else f"at most {maximum}"
        yield SchemaViolation(path, f"expected {bounds} entries, found {count}", f"list {bounds} entries")


def is_host_pattern(text: str) -> bool:
    """Return whether `text` is `*` or a lowercase DNS name with an optional `*.` prefix."""
    name = text.removeprefix("*.")
    return text == "*" or (is_dns_subdomain(name) and not name.rpartition(".")[2].isdecimal())


def is_pinned_image(text: str) -> bool:
    """Return whether `text` is an image reference that ends in a SHA-256 digest."""
    return _PINNED.fullmatch(text) is not None


def _is_mount_path(text: str) -> bool:
    return text.startswith("/") and ":" not in text and not _UNCLEAN.search(text[1:])


def _is_relative(text: str) -> bool:
    return text.count("/") < 16 and not _UNCLEAN.search(text)


def _is_location(text: str) -> bool:
    return _URI.fullmatch(text) is not None and not has_userinfo(text)


_LABEL: Final = StringFormat(is_dns_label, "lower-case letters, digits and `-`, at most 63 characters")
_OBJECT: Final = StringFormat(is_dns_subdomain, "a Kubernetes object name")
_IMAGE: Final = StringFormat(is_pinned_image, "an image reference pinned by `@sha256:` and 64 hex digits")
_RELATIVE: Final = StringFormat(
    _is_relative, "a relative path of at most 16 parts, none of them empty, `.` or `..`"
)

_IMAGE_RULE: Final = FieldRule(required=True, max_length=512, form=_IMAGE)
_ARGUMENTS: Final = FieldRule(items=(0, 64), max_length=4096)
_HOSTS: Final = FieldRule(
    items=(1, 256),
    unique="",
    form=StringFormat(is_host_pattern, "a lowercase DNS name, optionally starting with `*.`"),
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
"""Constraints keyed by `Message.jsonFieldName`."""

FORMER_NAMES: Final = {
    "ActorTemplate.apiVersion": ("only Kubernetes objects have it", _KIND_HINT),
    "ActorTemplate.kind": ("only Kubernetes objects have it", _KIND_HINT),
    "ActorTemplate.pauseImage": ("it belongs to `ate.dev/v1alpha1`", "remove it"),
    "ActorTemplate.sandboxClass": ("it belongs to `ate.dev/v1alpha1`", "write `sandboxConfig.sandboxClass`"),
    "ActorTemplate.snapshotsConfig": (
        "it was renamed in v0.4",
        "write `snapshotConfig`",
    ),
    "Container.readyz": ("it was renamed in v0.4", "write `wakeupProbe`"),
    "EgressRule.all": ("only Substrate v0.2 betas have it", _RULES_HINT),
    "EgressRule.cidrs": ("only Substrate v0.2 betas have it", _RULES_HINT),
    "EgressRule.hostnames": ("only Substrate v0.2 betas have it", _RULES_HINT),
    "EgressRule.ipBlocks": ("only Substrate v0.2 betas have it", _RULES_HINT),
    "EnvVar.valueFrom": (
        "it belongs to `ate.dev/v1alpha1`",
        "use `value`, and inject the credential with `replaceHeaders` in an egress rule",
    ),
    "HttpRuleEffects.injectStaticHeaders": ("only Substrate v0.2 betas have it", "write `replaceHeaders`"),
    "ResourceMetadata.annotations": ("only Kubernetes objects have it", "remove it"),
    "ResourceMetadata.labels": ("only Kubernetes objects have it", "remove it"),
    "ResourceMetadata.namespace": ("it was renamed", "write `atespace`"),
    "SnapshotConfig.location": ("it belongs to `ate.dev/v1alpha1`", "write `storageLocation`"),
    "SnapshotConfig.onPause": ("it was removed in v0.4.0", "remove it"),
    "SnapshotConfig.onResume": ("it was removed in v0.4.0", "remove it"),
    "TrustBundleDataSource.name": ("v0.4.0 uses a list", "write `names`, a list"),
}
"""An explanation and a hint for each obsolete field, keyed by `Message.jsonFieldName`."""


@dataclass(frozen=True, slots=True, eq=False)
class Release:
    """The validation rules of one Substrate release, keyed by `Message.jsonFieldName`.

    `rules` has each field's constraints. `obsolete` has an explanation and a hint for each field that the
    release no longer accepts.
    """

    name: str
    obsolete: Mapping[str, tuple[str, str]]
    rules: Mapping[str, FieldRule]


RELEASED: Final = Release("v0.4.0", FORMER_NAMES, RULES)
