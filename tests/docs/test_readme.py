"""The quick starts and the pictures show real output."""

import re
from pathlib import Path

import pytest

from scripts.screenshot import record_pictures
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


def test_pictures_are_current() -> None:
    text = re.compile(r">([^<]*)</text>")
    for name, picture in record_pictures().items():
        shown = text.findall(read_page(f"docs/images/{name}"))
        assert shown
        assert shown == text.findall(picture), "run `make generate`"
