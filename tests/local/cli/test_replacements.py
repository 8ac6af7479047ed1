"""Test that what we print about an `--mcp` value has no credential, and never stands for another value."""

from __future__ import annotations

import click
import pytest

from kagent_apply.errors import ConfigError
from kagent_local.cli.defaults import read_flags
from kagent_local.preview.servers import open_replacements

SECRET = "q7Lm2Xv9Rt4Kp8Zw3Nc6"


def suggest(value: str) -> str:
    _, assignment = read_flags({"mcp": {"db": value}}).to_arguments()
    return assignment.removeprefix("db=")


@pytest.mark.parametrize("value", ["none", "http://db/mcp?read_only=true", "server --name 'a b'"])
def test_suggested_command_repeats_the_whole_value(value: str) -> None:
    assert suggest(value) == value


@pytest.mark.parametrize(
    "value",
    [
        "http://db/mcp?read_only=true&k={}",
        "http://db/mcp?{}",
        "http://db/{}/mcp",
        "http://db/mcp;{}",
        "server --token {}",
    ],
)
def test_suggested_command_with_a_hidden_credential_cannot_run(value: str) -> None:
    shown = suggest(value.format(SECRET))
    assert SECRET not in shown
    with pytest.raises(click.BadParameter, match="original value"):
        read_flags({"mcp": {"db": shown}})


@pytest.mark.process
@pytest.mark.parametrize("printed", ["$DATABASE_URL", "x" * 295 + SECRET], ids=["whole", "cut password"])
def test_error_of_a_command_has_no_credential(printed: str) -> None:
    variable = f"DATABASE_URL=postgres://app:{SECRET}@db/app"
    flags = read_flags({"mcp": {"db": f"sh -c 'echo {printed} >&2'"}, "mcp_env": [variable]})
    with (
        pytest.raises(ConfigError, match=r"\[red") as caught,
        open_replacements(flags.select_servers(["db"])),
    ):
        pass
    assert SECRET[:4] not in caught.value.message


@pytest.mark.process
@pytest.mark.parametrize("argument", ["postgres://app:{}@db/app", "--password {}", "--token={}"])
def test_error_of_a_command_has_no_credential_from_its_arguments(argument: str) -> None:
    command = f"sh -c 'echo cannot use $* >&2' sh {argument.format('hunter2otter')}"
    options = read_flags({"mcp": {"db": command}}).select_servers(["db"])
    with pytest.raises(ConfigError, match="cannot use") as caught, open_replacements(options):
        pass
    assert "hunter2" not in caught.value.message


def test_suggested_command_never_takes_another_value_from_the_shell(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DATABASE_URL", "postgres://production/app")
    _, shown = read_flags({"mcp_env": [f"DATABASE_URL=postgres://app:{SECRET}@staging/app"]}).to_arguments()
    assert SECRET not in shown
    with pytest.raises(ConfigError, match="original value"):
        read_flags({"mcp": {"db": "server"}, "mcp_env": [shown]}).select_servers(["db"]).read_environment()
