"""Target `ateapi/v0.4.0-alpha1`: the pre-release that kagent pins (facts 4.2).

It says when snapshots hold what, and from where an actor resumes; it takes one trust bundle, so that a folder
of certificates has to stand in for the image's own.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from kagent_render.compile.env import EnvVar
from kagent_render.target import ateapi_v0_4, base
from kagent_render.target.ateapi_rules import ALPHA
from kagent_render.target.ateapi_v0_4 import (
    CONTAINER,
    INJECTS_CREDENTIALS,
    IS_RESOURCE,
    RESERVED,
    SETTINGS,
    TRUST_FILE,
    TRUST_MOUNT,
    check_names,
    identity_fields,
    is_intact,
    toggle_protection,
)

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kagent_render.compile.policy import Policy
    from kagent_render.diagnostics.model import Diagnostic
    from kagent_render.target.base import ActorTemplate, BuiltManifest, Setting


__all__ = [
    "CONTAINER",
    "FIXED",
    "INJECTS_CREDENTIALS",
    "IS_RESOURCE",
    "RESERVED",
    "SETTINGS",
    "TARGET",
    "build_manifest",
    "check_environment",
    "check_names",
    "identity_fields",
    "is_intact",
    "toggle_protection",
    "setting_problem",
    "variables",
]

TARGET = "ateapi/v0.4.0-alpha1"

_BUNDLE = {"trustBundle": {"path": TRUST_FILE, "name": "egress-mitm.ate.dev"}}
FIXED: Mapping[str, Any] = {
    **ateapi_v0_4.FIXED,
    "volumes": [
        {**volume, "systemInfo": {"dataSources": [_BUNDLE]}} if volume["name"] == "egress-trust" else volume
        for volume in ateapi_v0_4.FIXED["volumes"]
    ],
    "snapshotConfig.onPause": "SNAPSHOT_CONTENT_SCOPE_FULL",
    "snapshotConfig.onResume": {"fromData": "RESUME_SOURCE_GOLDEN"},
}


def variables(policy: Policy) -> tuple[EnvVar, ...]:
    """Those of v0.4.0, and the folder of certificates."""
    return (*ateapi_v0_4.variables(policy), EnvVar("SSL_CERT_DIR", TRUST_MOUNT))


def build_manifest(actor: ActorTemplate, *, protect: bool) -> BuiltManifest:  # noqa: ARG001 - nothing prunes it
    """The resource in the names of v0.4.0-alpha1."""
    return ateapi_v0_4.build_resource(actor, FIXED, ALPHA)


def check_environment(env: tuple[EnvVar, ...], documents: tuple[EnvVar, ...]) -> Iterator[Diagnostic]:
    """What does not fit the generation, at the field that brought it; `documents` are the last of `env`."""
    return base.check_env_limits(ateapi_v0_4.limits_of(TARGET), env, documents)


def setting_problem(setting: Setting, text: str) -> str | None:
    """Why a manifest cannot hold what somebody chose; None where it can."""
    return ateapi_v0_4.resource_setting_problem(TARGET, setting, text)
