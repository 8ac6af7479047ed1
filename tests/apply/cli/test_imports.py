"""A command loads the libraries that it needs, and no other (docs/dependencies.md)."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from bench.instance_service import commit_example
from tests.support import REPOSITORY

_LOADED = """
import contextlib, sys
{run}
names = {{
    "a2a", "alembic", "click", "cryptography", "google.protobuf", "grpc", "jwt", "kubernetes",
    "opentelemetry.sdk", "prometheus_client", "psycopg", "pydantic", "sqlalchemy", "yaml",
}}
print("LOADED", *sorted(names & sys.modules.keys()), file=sys.stderr)
"""
_COMMAND = """
from kagent_apply.cli.main import program
with contextlib.suppress(SystemExit, Exception):
    program(sys.argv[1:], prog_name="kagent-apply", standalone_mode=False)
"""
_SERVE = """
from pathlib import Path
from kagent_apply import Settings, serve
with serve(Settings(repo=sys.argv[1], echo=True, listen="127.0.0.1:0", state=Path(sys.argv[2]))):
    pass
"""
_CLIENT_LIBRARIES = {"click", "google.protobuf", "grpc"}
_NOWHERE = ("--server", "127.0.0.1:1", "--namespace", "team", "--timeout", "0.1")


def _loaded(run: str, *arguments: str) -> set[str]:
    command = [sys.executable, "-c", _LOADED.format(run=run), *arguments]
    done = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True, check=True)
    marker, *names = done.stderr.splitlines()[-1].split()
    assert marker == "LOADED"
    return set(names)


@pytest.mark.parametrize(
    ("arguments", "loaded"),
    [
        (["--version"], {"click"}),
        (["list", *_NOWHERE], _CLIENT_LIBRARIES),
        (["create", *_NOWHERE, "--harness", "h", "--template", "t"], _CLIENT_LIBRARIES),
        (["serve", "--help"], {"click", "pydantic", "yaml"}),
    ],
    ids=["version", "list", "create", "help"],
)
def test_command_imports_only_required_libraries(arguments: list[str], loaded: set[str]) -> None:
    assert _loaded(_COMMAND, *arguments) == loaded


@pytest.mark.process
def test_local_server_skips_optional_libraries(tmp_path: Path) -> None:
    repository = commit_example(tmp_path / "repository")
    loaded = _loaded(_SERVE, str(repository), str(tmp_path / "state"))
    assert "sqlalchemy" in loaded
    assert loaded.isdisjoint({"jwt", "kubernetes", "opentelemetry.sdk", "psycopg"})
