"""Record `show` on `examples/abilities` as the picture in the README."""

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
_ENV = {"COLUMNS": str(_COLUMNS), "GIT_CONFIG_GLOBAL": os.devnull}


def _run(directory: str, *command: str) -> str:
    done = subprocess.run(
        command,
        cwd=directory,
        env=os.environ | _ENV,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    if done.returncode:
        raise SystemExit(f"{' '.join(command)} exited with {done.returncode}:\n{done.stdout}")
    return done.stdout


def _record(directory: str, *arguments: str) -> str:
    output = _run(directory, sys.executable, "-um", "kagent_render", *arguments, "--color", "always")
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
        _run(copy, "git", "init")
        return {"abilities.svg": _record(copy, "show")}


if __name__ == "__main__":
    for name, picture in record_pictures().items():
        (REPOSITORY / "docs/images" / name).write_text(picture)
