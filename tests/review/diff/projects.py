"""Edit the files of in-memory projects."""

from __future__ import annotations

from collections.abc import Mapping

Edit = tuple[str, str, str]
"""A file name, a text that occurs once in the file, and its replacement."""

SKILL = "---\nname: {0}\ndescription: Sorts what came in.\n---\n\n{1}\n"


def apply_edits(files: Mapping[str, str], *edits: Edit) -> dict[str, str]:
    """Return a copy of `files` with the edits applied."""
    result = dict(files)
    for name, old, new in edits:
        assert result[name].count(old) == 1, f"{old!r} is {result[name].count(old)} times in {name}"
        result[name] = result[name].replace(old, new)
    return result
