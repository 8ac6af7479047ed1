"""Build and validate the ActorTemplate custom resource for the target `ate.dev/v1alpha1`."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.json import canonical_json
from kagent_render.compiler.env import EnvVar
from kagent_render.compiler.targets.base import (
    BINDING_PATH,
    SYNC_OPTIONS,
    ActorTemplate,
    BuiltManifest,
    EnvLimits,
    Identity,
    SchemaViolation,
    Setting,
    SettingProblem,
    actor_template_name,
    argument_problem,
    check_env_limits,
    delivery_annotations,
    is_safe_field_name,
)
from kagent_render.manifests.hub import Harness, ManifestObject
from kagent_render.manifests.syntax import is_dns_label, is_label_key, is_label_value

Check = Callable[[Any, FieldPath], Iterator[SchemaViolation]]

TARGET = "ate.dev/v1alpha1"
INJECTS_CREDENTIALS = False
RESERVED: Mapping[str, str] = {}
VARIABLES: tuple[EnvVar, ...] = ()

MAX_LABEL = 63
MAX_COMMAND = 64
MAX_ENV_BYTES = 131_071
"""The Linux limit for one `NAME=value` string: MAX_ARG_STRLEN minus the trailing NUL."""


CONTAINER = "spec.containers[0]"


_PROTECTION = {
    "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
    SYNC_OPTIONS: "Prune=false",
    "kustomize.toolkit.fluxcd.io/prune": "disabled",
}

_HINT: Final = "render the agent again"
_ENV_NAME: Final = re.compile(r"[ -<>-~]+")
_PROBE_PATH: Final = re.compile(r"/[!-~]{0,1023}")
_MOUNT_PATH: Final = re.compile(r"(?:/(?!\.{1,2}(?:/|$))[^/:\x00]+)+")
SETTINGS: Mapping[Setting, str] = {
    Setting.PAUSE_IMAGE: "spec.pauseImage",
    Setting.IMAGE: f"{CONTAINER}.image",
    Setting.COMMAND: f"{CONTAINER}.command",
    Setting.WORKER_POOL: "spec.workerSelector.matchLabels",
    Setting.SNAPSHOT_LOCATION: "spec.snapshotsConfig.location",
}
FIXED: Mapping[str, Any] = {
    "spec.sandboxClass": "gvisor",
    "spec.volumes": [{"name": "data", "durableDir": {}}],
    f"{CONTAINER}.name": "kagent",
    f"{CONTAINER}.readyz": {"httpGet": {"path": "/readyz", "port": 8081}},
    f"{CONTAINER}.volumeMounts": [{"name": "data", "mountPath": "/data"}],
    "spec.snapshotsConfig.onPause": "Full",
    "spec.snapshotsConfig.onCommit": "Data",
}

_LIMITS = EnvLimits(TARGET, lambda variable: variable.size, MAX_ENV_BYTES, "bytes")


def build_manifest(actor: ActorTemplate, *, protect: bool) -> BuiltManifest:
    """Build a boundary's ActorTemplate custom resource.

    Fields that the API server would default are written out, so that Argo CD and Flux see no difference
    between the file and the live object.
    """
    spec = _build_spec(actor)
    spec_json = canonical_json(spec)
    name = actor_template_name(actor, spec_json)
    value = build_object(name, (actor.namespace, actor.harness, actor.template, actor.path), spec, protect)
    return BuiltManifest(name, f"sha256:{hashlib.sha256(spec_json).hexdigest()}", value)


def worker_labels(pool: str) -> dict[str, str]:
    """Return the labels by which an ActorTemplate selects a WorkerPool."""
    return {"kagent.dev/worker-pool": pool}


def build_object(name: str, identity: Identity, spec: Any, protect: bool) -> dict[str, Any]:
    """Build an ActorTemplate custom resource. `protect` prevents GitOps tools from pruning it."""
    namespace, harness, template, path = identity
    metadata: dict[str, Any] = {
        "name": name,
        "namespace": namespace,
        "labels": {
            "app.kubernetes.io/managed-by": "kagent",
            "kagent.dev/agent-template": template,
            "kagent.dev/harness": harness,
            "kagent.dev/revision": name[-12:],
        },
    }
    if annotations := _annotations(path, spec, protect):
        metadata["annotations"] = annotations
    return {"apiVersion": TARGET, "kind": "ActorTemplate", "metadata": metadata, "spec": spec}


def _build_spec(actor: ActorTemplate) -> dict[str, Any]:
    return {
        "pauseImage": actor.pause_image,
        "sandboxClass": FIXED["spec.sandboxClass"],
        "containers": [
            {
                "name": FIXED[f"{CONTAINER}.name"],
                "image": actor.image,
                # This API has no `args`, and Substrate ignores the image's entrypoint.
                "command": [*actor.command, *actor.args],
                "env": [_env_entry(variable) for variable in actor.env],
                "readyz": FIXED[f"{CONTAINER}.readyz"],
                "volumeMounts": FIXED[f"{CONTAINER}.volumeMounts"],
            }
        ],
        "volumes": FIXED["spec.volumes"],
        "workerSelector": {"matchLabels": worker_labels(actor.worker_pool)},
        "snapshotsConfig": {
            "location": actor.snapshot_location,
            "onPause": FIXED["spec.snapshotsConfig.onPause"],
            "onCommit": FIXED["spec.snapshotsConfig.onCommit"],
        },
    }


def _env_entry(variable: EnvVar) -> dict[str, Any]:
    value = variable.value
    if isinstance(value, str):
        return {"name": variable.name, "value": value}
    reference: dict[str, Any] = {"name": value.name, "key": value.key}
    if value.optional:
        reference["optional"] = True
    return {"name": variable.name, "valueFrom": {"secretKeyRef": reference}}


def _annotations(path: str, spec: dict[str, Any], protect: bool) -> dict[str, str]:
    annotations = dict(_PROTECTION) if protect else {}
    for name, text in delivery_annotations(spec).items():
        annotations[name] = f"{annotations[name]},{text}" if name in annotations else text
    if path:
        annotations[BINDING_PATH] = path
    return annotations


def hashed_spec(value: Mapping[str, Any]) -> Any:
    """Return the part of an object from which its name and its spec digest are computed."""
    return value.get("spec")


def toggle_protection(value: dict[str, Any]) -> dict[str, Any]:
    """Return a copy of an ActorTemplate with its protection from Argo CD and Flux pruning reversed.

    The annotations that prevent pruning are removed if present, and added otherwise.
    """
    metadata = dict(value["metadata"])
    annotations = metadata.pop("annotations", {})
    protected = _PROTECTION.keys() <= annotations.keys()
    toggled = _annotations(annotations.get(BINDING_PATH, ""), value["spec"], not protected)
    return {**value, "metadata": {**metadata, **({"annotations": toggled} if toggled else {})}}


def check_names(template: ManifestObject, harness: Harness) -> Iterator[Diagnostic]:
    """Report template and Harness names that are too long for a label value."""
    for resource in (harness, template):
        if len(resource.name) > MAX_LABEL:
            yield resource.document.diagnostic(
                Reason.NAME_INVALID,
                ("metadata", "name"),
                f"the name has {len(resource.name)} characters, but it is used as a label value, which"
                f" allows {MAX_LABEL}",
                hint="shorten the name",
            )


def check_environment(env: tuple[EnvVar, ...], documents: tuple[EnvVar, ...]) -> Iterator[Diagnostic]:
    """Report environment variables that exceed the target's limits.

    `documents` are the variables that hold the runtime's JSON configuration. They must be last in `env`.
    """
    return check_env_limits(_LIMITS, env, documents)


def setting_problem(setting: Setting, text: str) -> SettingProblem | None:
    """Explain why this target rejects a value for a setting such as the command, or return None."""
    return argument_problem(setting, text)


def validate_resource(value: Mapping[str, Any]) -> list[SchemaViolation]:
    """Validate the spec of a committed ActorTemplate against the CRD's schema.

    This is needed even if the file matches the digest in its lock, because an unmodified file could still be
    rejected by the API server.
    """
    return list(_SPEC(value.get("spec"), ("spec",)))


def _violation(path: FieldPath, message: str) -> SchemaViolation:
    return SchemaViolation(path, message, _HINT)


def _string(allowed: Callable[[str], object], expected: str) -> Check:
    def check(value: Any, path: FieldPath) -> Iterator[SchemaViolation]:
        if not isinstance(value, str) or not allowed(value):
            yield _violation(path, f"the field must be {expected}")

    return check


def _one_of(*values: str) -> Check:
    return _string(lambda text: text in values, f"one of {', '.join(values)}")


def _boolean(value: Any, path: FieldPath) -> Iterator[SchemaViolation]:
    if not isinstance(value, bool):
        yield _violation(path, "the field must be true or false")


def _port(value: Any, path: FieldPath) -> Iterator[SchemaViolation]:
    if type(value) is not int or not 1 <= value <= 65_535:
        yield _violation(path, "the field must be a port")


def _labels(value: Any, path: FieldPath) -> Iterator[SchemaViolation]:
    if not isinstance(value, Mapping) or not all(
        isinstance(key, str) and isinstance(text, str) and is_label_key(key) and is_label_value(text)
        for key, text in value.items()
    ):
        yield _violation(path, "the field must be a mapping of valid labels")


def _items(check: Check, maximum: int, minimum: int = 0, key: str = "name") -> Check:
    """Return a validator for a list whose items must pass `check` and differ in the field `key`."""

    def check_list(value: Any, path: FieldPath) -> Iterator[SchemaViolation]:
        if not isinstance(value, list) or not minimum <= len(value) <= maximum:
            yield _violation(path, f"the field must be a list of {minimum} to {maximum} entries")
            return
        for index, item in enumerate(value):
            yield from check(item, (*path, index))
        names = [item.get(key) for item in value if isinstance(item, Mapping)]
        if any(names.count(name) > 1 for name in names):
            yield _violation(path, f"two entries have the same `{key}`")

    return check_list


def _fields(required: Mapping[str, Check], optional: Mapping[str, Check] | None = None) -> Check:
    """Return a validator for a mapping that must have the `required` fields and may have `optional` ones."""
    known = {**required, **(optional or {})}

    def check(value: Any, path: FieldPath) -> Iterator[SchemaViolation]:
        if not isinstance(value, Mapping):
            yield _violation(path, "the field must be a mapping")
            return
        for name in required.keys() - value.keys():
            yield _violation((*path, name), f"`{name}` is required")
        for name, inner in value.items():
            if name in known:
                yield from known[name](inner, (*path, name))
            elif is_safe_field_name(name):
                yield _violation((*path, name), f"unknown field `{name}`")
            else:
                yield _violation(path, "invalid field name")

    return check


def _one_field(known: Mapping[str, Check], others: Mapping[str, Check]) -> Check:
    """Return a validator for a mapping that needs exactly one field of `known` and all of `others`."""
    check_fields = _fields(others, known)

    def check(value: Any, path: FieldPath) -> Iterator[SchemaViolation]:
        yield from check_fields(value, path)
        if isinstance(value, Mapping) and sum(name in value for name in known) != 1:
            yield _violation(path, f"there must be exactly one of {', '.join(known)}")

    return check


_name = _string(is_dns_label, "a DNS label of at most 63 characters")
_non_empty = _string(bool, "a non-empty string")
_image = _string(lambda text: "@" in text, "an image pinned by digest")
_any_string = _string(lambda _: True, "a string")
_env_name = _string(_ENV_NAME.fullmatch, "the name of a variable")
_mount_path = _string(lambda text: len(text) <= 4096 and _MOUNT_PATH.fullmatch(text), "a clean absolute path")
_empty = _fields({})
_scope = _one_of("Full", "Data")


def _command(value: Any, path: FieldPath) -> Iterator[SchemaViolation]:
    if (
        not isinstance(value, list)
        or len(value) > MAX_COMMAND
        or not all(isinstance(word, str) for word in value)
    ):
        yield _violation(path, f"the field must be a list of at most {MAX_COMMAND} strings")


_reference = _fields({"name": _non_empty, "key": _non_empty}, {"optional": _boolean})
_variable = _one_field(
    {"value": _any_string, "valueFrom": _fields({"secretKeyRef": _reference})}, {"name": _env_name}
)
_probe = _fields({"port": _port}, {"path": _string(_PROBE_PATH.fullmatch, "a path")})
_container = _fields(
    {"name": _name, "image": _image},
    {
        "command": _command,
        "env": _items(_variable, 32),
        "readyz": _fields({"httpGet": _probe}),
        "volumeMounts": _items(_fields({"name": _name, "mountPath": _mount_path}), 32, key="mountPath"),
    },
)
_SPEC = _fields(
    {
        "pauseImage": _image,
        "containers": _items(_container, 10, minimum=1),
        "snapshotsConfig": _fields({"location": _non_empty}, {"onPause": _scope, "onCommit": _scope}),
    },
    {
        "sandboxClass": _one_of("gvisor", "microvm"),
        "workerSelector": _fields({}, {"matchLabels": _labels}),
        "volumes": _items(_fields({"name": _name, "durableDir": _empty}), 1),
    },
)
