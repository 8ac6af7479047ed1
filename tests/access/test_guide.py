"""Run the examples in docs/guides/abilities.md."""

import shutil

import pytest

from tests.docs.console import console_commands, matches_output, run_command
from tests.docs.markdown import read_page
from tests.inputs.repository import Repository
from tests.support import REPOSITORY


def test_console_examples(repo: Repository, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "100")
    shutil.copytree(REPOSITORY / "examples/abilities", repo.path, dirs_exist_ok=True)
    repo.commit()
    for command, expected in console_commands(read_page("docs/guides/abilities.md"), "abilities"):
        status, actual = run_command(command, repo.path)
        assert status == ("--fail-on" in command)
        assert matches_output(expected, actual), actual
