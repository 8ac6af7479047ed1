"""The Makefile checks what it needs before it creates `.venv`, and recovers from a failed attempt."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.git_repositories import commit_all, git
from tests.running import tree
from tests.support import REPOSITORY, find_program

pytestmark = pytest.mark.process


@pytest.fixture
def sources(tmp_path: Path) -> Path:
    directory = tmp_path / "my sources"
    (directory / "scripts").mkdir(parents=True)
    for name in (".gitattributes", "Makefile", "pyproject.toml", "requirements.lock", "scripts/install.sh"):
        shutil.copy(REPOSITORY / name, directory / name)
    return directory


def _make_demo(sources: Path, python: Path | str) -> subprocess.CompletedProcess[str]:
    """Run `make demo` without a package index, so that it fails when it reaches the first download."""
    environment = {"PATH": os.environ["PATH"], "PIP_NO_INDEX": "1", "PIP_CONFIG_FILE": os.devnull}
    command = [find_program("make"), "demo", f"PYTHON={python}"]
    return subprocess.run(command, cwd=sources, env=environment, capture_output=True, text=True)


@pytest.mark.parametrize(
    ("defect", "advice"),
    [
        ("sys.version_info = (3, 9, 6)", "install Python 3.11 or newer"),
        ("sys.modules['ensurepip'] = None", "python3-venv"),
        ("sys.modules['venv'] = None", "python3-venv"),
    ],
)
def test_unsuitable_python_creates_nothing(sources: Path, tmp_path: Path, defect: str, advice: str) -> None:
    python = tmp_path / "python"
    python.write_text(f'#!/bin/sh\nexec "{sys.executable}" -c "import sys; {defect}; $2"\n')
    python.chmod(0o755)
    result = _make_demo(sources, python)
    assert (result.returncode, result.stdout, result.stderr.count("error:")) == (2, "", 1)
    assert advice in result.stderr
    assert not (sources / ".venv").exists()


def test_next_attempt_starts_afresh(sources: Path) -> None:
    interpreter = sources / ".venv/bin/python"
    interpreter.parent.mkdir(parents=True)
    interpreter.symlink_to(find_program("false"))
    assert _make_demo(sources, sys.executable).returncode == 2
    assert interpreter.resolve() == Path(sys.executable).resolve()

    leftover = sources / ".venv/half-a-package"
    leftover.touch()
    _make_demo(sources, sys.executable)
    assert not leftover.exists()


def test_clone_keeps_its_line_endings_with_autocrlf(sources: Path, tmp_path: Path) -> None:
    files = tree(sources)
    commit_all(sources)
    git(tmp_path, "clone", "--config", "core.autocrlf=true", str(sources), "clone")
    assert [name for name in files if b"\r" in (tmp_path / "clone" / name).read_bytes()] == []
