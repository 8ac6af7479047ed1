"""Align the cells of a table for a terminal."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Sequence


def align_columns(rows: Iterable[Sequence[str]]) -> list[str]:
    """Return one line for each row. Cells must be escaped, and may be coloured. None is wrapped or cut."""
    # These are slow to import, and a passing `check` prints no table.
    from rich.console import Console
    from rich.table import Table
    from rich.text import Text

    table = Table.grid(padding=(0, 2))
    for row in rows:
        table.add_row(*map(Text.from_ansi, row))
    # The caller has decided about colour and width, so rich must not look at the terminal.
    console = Console(width=sys.maxsize, height=1, color_system="standard", no_color=False)
    with console.capture() as capture:
        console.print(table)
    return [line.rstrip() for line in capture.get().splitlines()]
