"""What every Substrate generation is: how its manifests look, what they can hold, what runtimes are given.

The ActorTemplate hub: what every Substrate generation is told about one boundary.

What of an environment fits into a manifest, whichever generation's: its limits are given.

What Flux reads in the objects that it applies, and must not.

What is wrong with a committed resource of `ateapi`: where, why, and what to do.
"""

from __future__ import annotations

import dataclasses
import hashlib
import re
from dataclasses import dataclass
from enum import StrEnum
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final, Protocol

from kagent_render.api.credentials import looks_like_credential
from kagent_render.api.syntax import is_dns_subdomain
from kagent_render.compile.env import EnvVar, Provenance
from kagent_render.diagnostics.model import format_field
from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.json import canonical_json
from kagent_render.formats.yaml_writer import dump_yaml

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping

    from kagent_render.api.hub import AgentTemplate, Harness
    from kagent_render.compile.policy import Policy
    from kagent_render.diagnostics.model import Diagnostic, FieldPath


_NAME_LENGTH = 50
_HASH_LENGTH = 12

MAX_ENV = 32

_ENV_NAME = re.compile("[ -<>-~]+")
_FORBIDDEN_CHARACTER = re.compile("[\0\x7f-\x84\x86-\x9f\ufffe\uffff]")
_SECRET_KEY = re.compile("[-._a-zA-Z0-9]+")
_SENSITIVE_FIELDS = frozenset({"defaultHeaders", "env", "headersFrom"})
"""Fields whose texts may be credentials, so that no excerpt shows them."""

NO_SUBSTITUTION: Final = "kustomize.toolkit.fluxcd.io/substitute"
"""The annotation that keeps Flux from reading `${` in an object as a variable of its own."""

_FIELD_NAME: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_-]{0,63}")


class Setting(StrEnum):
    """A value of a manifest that a Harness or RenderConfig chooses."""

    PAUSE_IMAGE = "pause image"
    IMAGE = "image"
    WORKER_POOL = "worker pool"
    SNAPSHOT_LOCATION = "snapshot location"


