"""The README's quick start produces the output that it shows."""

from pathlib import Path

from tests.docs.console import console_commands, matches_output, run_command
from tests.docs.markdown import read_page


def test_quick_start(tmp_path: Path) -> None:
    steps = list(console_commands(read_page("README.md"), "tour"))
    assert {command.split()[1] for command, _ in steps} >= {"init", "render", "check", "diff"}
    for command, expected in steps:
        status, output = run_command(command, tmp_path)
        assert status == (1 if command == "kagent-render check" else 0), output
        assert matches_output(expected, output), f"{command}\n{output}"
