"""Without the extra `apply` each command says which extra is missing."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tomllib
from importlib.metadata import packages_distributions
from pathlib import Path

import pytest

from kagent_apply.cli.main import is_extra_module
from tests.support import REPOSITORY

_BLOCKED = """
import sys
class Absent:
    def find_spec(name, path=None, target=None):
        if name == {missing!r}:
            raise ModuleNotFoundError(name=name)
sys.meta_path.insert(0, Absent)
from kagent_apply.cli.main import main
main()
"""
_CREATE = ("create", "-n", "a", "--harness", "b", "--template", "c")


@pytest.mark.process
@pytest.mark.parametrize(
    ("missing", "arguments"),
    [
        ("grpc", ("revisions",)),
        ("grpc", _CREATE),
        ("grpc", ("serve", "--echo")),
        ("sqlalchemy", ("serve", "--echo")),
    ],
)
def test_missing_extra_is_reported(missing: str, arguments: tuple[str, ...], tmp_path: Path) -> None:
    command = [sys.executable, "-c", _BLOCKED.format(missing=missing), *arguments]
    env = {**os.environ, "XDG_STATE_HOME": str(tmp_path)}
    done = subprocess.run(command, capture_output=True, text=True, cwd=REPOSITORY, env=env)
    assert (done.returncode, done.stdout) == (2, "")
    assert f"`{missing}`" in done.stderr
    assert "pip install 'kagent-gitops[apply]'" in done.stderr


@pytest.mark.process
@pytest.mark.parametrize(
    "arguments", [("--help",), ("--version",), ("serve", "--help"), ("create", "--help")]
)
def test_help_needs_no_extra(arguments: tuple[str, ...]) -> None:
    command = [sys.executable, "-c", _BLOCKED.format(missing="grpc"), *arguments]
    assert subprocess.run(command, capture_output=True, cwd=REPOSITORY).returncode == 0


def test_extra_modules_match_pyproject() -> None:
    project = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())["project"]
    declared = {re.split(r"[\[>]", line)[0] for line in project["optional-dependencies"]["apply"]}
    found = {name for name, packages in packages_distributions().items() if declared & set(packages)}
    assert {name for name in found if name[0] != "_" and not is_extra_module(name)} == {"google"}


@pytest.mark.parametrize(
    ("module", "expected"),
    [("grpc", True), ("grpc.aio", True), ("google.rpc", True), ("google.protobuf", False), ("yaml", False)],
)
def test_is_extra_module(module: str, expected: bool) -> None:
    assert is_extra_module(module) == expected
