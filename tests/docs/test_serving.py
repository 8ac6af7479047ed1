"""Run the README and the guide to gRPC against a real server."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests.docs.console import console_commands, matches_output, run_command
from tests.docs.markdown import code_blocks, read_page
from tests.docs.terminal import run_in_terminal
from tests.git_repositories import git, use_reftable
from tests.support import REPOSITORY, find_program

pytestmark = pytest.mark.server

_PROGRAM = (sys.executable, "-m", "kagent_apply.cli.main")
_ADDRESS = "127.0.0.1:8084"
_ID = re.compile(r"[0-9a-f]{8}-[0-9a-f-]{27}")


def _normalize(log: str) -> str:
    return re.sub(r"(?m)^[\d-]+T[\d:.]+Z |127\.0\.0\.1:\d+", "", log)


@pytest.mark.parametrize(
    ("start", "name"), [("README.md", "README.md"), ("docs/index.md", "docs/guides/serving.md")]
)
def test_page_creates_an_instance_and_talks_to_it(start: str, name: str, tmp_path: Path) -> None:
    _follow_page(start, name, tmp_path)


def test_tour_works_with_the_defaults_of_git_3(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    use_reftable(monkeypatch, "sha256")
    _follow_page("README.md", "README.md", tmp_path)
    assert (
        git(tmp_path / "team", "rev-parse", "--show-ref-format", "--show-object-format") == "reftable\nsha256"
    )


def _follow_page(start: str, name: str, tmp_path: Path) -> None:
    page, programs = read_page(name), {"kagent-apply": _PROGRAM, "grpcurl": (find_program("grpcurl"),)}
    repository = tmp_path / "team"
    repository.mkdir()
    env = {
        "PATH": os.environ["PATH"],
        "PYTHONPATH": str(REPOSITORY),
        "XDG_STATE_HOME": str(tmp_path / "state"),
    }
    for command, _ in console_commands(read_page(start), "tour"):
        run_command(command, repository)
    ((serve, startup_output),) = console_commands(page, "serve")
    arguments = (*_PROGRAM, *shlex.split(serve)[1:])
    with run_in_terminal(arguments, repository, {**env, "KAGENT_APPLY_LISTEN": "127.0.0.1:0"}) as server:
        server.until_line("ready on ")
        address = server.shown.partition("ready on ")[2].split()[0]
        # Background threads may already have logged further lines.
        assert matches_output(_normalize(startup_output) + "…\n", _normalize(server.shown)), server.shown

        def call(*command: str) -> str:
            variables = {**env, "KAGENT_APPLY_SERVER": address}
            done = subprocess.run(command, cwd=repository, env=variables, capture_output=True, text=True)
            assert done.returncode == 0, done.stdout + done.stderr
            return done.stdout

        instance_id = ""
        for command, expected in console_commands(page, "apply"):
            program, *words = shlex.split(_ID.sub(instance_id, command).replace(_ADDRESS, address))
            output = call(*programs[program], *words)
            if not instance_id:
                instance_id = _ID.findall(output)[0]
                for example in code_blocks(page, "python"):
                    reply = call(sys.executable, "-c", example.text.replace(_ADDRESS, address))
                    assert reply == "Restart the pod web-1."
            assert matches_output(_ID.sub(instance_id, expected), output), f"{command}\n{output}"
