"""Benchmarks that call a running kagent-apply server."""

from __future__ import annotations

import tempfile
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from bench import callers, one_row_server
from bench import lives as lifecycles
from bench import pages as instance_pages
from bench.alternation import alternate
from bench.instance_service import one_row_server as serve_one_row
from bench.instance_service import served
from bench.measured import Measured, Size, against
from tests import postgresql

if TYPE_CHECKING:
    from collections.abc import Iterator

CREATE_BUDGET = 7.0
"""Creating an instance takes six commits; the baseline takes one."""

FLAT_BUDGET = 1.1
FILES_BUDGET = 1.5
"""Allows for up to sixteen lazily opened store connections. A leak would add thousands of files."""


def create(_: Path, size: Size) -> Iterator[Measured]:
    """Measure CreateAgentInstance with the store on disk."""
    with tempfile.TemporaryDirectory() as directory:
        yield _create("SQLite", Path(directory), "", f"sqlite:///{directory}/rows.sqlite", size)
    with tempfile.TemporaryDirectory() as directory, postgresql.running(fsync=True) as server:
        yield _create("PostgreSQL", Path(directory), server.fresh_database(), server.fresh_database(), size)


def _create(database: str, directory: Path, subject: str, baseline: str, size: Size) -> Measured:
    flags = ("--store", subject) if subject else ()
    with served(directory, *flags) as server, serve_one_row(baseline) as rows:
        ratio = alternate(
            partial(callers.seconds, server.address, callers.CREATE, size.templates),
            partial(callers.seconds, rows, one_row_server.METHOD, size.templates),
            size.rounds,
        )
    label = f"{size.templates:,} CreateAgentInstance, {callers.CLIENTS} clients, {database}"
    return against(label, ratio, CREATE_BUDGET, "an empty call that commits a row")


def lives(directory: Path, size: Size) -> Iterator[Measured]:
    """Compare the server's resource usage after a warm-up and after ten times as many lifecycles."""
    first = 2 * size.templates
    with served(directory) as server:
        lifecycles.live(server.address, first)
        before = lifecycles.held(server)
        lifecycles.live(server.address, 9 * first)
        after = lifecycles.held(server)
    for label, subject, baseline, budget in (
        ("memory", after.memory, before.memory, FLAT_BUDGET),
        ("open files", after.handles, before.handles, FILES_BUDGET),
        ("state files", after.files, before.files, FLAT_BUDGET),
    ):
        yield Measured(
            f"{label}, {10 * first:,} instance lifecycles",
            subject / baseline,
            budget,
            f"after {first:,}, {baseline:,}",
        )


def pages(_: Path, size: Size) -> Iterator[Measured]:
    """Compare the time to list one page in a large store and in a small one."""
    with tempfile.TemporaryDirectory() as directory:
        urls = (f"sqlite:///{directory}/many.sqlite", f"sqlite:///{directory}/few.sqlite")
        yield from _pages("SQLite", Path(directory), urls, size)
    with tempfile.TemporaryDirectory() as directory, postgresql.running() as server:
        urls = (server.fresh_database(), server.fresh_database())
        yield from _pages("PostgreSQL", Path(directory), urls, size)


def _pages(database: str, directory: Path, urls: tuple[str, str], size: Size) -> Iterator[Measured]:
    counts = (10 * size.factor * size.templates, size.templates)
    ids = [
        instance_pages.fill(url, max(count, 4 * instance_pages.LIMIT))
        for url, count in zip(urls, counts, strict=True)
    ]
    with (
        served(directory / "many", "--store", urls[0]) as many,
        served(directory / "few", "--store", urls[1]) as few,
    ):
        for label, labels in (("", {}), (", by labels", instance_pages.LABELS)):
            baseline = instance_pages.pages(few.address, "", labels)
            for name, token in instance_pages.after(ids[0]).items():
                ratio = alternate(
                    instance_pages.pages(many.address, token, labels), baseline, 3 * size.rounds
                )
                line = f"{name} page of {counts[0]:,}{label}, {database}"
                yield against(line, ratio, instance_pages.BUDGET, f"the first of {counts[1]:,}")
