"""Look up a target by name, or detect it from a rendered manifest."""

from __future__ import annotations

from kagent_render.compiler.model.target import Target
from kagent_render.compiler.targets import ate_v1alpha1, ateapi_v1, kagent_v1
from kagent_render.compiler.targets.base import SubstrateTarget
from kagent_render.manifests.config import LOCK_ONLY_TARGETS


def get_target(target: str) -> Target:
    """Return the module that implements a target."""
    if target in LOCK_ONLY_TARGETS:  # A `kagent/v0` project compiles 1.0 Agents as `kagent/v1` does.
        return kagent_v1
    return get_substrate_target(target)


def get_substrate_target(target: str) -> SubstrateTarget:
    """Return the module that builds a target's ActorTemplates. `kagent/v1` has none.

    An unknown name returns the module for `ate.dev/v1alpha1`, so that the remaining checks can still run.
    RenderConfig validation has already reported the unknown name.
    """
    if target == ateapi_v1.TARGET:
        return ateapi_v1
    return ate_v1alpha1
