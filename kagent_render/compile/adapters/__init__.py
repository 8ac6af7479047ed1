"""What a runtime variant reads: one room each, a pure function from a bundle, and what they share.

Which adapter serves which runtime variant; each is loaded when a Harness asks for it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from kagent_render.api.hub import Variant

if TYPE_CHECKING:
    from kagent_render.compile.adapters.base import Adapter


def get_adapter(variant: Variant) -> Adapter:
    """The adapter of a variant; `python` and `kagent` read the same configuration (DESIGN 9)."""
    match variant:
        case Variant.PYTHON | Variant.KAGENT:
            from kagent_render.compile.adapters import python as python

            return python
        case Variant.CLAUDE:
            from kagent_render.compile.adapters import claude as claude

            return claude
        case Variant.CODEX:
            from kagent_render.compile.adapters import codex as codex

            return codex
