"""Write a project for the target `ateapi/v1`."""

from __future__ import annotations

from pathlib import Path

from tests.render.team import (
    INPUTS,
    write_team,
)

ACCESS_KEYS = INPUTS.replace("AWS_BEARER_TOKEN_BEDROCK", "AWS_ACCESS_KEY_ID: a\n  AWS_SECRET_ACCESS_KEY")
"""Bedrock credentials that work only in a local run."""


def write_project(directory: Path, **texts: str) -> Path:
    """Write the test project for `ateapi/v1`. `texts` replaces files, keyed by name without `.yaml`."""
    write_team(directory)
    for name, text in texts.items():
        (directory / f"{name}.yaml").write_text(text)
    return directory
