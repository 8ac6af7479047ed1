"""List and render the golden repositories."""

from __future__ import annotations

import shutil
from pathlib import Path

from tests.running import run

REPOSITORIES = Path(__file__).parent / "repositories"
NAMES = sorted(path.name for path in REPOSITORIES.iterdir())

WITH_ERRORS = {"platform-agents-at-fault", "providers", "undeliverable", "upstream"}
"""Repositories that contain deliberate errors."""


def render_copy(name: str, root: Path) -> str:
    """Copy a golden repository to `root`, render it and return stderr."""
    shutil.copytree(REPOSITORIES / name, root)
    has_errors = name in WITH_ERRORS
    result = run("render", "--offline", *(["--keep-going"] if has_errors else []), cwd=root)
    assert result.status == int(has_errors), result.err
    return result.err
