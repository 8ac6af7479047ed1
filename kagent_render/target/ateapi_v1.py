"""Build ActorTemplates for the target `ateapi/v1`, as protojson for the gRPC API of Substrate v0.4.0."""

from __future__ import annotations

import functools
import hashlib
import json
import re
from collections.abc import Iterator, Mapping
from typing import Any

from kagent_render.api.hub import AgentTemplate, Harness
from kagent_render.api.syntax import has_userinfo, is_dns_label, is_label_value
from kagent_render.compile.env import EnvVar
from kagent_render.compile.policy import Policy
from kagent_render.diagnostics.model import Diagnostic
from kagent_render.formats.json import canonical_json
from kagent_render.formats.yaml_writer import dump_yaml
from kagent_render.target.ateapi_rules import is_pinned_image
from kagent_render.target.base import (
    ActorTemplate,
    BuiltManifest,
    EnvLimits,
    Setting,
    actor_template_name,
    check_env_limits,
    identity_hash,
)

TARGET = "ateapi/v1"

TRUST_MOUNT = "/run/kagent/egress"
"""The directory that contains the runtime's CA bundle."""

TRUST_FILE = "trust-bundle.pem"
_TRUST_VARIABLES = (
    "SSL_CERT_FILE",
    "REQUESTS_CA_BUNDLE",
    "AWS_CA_BUNDLE",
    "NODE_EXTRA_CA_CERTS",
    "CURL_CA_BUNDLE",
    "GIT_SSL_CAINFO",
)
_API_VARIABLES = ("KAGENT_API_URL", "KAGENT_GATEWAY_URL", "KAGENT_PORT")
_TRUSTED = "is reserved because the runtime must trust the egress gateway's certificate"

IS_RESOURCE = False
INJECTS_CREDENTIALS = True

PLACEHOLDER = "kagent-credential-injected"
"""The value that a container receives instead of a credential."""

MAX_VALUE = 32_768
MAX_NAME = 256
"""The maximum length of a variable's name, in characters. `MAX_VALUE` is the limit for its value."""

CONTAINER = "containers[0]"
SETTINGS: Mapping[Setting, str] = {
    Setting.IMAGE: f"{CONTAINER}.image",
    Setting.WORKER_POOL: "workerSelector.matchLabels",
    Setting.SNAPSHOT_LOCATION: "snapshotConfig.storageLocation",
}

_SNAPSHOTS = "snapshotConfig."
_MAX_SETTING_LENGTHS = {Setting.SNAPSHOT_LOCATION: 1024, Setting.IMAGE: 512}
_HEADING = "# binding path: "
_LOCATION = re.compile(r"[a-z][a-z0-9+.-]*://[!-.0-~][!-~]*")

RESERVED: Mapping[str, str] = {
    **dict.fromkeys(_API_VARIABLES, "is set for every runtime and cannot be set by a Harness"),
    # SSL_CERT_DIR stays unset, because it would hide the image's certificates (Substrate #2044).
    **dict.fromkeys((*_TRUST_VARIABLES, "SSL_CERT_DIR"), _TRUSTED),
}

FIXED: Mapping[str, Any] = {
    "sandboxConfig": {"sandboxClass": "SANDBOX_CLASS_GVISOR", "configName": "gvisor-default"},
    "volumes": [
        {"name": "data", "durableDir": {}},
        {
            "name": "egress-trust",
            "systemInfo": {
                "dataSources": [
                    {
                        "trustBundle": {
                            "path": TRUST_FILE,
                            "names": ["egress-mitm.ate.dev", "system-roots.ate.dev"],
                        }
                    }
                ]
            },
        },
        {
            "name": "actor-identity",
            "systemInfo": {
                "dataSources": [
                    {
                        "actorMetadata": {
                            "items": [
                                {"field": f"ACTOR_METADATA_FIELD_{field.upper()}", "path": field}
                                for field in ("name", "atespace", "uid")
                            ]
                        }
                    }
                ]
            },
        },
    ],
    f"{CONTAINER}.name": "kagent",
    f"{CONTAINER}.wakeupProbe": {"httpGet": {"path": "/readyz", "port": 8081}, "timeoutSeconds": 30},
    f"{CONTAINER}.volumeMounts": [
        {"name": "data", "mountPath": "/data"},
        {"name": "egress-trust", "mountPath": TRUST_MOUNT},
        {"name": "actor-identity", "mountPath": "/run/kagent/identity"},
    ],
    "snapshotConfig.onCommit": "SNAPSHOT_CONTENT_SCOPE_DATA",
}


def variables(policy: Policy) -> tuple[EnvVar, ...]:
    """Return the environment variables that this target adds to every container.

    They give the addresses of kagent's controller, and make TLS clients trust the egress gateway.
    """
    addresses = (policy.controller_url, policy.controller_url, "80")
    return (
        *(EnvVar(name, value) for name, value in zip(_API_VARIABLES, addresses, strict=True)),
        *(EnvVar(name, f"{TRUST_MOUNT}/{TRUST_FILE}") for name in _TRUST_VARIABLES),
    )


def build_manifest(actor: ActorTemplate, *, protect: bool) -> BuiltManifest:  # noqa: ARG001 - Target protocol
    """Build a boundary's ActorTemplate manifest.

    This API has no annotations, so a comment at the top of the file records the binding path.
    """
    spec = _spec(actor)
    encoded = canonical_json(spec)
    name = actor_template_name(actor, encoded).replace(".", "-")  # must be a DNS label
    value = _resource(name, actor.namespace, spec)
    _assert_valid(value)
    digest = f"sha256:{hashlib.sha256(encoded).hexdigest()}"
    return BuiltManifest(name, digest, value, _heading(actor.path))


