"""The quick starts produce the output that they show."""

from pathlib import Path

import pytest

from tests.docs.console import console_commands, matches_output, run_command
from tests.docs.markdown import read_page


@pytest.mark.parametrize("page", ["README.md", "docs/index.md"])
def test_quick_start(page: str, tmp_path: Path) -> None:
    steps = list(console_commands(read_page(page), "tour"))
    assert steps
    for command, expected in steps:
        status, output = run_command(command, tmp_path)
        assert status == (1 if command == "kagent-render check" else 0), output
        assert matches_output(expected, output), f"{command}\n{output}"
