"""Compare the lists in docs/guides/agent-plugins.md with the code."""

from __future__ import annotations

import json
import re

import pytest

from kagent_render.agentplugin.config import MANAGED_SUBTREES, OVERLAY_SUBTREES, read_config
from kagent_render.agentplugin.model import UPSTREAM
from tests.docs.markdown import read_page, sections

_PAGE = read_page("docs/guides/agent-plugins.md")
_SECTIONS = sections(_PAGE, 2)


def test_operator_version() -> None:
    assert _PAGE.count(UPSTREAM) == 1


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
