"""The `cache` command: inspect and clean the user's cache directory."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import click

from kagent_render.api.source_identity import format_source
from kagent_render.artifacts.cache import (
    ORPHAN_GRACE_SECONDS,
    PRUNE_ALL,
    CacheStats,
    PruneCutoff,
    PrunedFile,
    prune_cache,
    read_cache_stats,
)
from kagent_render.cli.options import FORMATS, format_option
from kagent_render.diagnostics.text import printable
from kagent_render.diagnostics.wording import format_size, plural
from kagent_render.errors import RenderError
from kagent_render.pipeline.cache import (
    ARTIFACT_CACHE_DIRECTORY,
    cache_directory,
    is_private_directory,
    remove_render_cache,
    render_cache_size,
)

_DEFAULT_MAX_AGE_DAYS = 30
_DAY_SECONDS = 24 * 60 * 60


@click.group()
def command() -> None:
    """Inspect or clean the cache of downloaded artifacts and render results.

    Artifacts are never removed automatically. Anything that you remove is downloaded or computed again when
    it is needed.
    """


@command.command()
@format_option(FORMATS)
def info(format: str) -> None:  # noqa: A002
    """Show the location and size of the cache, and when it was last used."""
    directory = _checked_cache_directory()
    with _translate_os_errors(directory):
        document = _info_document(
            directory, read_cache_stats(directory / ARTIFACT_CACHE_DIRECTORY), render_cache_size(directory)
        )
    click.echo(
        json.dumps(document, indent=2, ensure_ascii=False) if format == "json" else _format_info(document)
    )


@command.command()
@click.option(
    "--older-than",
    "days",
    type=click.IntRange(0, 36_500),
    metavar="DAYS",
    help=f"Remove artifacts that have not been used for DAYS days.  [default: {_DEFAULT_MAX_AGE_DAYS}]",
)
@click.option("--all", "everything", is_flag=True, help="Remove all artifacts and the render cache.")
@click.option("--dry-run", is_flag=True, help="Show what would be removed without removing it.")
def prune(days: int | None, everything: bool, dry_run: bool) -> None:
    """Remove old artifacts and the files left behind by interrupted runs.

    It is safe to run this while other commands are using the cache.
    """
    if everything and days is not None:
        raise click.UsageError("`--all` and `--older-than` cannot be used together")
    directory, render_cache_bytes = _checked_cache_directory(), 0
    cutoff = PRUNE_ALL if everything else _prune_cutoff(_DEFAULT_MAX_AGE_DAYS if days is None else days)
    with _translate_os_errors(directory):
        removals = prune_cache(directory / ARTIFACT_CACHE_DIRECTORY, cutoff, dry_run=dry_run)
    if everything:
        render_cache_bytes = render_cache_size(directory)
        if not dry_run:
            remove_render_cache(directory)
    _print_removals(removals, render_cache_bytes, dry_run=dry_run)


def _prune_cutoff(days: int) -> PruneCutoff:
    now = time.time()
    return PruneCutoff(unused=now - days * _DAY_SECONDS, orphaned=now - ORPHAN_GRACE_SECONDS)


def _checked_cache_directory() -> Path:
    """Return the cache directory. If it exists, check that it is private to the current user."""
    try:
        directory = cache_directory()
    except RuntimeError:
        raise RenderError(
            "cannot determine the home directory", "set `XDG_CACHE_HOME` to an absolute path"
        ) from None
    with _translate_os_errors(directory):
        if os.path.lexists(directory) and not is_private_directory(directory):
            raise PermissionError(None, "it is not a private directory of the current user")
    return directory


@contextmanager
def _translate_os_errors(directory: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        reason = error.strerror or type(error).__name__
        raise RenderError(
            f"cannot use the cache in `{printable(str(directory))}`: {reason.lower()}",
            "check its owner and permissions, or set `XDG_CACHE_HOME` to another directory",
        ) from None


def _info_document(directory: Path, stats: CacheStats, render_cache_bytes: int) -> dict[str, Any]:
    return {
        "folder": str(directory),
        "artifacts": stats.artifacts,
        "bytes": stats.size,
        "oldestUse": _format_time(stats.oldest_use),
        "newestUse": _format_time(stats.newest_use),
        "memoBytes": render_cache_bytes,
    }


def _format_info(document: Mapping[str, Any]) -> str:
    used = f"{document['oldestUse']} to {document['newestUse']}" if document["artifacts"] else "never"
    rows = {
        "directory": printable(document["folder"]),
        "artifacts": f"{document['artifacts']:,}, {format_size(document['bytes'])}",
        "last used": used,
        "render cache": format_size(document["memoBytes"]),
    }
    return "\n".join(f"{name:<14}{value}" for name, value in rows.items())


def _print_removals(removals: Sequence[PrunedFile], render_cache_bytes: int, *, dry_run: bool) -> None:
    """List the removed artifacts on stdout and print the totals on stderr."""
    verb = "would remove" if dry_run else "removed"
    entries = [removal for removal in removals if removal.is_entry]
    for removal in entries:
        click.echo(f"{verb} {_describe_removal(removal)}")
    counts = {"artifact": len(entries), "leftover file": sum(removal.is_orphan for removal in removals)}
    parts = [plural(count, noun) for noun, count in counts.items() if count]
    size = sum(removal.file.size for removal in removals) + render_cache_bytes
    summary = ", ".join([*parts, *(["the render cache"] if render_cache_bytes else [])])
    click.echo(f"{verb} {summary}: {format_size(size)}" if summary else "nothing to remove", err=True)


def _describe_removal(removal: PrunedFile) -> str:
    if removal.entry is None:
        return f"the unreadable entry `{removal.directory}/{removal.file.name}`"
    return format_source(removal.entry.key.source)


def _format_time(seconds: float | None) -> str | None:
    return None if seconds is None else time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))
