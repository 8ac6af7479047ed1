"""List and render the golden repositories."""

from __future__ import annotations

import shutil
from pathlib import Path

from tests.running import run

REPOSITORIES = Path(__file__).parent / "repositories"
OLD, NEW = "ate.dev/v1alpha1", "ateapi/v1"

BY_TARGET = {"ten-trees-python"}
"""Repositories that `test_targets.py` covers instead."""

WITH_ERRORS = {
    NEW: {"custom-resource-alone", "platform-agents-at-fault", "providers", "upstream"},
    OLD: {"custom-resource-alone"},
}
"""Repositories that contain deliberate errors, by target."""

_NAMES = sorted({path.name for path in REPOSITORIES.iterdir()} - BY_TARGET)
_WITH_JUNE_FEATURES = ["custom-resource-alone", "providers", "upstream"]
"""Repositories with credentials or providers that only `ate.dev/v1alpha1` supports."""

CASES = [(name, NEW) for name in _NAMES] + [(name, OLD) for name in _WITH_JUNE_FEATURES]


def set_target(root: Path, target: str) -> None:
    """Set `spec.target` in a project's RenderConfig without reformatting the file."""
    config = root / "kagent-render.yaml"
    (line,) = (line for line in config.read_text().splitlines() if line.startswith("  target: "))
    config.write_text(config.read_text().replace(line, f"  target: {target}"))


def render_copy(name: str, target: str, root: Path) -> str:
    """Copy a golden repository to `root`, render it and return stderr."""
    shutil.copytree(REPOSITORIES / name, root)
    if name in _WITH_JUNE_FEATURES:
        set_target(root, target)
    has_errors = name in WITH_ERRORS[target]
    result = run("render", "--offline", *(["--keep-going"] if has_errors else []), cwd=root)
    assert result.status == int(has_errors), result.err
    return result.err
