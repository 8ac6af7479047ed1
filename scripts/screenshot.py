"""Record `show` and `diff` on `examples/abilities` as the pictures in the README."""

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
_COLUMNS = 80


def _run(directory: str, *command: str) -> str:
    env = {**os.environ, "COLUMNS": str(_COLUMNS)}
    return subprocess.run(command, cwd=directory, env=env, check=True, capture_output=True, text=True).stdout


def _record(directory: str, name: str, *arguments: str) -> None:
    output = _run(directory, sys.executable, "-m", "kagent_render", *arguments, "--color", "always")
    console = Console(record=True, file=io.StringIO(), width=_COLUMNS)
    # Without a blank line, the frame clips the last one.
    console.print(Text.from_ansi(output.rstrip()), end="\n\n")
    svg = console.export_svg(title=" ".join(("kagent-render", *arguments)), unique_id=name)
    # GitHub blocks the web fonts that rich links to.
    (REPOSITORY / f"docs/images/{name}.svg").write_text(re.sub(r"\s*@font-face {[^}]*}", "", svg))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as copy:
        shutil.copytree(REPOSITORY / "examples/abilities", copy, dirs_exist_ok=True)
        _run(copy, "git", "init", "--initial-branch=main")
        _run(copy, "git", "add", ".")
        _run(copy, "git", "-c", "user.name=demo", "-c", "user.email=demo@example.com", "commit", "-m", "Add")
        _record(copy, "abilities", "show")
        _run(copy, "perl", "-pi", "-e", "s/k8s_get_events/$&, k8s_get_resources/", "agents.yaml")
        _record(copy, "review", "diff", "main")
