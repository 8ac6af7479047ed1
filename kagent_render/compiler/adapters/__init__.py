"""Part of step 4: convert a sandbox's bundle to the configuration format of one runtime.

A bundle says what a sandbox's agents need, whichever engine runs them. Each engine, such as Claude Code, has
an adapter that writes its configuration and reports what it cannot do. `base.py` defines their interface.
"""

from __future__ import annotations

import functools
from typing import TYPE_CHECKING

from kagent_render.manifests.hub import Variant

if TYPE_CHECKING:
    from kagent_render.compiler.adapters.base import Adapter


@functools.cache
def get_adapter(variant: Variant, *, run_by_controller: bool = False) -> Adapter:
    """Import and return the module that configures a Harness's type of runtime, such as `claude`.

    If `run_by_controller` is true, return the adapter for the runtime image that ships with kagent.
    """
    if run_by_controller:
        from kagent_render.compiler.adapters.controller import ADAPTERS

        return ADAPTERS[variant]
    match variant:
        case Variant.PYTHON | Variant.KAGENT:
            from kagent_render.compiler.adapters import python as python

            return python
        case Variant.BYO:
            from kagent_render.compiler.adapters import byo as byo

            return byo
        case Variant.CLAUDE:
            from kagent_render.compiler.adapters import claude as claude

            return claude
        case Variant.CODEX:
            from kagent_render.compiler.adapters import codex as codex

            return codex