def check_environment(env: tuple[EnvVar, ...], documents: tuple[EnvVar, ...]) -> Iterator[Diagnostic]:
    """Report environment variables that exceed the target's limits.

    `documents` are the variables that hold the runtime's JSON configuration. They must be last in `env`.
    """
    return check_env_limits(EnvLimits(TARGET, _characters, MAX_VALUE, "characters", MAX_NAME), env, documents)


def setting_problem(setting: Setting, text: str) -> str | None:
    """Explain why this target rejects `text` as an image, worker pool or similar setting, or return None."""
    what, max_length = f"the {setting}", _MAX_SETTING_LENGTHS.get(setting)
    if max_length is not None and len(text) > max_length:
        return f"{what} has {len(text)} characters, but `{TARGET}` allows {max_length}"
    if setting is Setting.IMAGE and not is_pinned_image(text):
        return f"`{TARGET}` requires {what} name to contain only letters, digits and `-._:/`"
    if setting is Setting.SNAPSHOT_LOCATION and not _is_location(text):
        return f"`{TARGET}` requires {what} to be a URI without credentials, such as `gs://bucket/agents`"
    if setting is Setting.WORKER_POOL and not is_label_value(text):
        return f"`{TARGET}` requires {what} to be a valid label value"
    return None


def _characters(variable: EnvVar) -> int:
    return len(variable.value) if isinstance(variable.value, str) else 0


def _assert_valid(value: dict[str, Any]) -> None:
    """Assert that the manifest is a valid ActorTemplate. A failure is a bug in the renderer.

    For speed, this validates a copy in which the name and environment values are replaced. That copy is
    identical for most pairs of a Harness, so the result can be cached. The real name and values are checked
    separately.
    """
    metadata = {**value["metadata"], "name": "name"}
    containers = [{**container, "env": _names(container["env"])} for container in value["containers"]]
    violations = _validation_errors(canonical_json({**value, "metadata": metadata, "containers": containers}))
    if violations or not is_dns_label(value["metadata"]["name"]):
        raise AssertionError("; ".join(violations) or "`metadata.name`: not a DNS label")


def _names(env: list[dict[str, str]]) -> list[dict[str, str]]:
    return [{"name": variable["name"]} for variable in env]


@functools.lru_cache(maxsize=256)
def _validation_errors(encoded: bytes) -> tuple[str, ...]:
    from kagent_render.target.ateapi_validation import read_template  # protobuf is slow to import

    read = read_template(json.loads(encoded))
    return (
        tuple(f"`{violation.path}`: {violation.message}" for violation in read)
        if isinstance(read, list)
        else ()
    )


def _resource(name: str, namespace: str, spec: dict[str, Any]) -> dict[str, Any]:
    return {"metadata": {"atespace": namespace, "name": name}, **spec}


def _heading(path: str) -> str:
    return f"{_HEADING}{path}\n" if path else ""


def _spec(actor: ActorTemplate) -> dict[str, Any]:
    scopes = {field: value for field, value in FIXED.items() if field.startswith(_SNAPSHOTS)}
    snapshots = {field.removeprefix(_SNAPSHOTS): value for field, value in scopes.items()}
    return {
        "workerSelector": {"matchLabels": {"kagent.dev/worker-pool": actor.worker_pool}},
        "containers": [
            {
                "name": FIXED[f"{CONTAINER}.name"],
                "image": actor.image,
                "env": [_env_entry(variable) for variable in actor.env],
                "wakeupProbe": FIXED[f"{CONTAINER}.wakeupProbe"],
                "volumeMounts": FIXED[f"{CONTAINER}.volumeMounts"],
            }
        ],
        "volumes": FIXED["volumes"],
        "snapshotConfig": {**snapshots, "storageLocation": actor.snapshot_location},
        "sandboxConfig": FIXED["sandboxConfig"],
    }


def _env_entry(variable: EnvVar) -> dict[str, str]:
    """Build an `env` entry, omitting an empty value as protojson does."""
    value = variable.value if isinstance(variable.value, str) else PLACEHOLDER
    return {"name": variable.name, **({"value": value} if value else {})}


def identity_fields(value: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield (field path, value) for an ActorTemplate's name and atespace."""
    for name in ("name", "atespace"):
        yield f"metadata.{name}", value["metadata"][name]


def is_intact(content: bytes, value: Any, name: str, namespace: str, harness: str, template: str) -> bool:
    """Return whether a manifest matches the hash in its name and belongs to this pair."""
    try:
        path = _parse_binding_path(content.decode())
        spec = {field: part for field, part in value.items() if field != "metadata"}
        if not name.endswith(f"-{identity_hash(namespace, harness, template, path, canonical_json(spec))}"):
            return False
        return (_heading(path) + dump_yaml(_resource(name, namespace, spec))).encode() == content
    except (KeyError, TypeError, AttributeError, ValueError):
        return False


def _parse_binding_path(text: str) -> str:
    line = text.partition("\n")[0]
    return line.removeprefix(_HEADING) if line.startswith(_HEADING) else ""


def toggle_protection(value: dict[str, Any]) -> None:
    """Return None, because this target has no annotations that prevent pruning by GitOps tools."""


def check_names(template: AgentTemplate, harness: Harness) -> Iterator[Diagnostic]:  # noqa: ARG001 - Target protocol
    """Accept any AgentTemplate and Harness name, because this target does not put them in labels."""
    return iter(())


def _is_location(text: str) -> bool:
    return _LOCATION.fullmatch(text) is not None and not has_userinfo(text)
