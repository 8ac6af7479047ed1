"""Regenerate the output of the examples and of `tests/golden/targets`. `make golden` runs this module."""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
from pathlib import Path

from kagent_render.manifests.hub import ArtifactSource, GitSource
from tests.cached import cache_example_plugin, cache_package, read_package
from tests.golden.both_targets import copy_for_target, directory
from tests.golden.rendering import BY_TARGET, NEW, OLD
from tests.running import JUNE_EXAMPLE, run
from tests.support import REPOSITORY

EXAMPLES = REPOSITORY / "examples"


def render_examples() -> None:
    """Render the examples in place, without the network or their earlier output."""
    # The examples' skills are at made-up addresses.
    cache_example_plugin()
    origin = GitSource("https://github.com/example/agents.git", "aefe56e928c40071f1de90b2491dffa1e6cb528f")
    cache_package(ArtifactSource(origin, "skills/triage"), read_package(EXAMPLES / "oncall/skills/triage"))
    _render(EXAMPLES)
    _render(JUNE_EXAMPLE)


def render_for_each_target(workspace: Path) -> None:
    """Replace the golden directories of the repositories that have one for each target."""
    for name in BY_TARGET:
        for target in (OLD, NEW):
            root = copy_for_target(name, workspace / name / target, target)
            _render(root)
            shutil.rmtree(directory(name, target), ignore_errors=True)
            shutil.copytree(root / "rendered", directory(name, target))


def _render(root: Path) -> None:
    result = run("render", "--offline", cwd=root)
    if result.status:
        sys.exit(result.err)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        os.environ["XDG_CACHE_HOME"] = temporary
        render_examples()
        render_for_each_target(Path(temporary))
