"""Regenerate the output of the examples. `make golden` runs this module."""

from __future__ import annotations

import os
import sys
import tempfile
from pathlib import Path

from kagent_render.manifests.hub import ArtifactSource, GitSource
from tests.cached import cache_example_plugin, cache_package, read_package
from tests.running import run
from tests.support import REPOSITORY

EXAMPLES = REPOSITORY / "examples"


def render_examples() -> None:
    """Render the examples in place, without the network or their earlier output."""
    # The examples' skills are at made-up addresses.
    cache_example_plugin()
    origin = GitSource("https://github.com/example/agents.git", "aefe56e928c40071f1de90b2491dffa1e6cb528f")
    cache_package(ArtifactSource(origin, "skills/triage"), read_package(EXAMPLES / "oncall/skills/triage"))
    _render(EXAMPLES)


def _render(root: Path) -> None:
    result = run("render", "--offline", cwd=root)
    if result.status:
        sys.exit(result.err)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        os.environ["XDG_CACHE_HOME"] = temporary
        render_examples()