class Target(Protocol):
    """One Substrate generation; a module of this room is one.

    `FIXED` are the values of a manifest that are the same for every boundary, by field, `SETTINGS` the fields
    of those that somebody chooses, and `CONTAINER` is the field of the container.
    """

    TARGET: str
    """Its name in RenderConfig."""

    IS_RESOURCE: bool
    """Whether its manifests are objects of Kubernetes, which GitOps tools apply."""

    INJECTS_CREDENTIALS: bool
    """Whether the egress gateway puts credentials in, so that a container has placeholders only."""

    CONTAINER: str
    SETTINGS: Mapping[Setting, str]
    FIXED: Mapping[str, Any]

    RESERVED: Mapping[str, str]
    """Variables that no Harness may set besides those of every generation, each with the reason."""

    def variables(self, policy: Policy) -> tuple[EnvVar, ...]:
        """What every runtime of the generation is given besides the variables of all."""
        ...

    def build_manifest(self, actor: ActorTemplate, *, protect: bool) -> BuiltManifest:
        """The manifest of one boundary."""
        ...

    def identity_fields(self, value: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
        """The fields of a manifest that name it and say what it is, with their values."""
        ...

    def is_intact(
        self, content: bytes, value: Any, name: str, namespace: str, harness: str, template: str
    ) -> bool:
        """Whether a file holds a manifest that was built for a pair; `value` is what it reads as."""
        ...

    def toggle_protection(self, value: dict[str, Any]) -> dict[str, Any] | None:
        """A manifest as the other `retention.protect` has it; None where that says nothing to it."""
        ...

    def check_names(self, template: AgentTemplate, harness: Harness) -> Iterator[Diagnostic]:
        """Names that a manifest cannot hold."""
        ...

    def check_environment(
        self, env: tuple[EnvVar, ...], documents: tuple[EnvVar, ...]
    ) -> Iterator[Diagnostic]:
        """What does not fit, at the field that brought it; `documents` are the last of `env`."""
        ...

    def setting_problem(self, setting: Setting, text: str) -> str | None:
        """Why a manifest cannot hold what somebody chose; None where it can."""
        ...


def manifest_path(actor_template: str) -> str:
    """Where a pair's folder holds the manifest of one ActorTemplate."""
    return f"actortemplates/{actor_template}.yaml"


@dataclass(frozen=True, slots=True)
class ActorTemplate:
    """One boundary's runtime, free of any generation's field names."""

    namespace: str
    harness: str
    template: str
    path: str
    image: str
    env: tuple[EnvVar, ...]
    pause_image: str
    worker_pool: str
    snapshot_location: str


@dataclass(frozen=True, slots=True)
class BuiltManifest:
    """A generation's manifest of one boundary; `value` is what its file holds, below a `heading` if any."""

    name: str
    spec_digest: str
    value: dict[str, Any]
    heading: str = ""

    @property
    def content(self) -> bytes:
        """The bytes of its file."""
        return (self.heading + dump_yaml(self.value)).encode()


class Manifest:
    """A manifest that is built when it is first looked at: an unchanged one never is."""

    def __init__(self, build: Callable[[], BuiltManifest]) -> None:
        self._build = build

    @cached_property
    def built(self) -> BuiltManifest:
        """The manifest itself."""
        return self._build()

    @property
    def name(self) -> str:
        """The ActorTemplate's name."""
        return self.built.name


def base_name(template: str, harness: str, path: str) -> str:
    """`<template>-<harness>[-<binding path>]`: what names a boundary's runtime, before cutting."""
    return "-".join(filter(None, (template, harness, path.replace("/", "-"))))


def actor_template_name(actor: ActorTemplate, spec: bytes) -> str:
    """The readable part cut to 50 characters, and 12 hex digits over identity and spec (DESIGN 12).

    `spec` is the RFC 8785 form of the manifest's spec.
    """
    readable = base_name(actor.template, actor.harness, actor.path).lower().replace("_", "-")
    return f"{readable[:_NAME_LENGTH].rstrip('-.')}-{name_hash(actor, spec)}"


def name_hash(actor: ActorTemplate, spec: bytes) -> str:
    """The 12 hex digits in the name of an ActorTemplate."""
    return identity_hash(actor.namespace, actor.harness, actor.template, actor.path, spec)


def identity_hash(namespace: str, harness: str, template: str, path: str, spec: bytes) -> str:
    """The first 12 hex digits of sha256 over RFC 8785 JSON of identity and spec.

    The object's keys in their canonical order are bindingPath, harness, namespace, spec, template: the spec's
    own form is put where it belongs rather than written a second time.
    """
    before = {"bindingPath": path, "harness": harness, "namespace": namespace}
    identity = (
        canonical_json(before)[:-1] + b',"spec":' + spec + b"," + canonical_json({"template": template})[1:]
    )
    return hashlib.sha256(identity).hexdigest()[:_HASH_LENGTH]


@dataclass(frozen=True, slots=True)
class EnvLimits:
    """What one generation allows: `measure` gives a variable's size in `unit`, `longest` bounds it.

    `longest_name` is in characters.
    """

    target: str
    measure: Callable[[EnvVar], int]
    max_size: int
    unit: str
    max_name_length: int | None = None


def check_env_limits(
    limits: EnvLimits, env: tuple[EnvVar, ...], documents: tuple[EnvVar, ...]
) -> Iterator[Diagnostic]:
    """What does not fit, at the field that brought it; `documents` are the last of `env`."""
    user_env = [variable for variable in env[: len(env) - len(documents)] if variable.origin is not None]
    available = MAX_ENV - (len(env) - len(user_env))
    if len(env) > MAX_ENV:
        yield _env_error(
            user_env[available],
            Reason.ENV_LIMIT_EXCEEDED,
            f"the boundary needs {len(env)} environment variables, and `{limits.target}` allows {MAX_ENV}",
            "remove variables from the Harness, or bind a Shared agent as Dedicated",
        )
    for variable in (*user_env, *documents):
        size = limits.measure(variable)
        if size > limits.max_size:
            allowed = f"`{limits.target}` allows {limits.max_size}"
            yield _env_error(
                _point_at_value(variable),
                Reason.ENV_VALUE_TOO_LONG,
                f"`{variable.name}` takes {size} {limits.unit}, and {allowed}",
                "shorten the text that it carries, or bind a Shared agent as Dedicated",
            )
    for variable in user_env:
        yield from _check_entry(variable, limits)


def _check_entry(variable: EnvVar, limits: EnvLimits) -> Iterator[Diagnostic]:
    """Names that an ActorTemplate cannot hold although the input kinds can."""
    if not _ENV_NAME.fullmatch(variable.name):
        yield _env_error(
            variable,
            Reason.NAME_INVALID,
            "the name of an environment variable must be printable ASCII without `=`",
            "rename the variable",
        )
    elif limits.max_name_length is not None and len(variable.name) > limits.max_name_length:
        yield _env_error(
            variable,
            Reason.NAME_INVALID,
            f"the name of an environment variable has {len(variable.name)} characters, and"
            f" `{limits.target}` allows {limits.max_name_length}",
            "shorten the name",
        )
    value = variable.value
    if isinstance(value, str):
        if _FORBIDDEN_CHARACTER.search(value):
            message = f"the value of `{variable.name}` holds a character that no manifest can"
            yield _env_error(
                _point_at_value(variable), Reason.INVALID_SPEC, message, "remove its control characters"
            )
    elif not is_dns_subdomain(value.name) or not _SECRET_KEY.fullmatch(value.key):
        message = f"`{variable.name}` refers to a Secret name or key that no Secret can have"
        yield _env_error(
            _point_at_value(variable), Reason.CREDENTIAL_UNSUPPORTED, message, "correct the reference"
        )


def _point_at_value(variable: EnvVar) -> EnvVar:
    """The variable with the field of its value where it is an entry of a Harness's `env`."""
    origin = variable.origin
    if origin is None or origin.field[:2] != ("spec", "env"):
        return variable
    field = (*origin.field[:-1], "value" if isinstance(variable.value, str) else "credentialRef")
    return dataclasses.replace(variable, origin=Provenance(origin.document, field))


def _env_error(variable: EnvVar, reason: Reason, message: str, hint: str) -> Diagnostic:
    assert variable.origin is not None
    document, field = variable.origin.document, variable.origin.field
    return document.diagnostic(
        reason, field, message, hint=hint, sensitive=not _SENSITIVE_FIELDS.isdisjoint(field)
    )


def flux_annotations(texts: Iterable[str]) -> dict[str, str]:
    """The annotation for an object that holds the texts; none where no text has a variable."""
    return {NO_SUBSTITUTION: "disabled"} if any("${" in text for text in texts) else {}


@dataclass(frozen=True, slots=True)
class SchemaViolation:
    """One fault; `message` is one sentence without a full stop, and neither it nor `hint` quotes a value."""

    field: FieldPath
    message: str
    hint: str

    @property
    def path(self) -> str:
        """The field as Kubernetes writes it: `containers[0].readyz`; empty for the document itself."""
        return format_field(self.field)


def is_safe_field_name(key: object) -> bool:
    """Whether a key can be a field's name, so that showing it carries neither markup nor what is secret."""
    return (
        isinstance(key, str) and _FIELD_NAME.fullmatch(key) is not None and not looks_like_credential("", key)
    )
