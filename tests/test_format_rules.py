"""Stop anyone who edits the rules of the committed format without knowing it.

The files in `tests/releases` are only examples, so they notice only some changes of these rules.
"""

from __future__ import annotations

import hashlib
from typing import NamedTuple

import pytest

from tests.support import REPOSITORY


class _Rules(NamedTuple):
    digest: str
    danger: str


_SOURCES = {
    "kagent_render/common/formats/yaml_writer.py": _Rules(
        "f97208a9a10a450d7715fed440b48c7ae37b22bd8336b683fef9160a35910f00",
        "The server writes each lock again, and refuses it if a byte differs. If your edit quotes, escapes or"
        " splits any text differently, the server will refuse locks that users have already committed.",
    ),
    "kagent_render/agentplugin/masks.py": _Rules(
        "834e468ddfb4351ab12d1eedcd3fac35f177b265bc5e51de00cb53bcf3eedb63",
        "`verify` makes each plugin's copy again, and compares the two. If your edit masks one character more"
        " or less, `verify` will say that copies which users have already committed are forged.",
    ),
}


@pytest.mark.parametrize("path", _SOURCES)
def test_rules_of_the_format_change_only_on_purpose(path: str) -> None:
    digest = hashlib.sha256((REPOSITORY / path).read_bytes()).hexdigest()
    if digest != _SOURCES[path].digest:
        pytest.fail(
            f"{path} has changed, and its rules are a part of the committed format.\n"
            f"{_SOURCES[path].danger}\n"
            "If the output can differ for any input, first follow"
            ' "Stay compatible with earlier releases" in CONTRIBUTING.md.\n'
            "Once you have done that, or if the output cannot differ, as after an edit of a comment,"
            f" replace the file's digest in tests/test_format_rules.py with {digest}.",
            pytrace=False,
        )
