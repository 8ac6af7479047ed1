"""Record `show`, `harden` and `diff` on `examples/abilities` as the pictures in the README."""

import io
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from rich.console import Console
from rich.text import Text

REPOSITORY = Path(__file__).parents[1]
_COLUMNS = 90
# `diff` prints the commit's ID, so the commit must be the same on every machine.
_ENV = {
    "COLUMNS": str(_COLUMNS),
    "GIT_CONFIG_GLOBAL": os.devnull,
    "GIT_AUTHOR_NAME": "demo",
    "GIT_AUTHOR_EMAIL": "demo@example.com",
    "GIT_AUTHOR_DATE": "2026-01-01T00:00:00Z",
    "GIT_COMMITTER_NAME": "demo",
    "GIT_COMMITTER_EMAIL": "demo@example.com",
    "GIT_COMMITTER_DATE": "2026-01-01T00:00:00Z",
}


def _run(directory: str, *command: str, status: int = 0) -> str:
    done = subprocess.run(
        command,
        cwd=directory,
        env=os.environ | _ENV,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    if done.returncode != status:
        raise SystemExit(f"{' '.join(command)} exited with {done.returncode}:\n{done.stdout}")
    return done.stdout


def _record(directory: str, *arguments: str, status: int = 0) -> str:
    output = _run(
        directory, sys.executable, "-um", "kagent_render", *arguments, "--color", "always", status=status
    )
    console = Console(record=True, file=io.StringIO(), width=_COLUMNS)
    # Without a blank line, the frame clips the last one.
    console.print(Text.from_ansi(output.rstrip()), end="\n\n")
    svg = console.export_svg(title=" ".join(("kagent-render", *arguments)), unique_id=arguments[0])
    # GitHub blocks the web fonts that rich links to.
    return re.sub(r"\s*@font-face {[^}]*}", "", svg)


def record_pictures() -> dict[str, str]:
    """Return the SVG of each command's whole output, by its file name in `docs/images`."""
    with tempfile.TemporaryDirectory() as copy:
        shutil.copytree(REPOSITORY / "examples/abilities", copy, dirs_exist_ok=True)
        _run(copy, "git", "init", "--initial-branch=main")
        _run(copy, "git", "add", ".")
        _run(copy, "git", "commit", "-m", "Add")
        pictures = {
            "abilities.svg": _record(copy, "show"),
            "harden.svg": _record(copy, "harden", "read-only"),
        }
        _run(copy, "git", "restore", ".")
        _run(copy, "perl", "-pi", "-e", "s/k8s_get_events/$&, k8s_get_resources/", "agents.yaml")
        pictures["review.svg"] = _record(copy, "diff", "main", "--fail-on", "risk", status=1)
    return pictures


if __name__ == "__main__":
    for name, picture in record_pictures().items():
        (REPOSITORY / "docs/images" / name).write_text(picture)
