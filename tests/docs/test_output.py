"""Check the output directory section of docs/reference/lock.md."""

from __future__ import annotations

import re

from tests.docs.markdown import code_blocks, read_page, sections
from tests.running import EXAMPLE, tree
from tests.support import REPOSITORY

_PAGE = read_page("docs/reference/lock.md")
_PLUGINS = REPOSITORY / "examples" / "plugins"


def test_layout_covers_every_example_file() -> None:
    shown = [
        line.split()[0]
        for line in code_blocks(sections(_PAGE, 2)["Output directory"])[0].text.splitlines()[1:]
    ]
    outputs = [EXAMPLE / "rendered", _PLUGINS / "rendered"]
    patterns = [re.escape(path) for path in shown if not path.endswith("/")]
    patterns = [pattern.replace(r"\[", "(").replace(r"\]", ")?") for pattern in patterns]  # an optional part
    documented = re.compile("|".join(re.sub(r"<[^>]+>", r"[^/]+", pattern) for pattern in patterns))
    assert [path for output in outputs for path in tree(output) if not documented.fullmatch(path)] == []
