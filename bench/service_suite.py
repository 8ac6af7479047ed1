"""Benchmarks that call a running kagent-apply server."""

from __future__ import annotations

import tempfile
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from bench import callers, lifecycles, one_row_server
from bench import pages as instance_pages
from bench.instance_service import one_row_server as serve_one_row
from bench.instance_service import run_server
from bench.measure import Result, Size, alternate, alternate_all, ratio_result
from tests import postgresql

if TYPE_CHECKING:
    from collections.abc import Iterator


CREATE_BUDGET = 7.0
"""Creating an instance takes six commits; the baseline takes one."""

FLAT_BUDGET = 1.1
FILES_BUDGET = 1.5
"""Allows for up to sixteen lazily opened store connections. A leak would add thousands of files."""


def create(_: Path, size: Size) -> Iterator[Result]:
    """Measure CreateAgentInstance with the store on disk."""
    with tempfile.TemporaryDirectory() as directory:
        yield _create("SQLite", Path(directory), "", f"sqlite:///{directory}/rows.sqlite", size)
    with tempfile.TemporaryDirectory() as directory, postgresql.running(fsync=True) as server:
        yield _create("PostgreSQL", Path(directory), server.fresh_database(), server.fresh_database(), size)


def _create(database: str, directory: Path, subject: str, baseline: str, size: Size) -> Result:
    flags = ("--store", subject) if subject else ()
    with run_server(directory, *flags) as server, serve_one_row(baseline) as rows:
        ratio = alternate(
            partial(callers.time_calls, server.address, callers.CREATE, size.templates),
            partial(callers.time_calls, rows, one_row_server.METHOD, size.templates),
            size.rounds,
        )
    label = f"{size.templates:,} CreateAgentInstance, {callers.CLIENTS} clients, {database}"
    return ratio_result(label, ratio, CREATE_BUDGET, "an empty call that commits a row")


def leaks(directory: Path, size: Size) -> Iterator[Result]:
    """Compare the server's resource usage after a warm-up and after ten times as many lifecycles."""
    first = size.templates
    with run_server(directory) as server:
        lifecycles.run_lifecycles(server.address, first)
        before = lifecycles.resource_usage(server)
        lifecycles.run_lifecycles(server.address, 9 * first)
        after = lifecycles.resource_usage(server)
    for label, subject, baseline, budget in (
        ("memory", after.memory, before.memory, FLAT_BUDGET),
        ("open files", after.handles, before.handles, FILES_BUDGET),
        ("state files", after.files, before.files, FLAT_BUDGET),
    ):
        yield Result(
            f"{label}, {10 * first:,} instance lifecycles",
            subject / baseline,
            budget,
            f"after {first:,}, {baseline:,}",
        )


def pages(_: Path, size: Size) -> Iterator[Result]:
    """Compare the time to list one page in a large store and in a small one."""
    with tempfile.TemporaryDirectory() as directory:
        urls = (f"sqlite:///{directory}/many.sqlite", f"sqlite:///{directory}/few.sqlite")
        yield from _pages("SQLite", Path(directory), urls, size)
    with tempfile.TemporaryDirectory() as directory, postgresql.running() as server:
        urls = (server.fresh_database(), server.fresh_database())
        yield from _pages("PostgreSQL", Path(directory), urls, size)


def _pages(database: str, directory: Path, urls: tuple[str, str], size: Size) -> Iterator[Result]:
    counts = (10 * size.factor * size.templates, size.templates)
    ids = [
        instance_pages.fill(url, max(count, 4 * instance_pages.LIMIT))
        for url, count in zip(urls, counts, strict=True)
    ]
    with (
        run_server(directory / "many", "--store", urls[0]) as many,
        run_server(directory / "few", "--store", urls[1]) as few,
    ):
        for label, labels in (("", {}), (", by labels", instance_pages.LABELS)):
            baseline = instance_pages.page_timer(few.address, "", labels)
            tokens = instance_pages.page_tokens(ids[0])
            timers = [instance_pages.page_timer(many.address, token, labels) for token in tokens.values()]
            for name, ratio in zip(tokens, alternate_all(timers, baseline, 3 * size.rounds), strict=True):
                line = f"{name} page of {counts[0]:,}{label}, {database}"
                yield ratio_result(line, ratio, instance_pages.BUDGET, f"the first of {counts[1]:,}")
