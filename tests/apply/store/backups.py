"""Back up and restore a store."""

from __future__ import annotations

import sqlite3
from contextlib import closing
from pathlib import Path

from tests.postgresql import run_client


def back_up(url: str, file: Path) -> None:
    file.unlink(missing_ok=True)
    if url.startswith("sqlite"):
        with (
            closing(sqlite3.connect(url.removeprefix("sqlite:///"))) as live,
            closing(sqlite3.connect(file)) as copy,
        ):
            live.backup(copy)
    else:
        run_client("pg_dump", "--format=custom", "--file", file, url)


def restore(url: str, file: Path) -> None:
    if url.startswith("sqlite"):
        with (
            closing(sqlite3.connect(url.removeprefix("sqlite:///"))) as live,
            closing(sqlite3.connect(file)) as copy,
        ):
            copy.backup(live)
    else:
        run_client("pg_restore", "--clean", "--if-exists", "--single-transaction", "--dbname", url, file)
