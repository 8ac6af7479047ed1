"""Run the examples in docs/guides/agent-plugins.md and compare its lists with the code."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from kagent_render.agentplugin.config import MANAGED_SUBTREES, OVERLAY_SUBTREES, read_config
from kagent_render.agentplugin.environment import RESERVED_VARIABLES
from kagent_render.agentplugin.model import UPSTREAM
from kagent_render.agentplugin.status import BUILT_IN_PLUGINS
from kagent_render.compiler.output.layout import COMPONENT_FILES, plugin_path
from kagent_render.manifests.paths import KUSTOMIZATION, LOCK
from tests.docs.console import console_commands, matches_output, run_command
from tests.docs.markdown import code_blocks, read_page, sections

_PAGE = read_page("docs/guides/agent-plugins.md")
_SECTIONS = sections(_PAGE, 2)


@pytest.fixture
def root(tmp_path: Path) -> Path:
    for block in code_blocks(_SECTIONS["Render a plugin"], "yaml"):
        if block.path:
            path = tmp_path / block.path
            path.parent.mkdir(exist_ok=True)
            path.write_text(block.text)
    return tmp_path


def test_console_examples(root: Path) -> None:
    statuses = []
    for command, output in console_commands(_PAGE, "plugins"):
        status, actual = run_command(command, root)
        statuses.append(status)
        assert matches_output(output, actual), f"{command}\n{actual}"
    assert statuses == [0, 0, 0, 1]


def _names(section: str, after: str, pattern: str) -> list[str]:
    return re.findall(pattern, _SECTIONS[section].partition(after)[2].partition("\n\n")[0])


def test_operator_version() -> None:
    assert f"`{UPSTREAM}`" in _PAGE


def test_reserved_variables() -> None:
    assert (
        tuple(_names("Set environment variables", "`ReservedEnvName`", r"`([A-Z_]+)`")) == RESERVED_VARIABLES
    )


def test_built_in_plugins() -> None:
    assert tuple(_names("Fix a degraded plugin", "these names: ", r"`([a-z_]+)`")) == BUILT_IN_PLUGINS


def _rows(section: str) -> list[str]:
    return re.findall(r"^\| `([^`]+)` \|", _SECTIONS[section], re.MULTILINE)


def test_file_table() -> None:
    assert _rows("Render a plugin") == [plugin_path("stockouthandler"), LOCK, KUSTOMIZATION]
    assert tuple(_rows("Without the operator")) == COMPONENT_FILES


def test_config_key_table() -> None:
    destinations = dict(
        re.findall(r"^\| `([a-z_]+)` \| (.+?) \|", _SECTIONS["Configure a plugin"], re.MULTILINE)
    )
    assert {key for key, file in destinations.items() if file == "`managed-config.yaml`"} == set(
        MANAGED_SUBTREES
    )
    assert set(destinations) - set(MANAGED_SUBTREES) == set(OVERLAY_SUBTREES)


_READ = re.findall(r"^\| `(.+?)` \| `(\{.+?\})` \|$", _PAGE, re.MULTILINE)


@pytest.mark.parametrize(("written", "read"), _READ)
def test_yaml_1_1_example(written: str, read: str) -> None:
    assert read_config(f"platforms:\n  {written}\n").values == {"platforms": json.loads(read)}


def test_yaml_1_1_examples_were_found() -> None:
    assert len(_READ) == 4
