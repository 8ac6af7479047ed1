"""Paste the entry points that the renderer proposes, as a user does who has been refused."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import yaml

from tests.running import Run, run

_REFUSAL = "must list those builds"
"""Tells this error from the one about an unlisted overlay, which has the same reason."""


def run_with_entrypoints(*args: str, cwd: Path, **options: Any) -> Run:
    """Run a command. If a project lacks its entry points, paste the proposal and run the command again."""
    result = run(*args, cwd=cwd, **options)
    if _REFUSAL in result.out + result.err and paste_entrypoints(cwd, env=options.get("env")):
        return run(*args, cwd=cwd, **options)
    return result


def paste_entrypoints(directory: Path, **options: Any) -> bool:
    """Add the proposed lines to each project below `directory` that is refused. Return whether any was."""
    errors = run("check", "--offline", "-o", "json", cwd=directory, **options).errors
    refusals = [error for error in errors if _REFUSAL in error["message"]]
    for refusal in refusals:
        file = directory / refusal["source"]["path"]
        config = yaml.safe_load(file.read_text())
        for line in re.findall(r"`((?:entrypoints|sources): \[[^`]*)`", refusal["hint"]):
            config["spec"].update(yaml.safe_load(line))
        for patterns in re.findall(r"`([^`]*)` to `spec.sources`", refusal["hint"]):
            config["spec"]["sources"] += yaml.safe_load(f"[{patterns}]")
        file.write_text(yaml.safe_dump(config))
    return bool(refusals)
