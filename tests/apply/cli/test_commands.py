"""Commands are found by name, tell of themselves, and complete."""

from __future__ import annotations

import pytest

from kagent_apply.cli.main import COMMANDS
from kagent_apply.settings.loader import SETTING_NAMES, flag_name
from tests.apply.cli.calling import call


@pytest.mark.parametrize("name", COMMANDS)
def test_every_command_has_help(name: str) -> None:
    done = call(name, "--help")
    assert done.status == 0
    assert done.out.startswith(f"Usage: kagent-apply {name} ")


def test_help_lists_commands_in_order() -> None:
    listed = call("--help").out.partition("Commands:\n")[2]
    assert [
        line.split()[0] for line in listed.splitlines() if line.startswith("  ") and line[2] != " "
    ] == list(COMMANDS)


def test_serve_has_a_flag_for_every_setting() -> None:
    shown = call("serve", "--help").out
    assert [name for name in SETTING_NAMES if f"  {flag_name(name)} " not in shown] == []


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_shell_completion(shell: str) -> None:
    assert "_KAGENT_APPLY_COMPLETE" in call("completion", shell).out


def test_unknown_command() -> None:
    done = call("creat")
    assert done.status == 2
    assert "No such command 'creat'" in done.err
