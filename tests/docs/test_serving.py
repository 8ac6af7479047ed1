"""Run the getting-started guide against a real server, with each command in a terminal."""

from __future__ import annotations

import re
import shlex
import sys
from pathlib import Path

import pytest

from tests.docs.console import console_commands, matches_output, run_command
from tests.docs.markdown import read_page
from tests.docs.terminal import run_in_terminal
from tests.support import REPOSITORY

pytestmark = pytest.mark.process

_GUIDE = read_page("docs/guides/serving.md")
_PROGRAM = (sys.executable, "-m", "kagent_apply.cli.main")
_ID = r"[0-9a-f]{8}-[0-9a-f-]{27}"
_VARIABLE_OUTPUT = (
    (_ID, "(id)"),
    (r"\b\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC, \d+[sm] ago", "(time)"),
    (r"(?m)^[\d-]+T[\d:.]+Z ", "(time) "),
    (r"127\.0\.0\.1:\d+", "(address)"),
    (r"(?m)(commit=|  )[0-9a-f]{12}( agents=1|$)", r"\1(commit)\2"),
)
"""Patterns for the output that differs between runs, with their placeholders."""


def normalize(text: str) -> str:
    """Replace ids, times, ports and commits with placeholders."""
    for pattern, name in _VARIABLE_OUTPUT:
        text = re.sub(pattern, name, text)
    return text


def test_serving_guide(tmp_path: Path) -> None:
    repository = tmp_path / "team"
    repository.mkdir()
    env = {"PYTHONPATH": str(REPOSITORY), "XDG_STATE_HOME": str(tmp_path / "state")}
    for command, _ in console_commands(read_page("docs/index.md"), "tour"):
        run_command(command, repository)
    ((serve, startup_output),) = console_commands(_GUIDE, "serve")
    arguments = (*_PROGRAM, *shlex.split(serve)[1:])
    with run_in_terminal(arguments, repository, {**env, "KAGENT_APPLY_LISTEN": "127.0.0.1:0"}) as server:
        server.until_line("ready on ")
        address = server.shown.partition("ready on ")[2].split()[0]
        # Background threads may already have logged further lines.
        assert matches_output(normalize(startup_output) + "…\n", normalize(server.shown)), server.shown
        client_env = {**env, "KAGENT_APPLY_SERVER": address}
        for command, expected in console_commands(_GUIDE, "apply"):
            if not command.startswith("kagent-apply "):
                assert run_command(command, repository)[0] == 0
                continue
            with run_in_terminal((*_PROGRAM, *shlex.split(command)[1:]), repository, client_env) as client:
                output = client.rest()
                assert client.process.wait() == 0, output
            assert matches_output(normalize(expected), normalize(output)), f"{command}\n{output}"
