"""The field constraints of Substrate 1.0, for the messages that this project uses."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import Final

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.values import value_class
from kagent_render.compiler.targets.base import SchemaViolation
from kagent_render.manifests.syntax import is_dns_label, is_dns_subdomain

_PINNED: Final = re.compile(r"[A-Za-z0-9._:/\[\]-]+@sha256:[0-9a-f]{64}")
_LOCATION: Final = re.compile(
    r"[a-z][a-z0-9+.-]*://[A-Za-z0-9._:-]+(/(?!(?i:atespaces)(/|$))[A-Za-z0-9_-]+)*/?"
)
_RESERVED_MOUNT: Final = re.compile(r"/dev|/(dev/pts|proc|sys)(/.*)?")
_SECRET: Final = re.compile(r"ate-secret://[!-~]+")
_ENV_NAME: Final = re.compile("[ -<>-~]+")
_TOKEN: Final = re.compile(r"[!#$%&'*+.^_`|~0-9A-Za-z-]+")
_PATH: Final = re.compile(r"/[A-Za-z0-9._~!$&'()*+,;=:@%/-]*")
_UNCLEAN: Final = re.compile(r"(^|/)\.{0,2}(/|$)|[\0-\x1f\x7f-\x9f]")


@value_class
class StringFormat:
    """A predicate for strings, with a description for error messages."""

    matches: Callable[[str], bool]
    description: str


@value_class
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
    if _RESERVED_MOUNT.fullmatch(text):
        return False
    return text.startswith("/") and ":" not in text and not _UNCLEAN.search(text[1:])


def _is_relative(text: str) -> bool:
    return text.count("/") < 16 and not _UNCLEAN.search(text)


def _is_location(text: str) -> bool:
    return _LOCATION.fullmatch(text) is not None


_LABEL: Final = StringFormat(is_dns_label, "lower-case letters, digits and `-`, at most 63 characters")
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
    "ActorTemplate.resources": _REQUIRED,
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
    "WakeupProbe.httpGet": _REQUIRED,
    "WakeupProbe.timeoutSeconds": FieldRule(between=(1, 3600)),
    "HttpGetAction.path": FieldRule(
        max_length=1024,
        form=StringFormat(lambda text: _PATH.fullmatch(text) is not None, "a path that begins with `/`"),
    ),
    "HttpGetAction.port": FieldRule(required=True, between=(1, 65_535)),
    "VolumeMount.name": FieldRule(required=True, form=_LABEL),
    "VolumeMount.mountPath": FieldRule(
        required=True,
        max_length=4096,
        form=StringFormat(
            _is_mount_path, "an absolute path without `:`, `.` or `..`, outside /dev, /proc and /sys"
        ),
    ),
    "ResourceRequirements.limits": _REQUIRED,
    "Resources.cpuMillicores": FieldRule(required=True, between=(1, 999_999)),
    "Resources.memoryBytes": FieldRule(required=True, between=(1, 2**63 - 1)),
    "Volume.name": FieldRule(required=True, form=_LABEL),
    "SystemInfoVolumeSource.dataSources": FieldRule(items=(0, 8)),
    "ActorMetadataDataSource.items": FieldRule(items=(1, 8), unique="field"),
    "ActorMetadataItem.field": _REQUIRED,
    "ActorMetadataItem.path": FieldRule(required=True, max_length=255, form=_RELATIVE),
    "TrustBundleDataSource.path": FieldRule(required=True, max_length=255, form=_RELATIVE),
    "TrustBundleDataSource.names": FieldRule(items=(1, 8), max_length=253, unique=""),
    "SnapshotConfig.storageLocation": FieldRule(
        max_length=1024,
        form=StringFormat(
            _is_location,
            "a URI such as `s3://BUCKET/PREFIX`, whose path segments contain only letters, digits, `_` and"
            " `-` and are not `atespaces`",
        ),
    ),
    "EgressPolicyTemplate.rules": FieldRule(items=(0, 256)),
    "HttpRule.hostnames": _HOSTS,
    "HttpsRule.hostnames": _HOSTS,
    "TlsPassthroughRule.hostnames": _HOSTS,
    "TlsPassthroughRule.ports": _REQUIRED,
    "Ports.numbers": FieldRule(items=(0, 16), between=(1, 65_535), unique=""),
    "HttpRuleEffects.replaceHeaders": FieldRule(items=(1, 16), unique="header"),
    "CredentialHeader.header": FieldRule(
        required=True,
        form=StringFormat(lambda text: _TOKEN.fullmatch(text) is not None, "the name of an HTTP header"),
    ),
    "CredentialHeader.credentialUri": FieldRule(
        form=StringFormat(lambda text: _SECRET.fullmatch(text) is not None, "an `ate-secret://` address")
    ),
    "ActorJwtSource.audiences": FieldRule(items=(1, 16), max_length=512, unique=""),
    "ActorJwtSource.expirationSeconds": FieldRule(required=True, between=(300, 3600)),
}
"""Constraints keyed by `Message.jsonFieldName`."""
