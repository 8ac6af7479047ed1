"""Commands import only the libraries that they need, which keeps startup fast."""

import subprocess
import sys

import pytest

from tests.support import REPOSITORY

_LOADED = """
import contextlib, sys
from kagent_render.cli.main import program
with contextlib.suppress(SystemExit):
    program(sys.argv[1:], prog_name="kagent-render", standalone_mode=False)
names = {"urllib3"}
names |= {"boto3", "click", "dulwich", "google.protobuf", "jinja2", "pydantic", "rich", "yaml"}
print("LOADED", *sorted(names & sys.modules.keys()), file=sys.stderr)
"""


@pytest.mark.parametrize(
    ("arguments", "loaded"),
    [
        (["--version"], ["click"]),
        (["check", "--offline", "--no-cache", "examples/incident"], ["click", "pydantic", "yaml"]),
    ],
    ids=["version", "check"],
)
def test_command_imports_only_required_libraries(arguments: list[str], loaded: list[str]) -> None:
    command = [sys.executable, "-c", _LOADED, *arguments]
    done = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True, check=True)
    assert done.stderr.splitlines()[-1].split() == ["LOADED", *loaded]
