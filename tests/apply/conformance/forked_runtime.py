"""The child's side of the fixture `forked_runtimes`."""

import gc
import os
import runpy
import sys
from collections.abc import Sequence
from pathlib import Path


def run_python(command: Sequence[str], environment: dict[str, str], log: Path) -> None:
    """Do what the command `python -m MODULE ARGUMENTS` would do, in a new process group."""
    gc.freeze()  # A collection would visit, and so copy, all inherited objects.
    os.setpgid(0, 0)
    with log.open("wb") as file:
        os.dup2(file.fileno(), 1)
        os.dup2(file.fileno(), 2)
    os.environ.clear()
    os.environ.update(environment)
    sys.argv = list(command[command.index("-m") + 1 :])
    runpy.run_module(sys.argv[0], run_name="__main__")
