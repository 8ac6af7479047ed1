"""Find the files that each release has left in this directory. `freeze.py` describes and writes them."""

from __future__ import annotations

from pathlib import Path

DIRECTORY = Path(__file__).parent
RELEASES = sorted(path.name for path in DIRECTORY.glob("[0-9]*"))
PROJECTS = sorted(path.relative_to(DIRECTORY).as_posix() for path in DIRECTORY.glob("*/projects/*"))
