"""Adapt a `kagent/v1` project so that `kagent-apply run` can start its agents on kagent-runtime."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from kagent_render.api.hub import Inventory, Variant
from kagent_render.diagnostics.model import Diagnostic, Severity
from kagent_render.diagnostics.reasons import Reason
from kagent_render.source.config import RenderConfig
from kagent_render.target import ateapi_v1

_IMAGE: Final = f"kagent-runtime@sha256:{'1' * 64}"
"""A placeholder. The local backend starts kagent-runtime instead of pulling an image."""


def preview_config(config: RenderConfig) -> RenderConfig:
    """Return the configuration for compiling a `kagent/v1` project into local ActorTemplates."""
    return replace(config, target=ateapi_v1.TARGET, images={}, capabilities=(), preview=True)


def replace_stock_runtimes(inventory: Inventory) -> tuple[Inventory, list[Diagnostic]]:
    """Switch Harnesses to kagent-runtime. Return the new inventory and a warning per omitted feature."""
    harnesses, warnings = dict(inventory.harnesses), []
    for key, harness in inventory.harnesses.items():
        if harness.variant is Variant.BYO:
            continue
        harnesses[key] = replace(harness, image=_IMAGE, command=(), args=(), memory=None, compaction=None)
        warnings += [
            harness.document.diagnostic(
                Reason.CAPABILITY_UNSUPPORTED,
                ("spec", "kagent", name),
                f"kagent-runtime does not support {name}, so local runs go without it",
                hint=f"to try {name}, deploy the agent to a cluster with kagent",
                severity=Severity.WARNING,
            )
            for name, settings in (("memory", harness.memory), ("compaction", harness.compaction))
            if settings is not None
        ]
    return replace(inventory, harnesses=harnesses), warnings
