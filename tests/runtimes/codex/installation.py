"""The pinned Codex CLI."""

from __future__ import annotations

import functools
from pathlib import Path

from tests.runtimes.npm import installed
from tests.support import skip_or_fail

_SOURCE = Path(__file__).parent


@functools.cache
def codex_program() -> Path:
    """The CLI's own binary, which starts without Node.js."""
    directory = installed(_SOURCE, "the Codex CLI")
    found = sorted(directory.glob("node_modules/@openai/codex-*/vendor/*/bin/codex"))
    if not found:
        skip_or_fail("the Codex CLI has no binary for this machine")
    return found[0]
