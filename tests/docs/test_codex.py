"""`docs/codex.md` names what the adapter reserves."""

from __future__ import annotations

import re

from kagent_render.compile.adapters.codex import OVERRIDABLE_ENV, RESERVED_ENV_NAMES, RESERVED_ENV_PREFIXES
from tests.docs.markdown import read_page


def test_the_page_lists_every_reserved_name() -> None:
    section = read_page("docs/codex.md").partition("## Reserved variables\n")[2].partition("\n## ")[0]
    assert set(re.findall("`([A-Z_]+)`", section)) - OVERRIDABLE_ENV == {
        *RESERVED_ENV_NAMES,
        *RESERVED_ENV_PREFIXES,
    }
