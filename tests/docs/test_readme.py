"""The quick starts and the pictures show real output."""

import re
import shutil
from pathlib import Path

import pytest
import yaml

from scripts.screenshot import record_pictures
from tests.docs.console import console_commands, matches_output, run_command
from tests.docs.markdown import code_blocks, read_page
from tests.support import REPOSITORY


@pytest.mark.parametrize("page", ["README.md", "docs/index.md"])
def test_quick_start(page: str, tmp_path: Path) -> None:
    steps = list(console_commands(read_page(page), "tour"))
    assert steps
    for command, expected in steps:
        status, output = run_command(command, tmp_path)
        assert status == 0, output
        assert matches_output(expected, output), f"{command}\n{output}"


def test_manifests_are_those_that_init_writes(tmp_path: Path) -> None:
    assert run_command("kagent-render init", tmp_path)[0] == 0
    written = [found for path in tmp_path.glob("agents/*") for found in yaml.safe_load_all(path.read_text())]
    (block,) = (block for block in code_blocks(read_page("README.md")) if block.path == "manifests")
    shown = list(yaml.safe_load_all(block.text.replace("0000…", "0" * 64)))
    assert [manifest["kind"] for manifest in shown] == ["Harness", "AgentTemplate"]
    assert [manifest for manifest in shown if manifest not in written] == []


def test_plugins_example(tmp_path: Path) -> None:
    shutil.copytree(REPOSITORY / "examples/plugins", tmp_path / "examples/plugins")
    ((command, expected),) = console_commands(read_page("README.md"), "plugins")
    status, output = run_command(command, tmp_path)
    assert (status, matches_output(expected, output)) == (0, True), output


def test_readme_is_short() -> None:
    assert len(read_page("README.md").split()) <= 1_200


def test_pictures_are_current() -> None:
    text = re.compile(r">([^<]*)</text>")
    for name, picture in record_pictures().items():
        shown = text.findall(read_page(f"docs/images/{name}"))
        assert shown
        assert shown == text.findall(picture), "run `make generate`"
