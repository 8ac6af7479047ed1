"""Look up a target by name."""

from __future__ import annotations

from kagent_render.compiler.model.target import Target
from kagent_render.compiler.targets import ateapi_v1, kagent_v1
from kagent_render.manifests.config import CONTROLLER_TARGETS


def get_target(target: str) -> Target:
    """Return the module that implements a target."""
    if target in CONTROLLER_TARGETS:  # A `kagent/v0` project compiles 1.0 Agents as `kagent/v1` does.
        return kagent_v1
    return ateapi_v1
