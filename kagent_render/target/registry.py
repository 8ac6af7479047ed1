"""Look up a target by name, or detect it from a rendered manifest."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from kagent_render.target import ate_v1alpha1, ateapi_v1, kagent_v1
from kagent_render.target.base import SubstrateTarget, Target


def get_target(target: str) -> Target:
    """Return the module that implements a target."""
    if target == kagent_v1.TARGET:
        return kagent_v1
    return get_substrate_target(target)


def get_substrate_target(target: str) -> SubstrateTarget:
    """Return the module that builds a target's ActorTemplates. `kagent/v1` has none.

    An unknown name falls back to `ate.dev/v1alpha1`, so that other checks can run after RenderConfig
    validation has reported it.
    """
    if target == ateapi_v1.TARGET:
        return ateapi_v1
    return ate_v1alpha1


def is_kubernetes_object(content: bytes) -> bool:
    """Return whether a rendered manifest is a Kubernetes object."""
    return content.startswith(b"apiVersion: ")


def detect_target(manifest: bytes) -> str:
    """Return the name of the target that a manifest was rendered for."""
    return ate_v1alpha1.TARGET if is_kubernetes_object(manifest) else ateapi_v1.TARGET


def newest_target(manifests: Iterable[bytes]) -> str:
    """Return the newest target that any manifest uses, or `ate.dev/v1alpha1` if there are no manifests."""
    return ate_v1alpha1.TARGET if all(map(is_kubernetes_object, manifests)) else ateapi_v1.TARGET


def target_for_manifest(value: Mapping[str, Any]) -> SubstrateTarget:
    """Return the target module for a parsed manifest."""
    return get_substrate_target(ate_v1alpha1.TARGET if "apiVersion" in value else ateapi_v1.TARGET)
