"""Install the pinned version of the Codex CLI."""

from __future__ import annotations

import functools
from pathlib import Path

from tests.runtimes.npm import npm_install
from tests.support import skip_or_fail

_SOURCE = Path(__file__).parent


@functools.cache
def codex_program() -> Path:
    """Return the path of the native binary, which does not need Node.js."""
    directory = npm_install(_SOURCE, "the Codex CLI")
    found = sorted(directory.glob("node_modules/@openai/codex-*/vendor/*/bin/codex"))
    if not found:
        skip_or_fail("the Codex CLI has no binary for this platform")
    return found[0]
