"""Generate the tables in the target reference from the golden files. Run this module to update the page."""

from __future__ import annotations

import functools
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from kagent_render.common.formats.json import compact_json
from tests.docs.markdown import read_page
from tests.golden.both_targets import SOURCES, directory, pairs, read_manifests
from tests.golden.differences import (
    CREDENTIAL,
    LITERAL,
    LOCK,
    MANIFEST,
    TARGET_VARIABLES,
    Row,
    environment,
    value_at,
)
from tests.golden.test_golden import NEW, OLD
from tests.support import REPOSITORY

PAGE = "docs/reference/targets.md"
_MAX_VALUE_LENGTH = 40


def generate_page() -> str:
    header = ("Field", f"`{OLD}`", f"`{NEW}`")
    rows = (*MANIFEST, LITERAL, CREDENTIAL, TARGET_VARIABLES)
    return fill_page(
        PAGE,
        manifests=format_table(header, map(_manifest, rows)),
        locks=format_table(header, map(_lock, LOCK)),
    )


def fill_page(page: str, **tables: str) -> str:
    """Return a page's text with each table inserted between `<!-- name -->` and `<!-- /name -->`."""
    text = read_page(page)
    for name, table in tables.items():
        start, end = text.index(f"<!-- {name} -->"), text.index(f"<!-- /{name} -->")
        text = f"{text[:start]}<!-- {name} -->\n\n{table}\n{text[end:]}"
    return text


def format_table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "".join(f"| {' | '.join(row)} |\n" for row in (header, ["---"] * len(header), *rows))


def _lock(row: Row) -> tuple[str, str, str]:
    return row.what, _cell(row.old, row.notes[0]), _cell(row.new, row.notes[1])


def _manifest(row: Row) -> tuple[str, str, str]:
    note = _COMPUTED_NOTES[row.what]() if row.what in _COMPUTED_NOTES else _constant(NEW, row.new)
    return (
        row.what,
        _cell(row.old, row.notes[0] or _constant(OLD, row.old)),
        _cell(row.new, row.notes[1] or note),
    )


def _cell(path: str, note: str) -> str:
    if not path:
        return note or "none"
    return f"`{path}`: {note}" if note else f"`{path}`"


def _constant(target: str, path: str) -> str:
    """Format the value at a path if it is short and identical in every manifest."""
    if not path or "[]" in path:
        return ""
    found = {compact_json(value_at(manifest, path)) for manifest in _manifests(target)}
    if len(found) != 1:
        return ""
    (text,) = found
    return f"`{text.strip(chr(34))}`" if len(text) <= _MAX_VALUE_LENGTH else ""


def _placeholder() -> str:
    old, new = (map(_environment, _manifests(target)) for target in (OLD, NEW))
    (found,) = {
        after[name]
        for before, after in zip(old, new, strict=True)
        for name, value in before.items()
        if not isinstance(value, str)
    }
    return f"`{found}`"


def _target_variables() -> str:
    old, new = (list(map(_environment, _manifests(target))) for target in (OLD, NEW))
    names = [name for name in new[0] if name not in old[0]]
    values = dict.fromkeys(new[0][name] for name in names)
    parts = (", ".join(f"`{name}`" for name in names if new[0][name] == value) for value in values)
    return "; ".join(f"{some} set to `{value}`" for some, value in zip(parts, values, strict=True))


def _environment(manifest: Any) -> dict[str, Any]:
    return environment(manifest.get("spec", manifest)["containers"][0])


_COMPUTED_NOTES = {CREDENTIAL.what: _placeholder, TARGET_VARIABLES.what: _target_variables}


@functools.cache
def _manifests(target: str) -> tuple[Any, ...]:
    return tuple(_read(target))


def _read(target: str) -> Iterator[Any]:
    for name in SOURCES:
        for pair in pairs(directory(name, target)):
            yield from read_manifests(directory(name, target), pair).values()


if __name__ == "__main__":
    (REPOSITORY / PAGE).write_text(generate_page(), encoding="utf-8")
