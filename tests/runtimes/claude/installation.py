"""Install the pinned version of Claude Code."""

from __future__ import annotations

import functools
import json
from pathlib import Path

from tests.runtimes.npm import npm_install
from tests.support import skip_or_fail

_SOURCE = Path(__file__).parent


@functools.cache
def claude_program() -> Path:
    """Return the path of the native binary, which does not need Node.js."""
    directory = npm_install(_SOURCE, "Claude Code")
    found = sorted(directory.glob("node_modules/@anthropic-ai/claude-code-*/claude"))
    if not found:
        skip_or_fail("Claude Code has no binary for this platform")
    return found[0]


def version() -> str:
    package = json.loads((_SOURCE / "package.json").read_text())
    return str(package["dependencies"]["@anthropic-ai/claude-code"])
