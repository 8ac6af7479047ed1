"""The oldest versions that `pyproject.toml` allows can run the README's example."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.docs.markdown import read_page
from tests.docs.shell import open_shell
from tests.docs.walkthrough import follow_page
from tests.support import BUILD_ENVIRONMENT, REPOSITORY, find_program

pytestmark = [pytest.mark.server, pytest.mark.long]


def test_readme_works_with_the_lowest_direct_dependencies(tmp_path: Path) -> None:
    uv = find_program("uv")
    # An extra could raise a dependency above its own lower bound, and so hide a bound that is too low.
    install = ["pip", "install", "--resolution=lowest-direct", "--requirement=pyproject.toml", "."]
    for arguments in (
        ["venv", f"--python={sys.executable}", str(tmp_path)],
        [*install, f"--python={tmp_path}"],
    ):
        subprocess.run([uv, *arguments], cwd=REPOSITORY, env=BUILD_ENVIRONMENT, check=True)
    with open_shell() as shell:
        shell.environment["PATH"] = f"{tmp_path / 'bin'}{os.pathsep}{shell.environment['PATH']}"
        assert shell.run("command -v kagent-render") == (0, f"{tmp_path}/bin/kagent-render\n")
        assert follow_page("README.md", shell) == read_page("README.md")
