"""Run the command line with fake components. Usage: `serve_program RELEASE_FILE EVENT_FILE serve ...`.

Operations block until the release file exists. Requests, reloads and shutdown are written to the event file.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import patch

from kagent_apply.cli.main import main
from kagent_apply.server.components import Components
from tests.apply.server.fakes import Fakes, succeed


def run(go: Path, refreshed: Path) -> None:
    """Install the fakes and run the program."""
    fakes = Fakes()

    def act(*args: Any) -> Any:
        refreshed.write_text("requested\n")
        while not go.exists():
            time.sleep(0.01)
        return succeed(*args)

    def refresh() -> None:
        with refreshed.open("a") as file:
            file.write("refreshed\n")

    @contextmanager
    def assemble(*_arguments: object) -> Iterator[Components]:
        yield Components(fakes.dependencies(), reload=refresh)
        refreshed.write_text("closed\n")

    fakes.operations.act = act
    with patch("kagent_apply.server.app.open_components", assemble):
        main()


if __name__ == "__main__":
    paths = [Path(argument) for argument in sys.argv[1:3]]
    del sys.argv[1:3]
    run(paths[0], paths[1])
