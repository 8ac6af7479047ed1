"""Generate the tables in the runtime reference. Run this module to update the page."""

from __future__ import annotations

from collections.abc import Iterable

from kagent_render.compiler.adapters import claude, codex
from kagent_render.compiler.capabilities import (
    CAPABILITY_DESCRIPTIONS,
    CAPABILITY_TYPES,
    COUNT,
    FLAG,
    MEMBERS,
    format_capability,
)
from kagent_render.compiler.capabilities.loader import load_catalog
from tests.docs.target_table import fill_page, format_table
from tests.support import REPOSITORY

PAGE = "docs/reference/runtimes.md"
_TYPE_NAMES = {FLAG: "boolean", COUNT: "number", MEMBERS: "list"}


def generate_page() -> str:
    return fill_page(PAGE, capabilities=_capabilities(), records=_records(), reserved=_reserved_variables())


def _capabilities() -> str:
    rows = (
        (f"`{name}`", _TYPE_NAMES[kind], CAPABILITY_DESCRIPTIONS[name])
        for name, kind in CAPABILITY_TYPES.items()
    )
    return format_table(("Capability", "Type", "Meaning"), rows)


def _records() -> str:
    records = load_catalog()
    names = [f"`{record.name}`" + (" (default)" if record.default else "") for record in records]
    rows = (
        (f"`{name}`", *(format_capability(record.capability(name)) for record in records))
        for name in CAPABILITY_TYPES
    )
    return format_table(("Capability", *names), rows)


def _reserved_variables() -> str:
    rows = (
        (
            f"`{adapter.NAME}`",
            _join(adapter.RESERVED_ENV_PREFIXES),
            _join(adapter.RESERVED_ENV_NAMES),
            _join(adapter.OVERRIDABLE_ENV),
        )
        for adapter in (claude, codex)
    )
    return format_table(("Adapter", "Reserved prefixes", "Reserved names", "Exceptions"), rows)


def _join(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in sorted(names))


if __name__ == "__main__":
    (REPOSITORY / PAGE).write_text(generate_page(), encoding="utf-8")
