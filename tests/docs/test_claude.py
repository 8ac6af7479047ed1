"""`docs/claude.md` names what the adapter reserves and refuses."""

from __future__ import annotations

import re

from kagent_render.compile.adapters.claude import RESERVED_ENV_NAMES, RESERVED_ENV_PREFIXES
from kagent_render.compile.adapters.claude_config import AGENTS_FILE, MCP_FILE, SETTINGS_FILE
from tests.docs.markdown import read_page
from tests.runtimes.claude.installation import version

PAGE = "docs/claude.md"


def test_the_page_lists_every_reserved_name() -> None:
    section = read_page(PAGE).partition("## Reserved environment names\n")[2].partition("\n## ")[0]
    listed = set(re.findall("`([A-Z_]+)`", section)) - {"ANTHROPIC_API_KEY"}
    assert listed == {*RESERVED_ENV_NAMES, *RESERVED_ENV_PREFIXES}


def test_the_page_names_the_version_and_the_files() -> None:
    text = read_page(PAGE)
    assert f"Claude Code {version()}" in text
    for name in (AGENTS_FILE, MCP_FILE, SETTINGS_FILE):
        assert f"`{name}`" in text
