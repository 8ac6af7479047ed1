"""`kagent-render cache`: what earlier runs left in the user's cache folder, and its removal.

Says what is in the cache folder, and what went from it.
"""

from __future__ import annotations

import json
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from kagent_render.api.source_identity import format_source
from kagent_render.cli.options import FORMATS
from kagent_render.diagnostics.text import printable
from kagent_render.diagnostics.wording import format_size
from kagent_render.errors import RenderError
from kagent_render.pipeline.cache import ARTIFACT_CACHE_DIRECTORY, cache_directory, is_private_directory

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kagent_render.artifacts.cache import CacheStats, PruneCutoff, PrunedFile


_DEFAULT_MAX_AGE_DAYS = 30
_DAY_SECONDS = 24 * 60 * 60


@click.group()
def command() -> None:
    """Show or prune what earlier runs fetched and prepared.

    Nothing goes by itself, and runs do without whatever is not there.
    """


@command.command()
@click.option("-o", "--output", "form", type=click.Choice(FORMATS), default="text", show_default=True)
def info(form: str) -> None:
    """Say where the cache is, what it holds and when that was last used."""
    from kagent_render.artifacts.cache import read_cache_stats
    from kagent_render.pipeline.cache import render_cache_size

    directory = _checked_cache_directory()
    with _translate_os_errors(directory):
        document = _info_document(
            directory, read_cache_stats(directory / ARTIFACT_CACHE_DIRECTORY), render_cache_size(directory)
        )
    click.echo(
        json.dumps(document, indent=2, ensure_ascii=False) if form == "json" else _format_info(document)
    )


@command.command()
@click.option(
    "--older-than",
    "days",
    type=click.IntRange(0, 36_500),
    metavar="DAYS",
    help=f"Remove artifacts that no run has used for that many days, {_DEFAULT_MAX_AGE_DAYS} unless it is given.",
)
@click.option(
    "--all", "everything", is_flag=True, help="Remove all artifacts, and the memo of what was prepared."
)
@click.option("--dry-run", is_flag=True, help="Only say what would be removed.")
def prune(days: int | None, everything: bool, dry_run: bool) -> None:
    """Remove what was not used lately, and what interrupted runs left.

    It is safe beside other runs. Artifacts that went are fetched again when they are needed.
    """
    from kagent_render.artifacts import cache as cache_pruning
    from kagent_render.pipeline.cache import remove_render_cache, render_cache_size

    if everything and days is not None:
        raise click.UsageError("`--all` and `--older-than` exclude each other")
    directory, render_cache_bytes = _checked_cache_directory(), 0
    age = cache_pruning.PRUNE_ALL if everything else _age(_DEFAULT_MAX_AGE_DAYS if days is None else days)
    with _translate_os_errors(directory):
        removals = cache_pruning.prune_cache(directory / ARTIFACT_CACHE_DIRECTORY, age, dry_run=dry_run)
    if everything:
        render_cache_bytes = render_cache_size(directory)
        if not dry_run:
            remove_render_cache(directory)
    _print_removals(removals, render_cache_bytes, dry_run=dry_run)


def _age(days: int) -> PruneCutoff:
    from kagent_render.artifacts.cache import ORPHAN_GRACE_SECONDS, PruneCutoff

    now = time.time()
    return PruneCutoff(unused=now - days * _DAY_SECONDS, orphaned=now - ORPHAN_GRACE_SECONDS)


def _checked_cache_directory() -> Path:
    """The cache folder, which need not be there."""
    try:
        directory = cache_directory()
    except RuntimeError:
        raise RenderError("no home folder is known", "set `XDG_CACHE_HOME` to an absolute path") from None
    with _translate_os_errors(directory):
        if os.path.lexists(directory) and not is_private_directory(directory):
            raise PermissionError(None, "it is not a folder of this user alone")
    return directory


@contextmanager
def _translate_os_errors(directory: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        from kagent_render.diagnostics.text import printable

        reason = error.strerror or type(error).__name__
        raise RenderError(
            f"the cache in `{printable(str(directory))}` is not touched: {reason.lower()}",
            "look at whose it is and who may write to it, or set `XDG_CACHE_HOME` to another place",
        ) from None


def _info_document(directory: Path, stats: CacheStats, render_cache_bytes: int) -> dict[str, Any]:
    """What `-o json` of `cache info` prints; sizes in bytes, times in UTC or null."""
    return {
        "folder": str(directory),
        "artifacts": stats.artifacts,
        "bytes": stats.size,
        "oldestUse": _format_time(stats.oldest_use),
        "newestUse": _format_time(stats.newest_use),
        "memoBytes": render_cache_bytes,
    }


def _format_info(document: Mapping[str, Any]) -> str:
    """The same for people."""
    used = f"{document['oldestUse']} to {document['newestUse']}" if document["artifacts"] else "never"
    rows = {
        "folder": printable(document["folder"]),
        "artifacts": f"{document['artifacts']:,}, {format_size(document['bytes'])}",
        "last used": used,
        "memo": format_size(document["memoBytes"]),
    }
    return "\n".join(f"{name:<11}{value}" for name, value in rows.items())


def _print_removals(removals: Sequence[PrunedFile], render_cache_bytes: int, *, dry_run: bool) -> None:
    """Each artifact that went on stdout; on stderr how much that is, with `memo` bytes of the memo."""
    verb = "would remove" if dry_run else "removed"
    entries = [removal for removal in removals if removal.is_entry]
    for removal in entries:
        click.echo(f"{verb} {_describe_removal(removal)}")
    counts = {"artifact": len(entries), "leftover file": sum(removal.is_orphan for removal in removals)}
    parts = [f"{number:,} {noun}{'s' if number > 1 else ''}" for noun, number in counts.items() if number]
    size = sum(removal.file.size for removal in removals) + render_cache_bytes
    summary = ", ".join([*parts, *(["the memo"] if render_cache_bytes else [])])
    click.echo(f"{verb} {summary}: {format_size(size)}" if summary else "nothing to remove", err=True)


def _describe_removal(removal: PrunedFile) -> str:
    if removal.entry is None:
        return f"an entry that cannot be read: `{removal.directory}/{removal.file.name}`"
    return format_source(removal.entry.key.source)


def _format_time(seconds: float | None) -> str | None:
    return None if seconds is None else time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))
