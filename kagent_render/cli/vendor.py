"""`kagent-render vendor`: makes the vendored store hold what the manifests name, and nothing else.

Prints what `vendor` did or `vendor --check` found: one line an artifact, or JSON.
"""

from __future__ import annotations

import os
import sys
from collections import Counter
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import click

from kagent_render.api.source_identity import (
    SourceIdentity,
    abbreviate_hashes,
    identity_key,
    parse_safe_identity,
    source_identity,
    source_key,
)
from kagent_render.artifacts.store import STORE_DIRECTORY
from kagent_render.artifacts.vendor import ArtifactState, content_name, describe_identity
from kagent_render.cli.options import CliOptions, shared_options
from kagent_render.cli.progress import show_progress
from kagent_render.cli.report import print_diagnostics, print_document, print_summary
from kagent_render.console import ExitCode
from kagent_render.diagnostics.text import Style, printable
from kagent_render.diagnostics.wording import format_size
from kagent_render.pipeline.options import network_guard
from kagent_render.pipeline.results import RootReport, exit_code_for
from kagent_render.pipeline.roots import open_roots, translate_output_errors
from kagent_render.pipeline.vendor import _blocks_writing, _plan_vendoring, _write_vendored, check_store

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kagent_render.pipeline.roots import Root
    from kagent_render.pipeline.vendor import VendoredRoot


_MAX_LISTED_ARTIFACTS = 12
"""Artifacts up to which each is listed; more of them are only counted unless asked for."""

_PENDING_STATES = {
    ArtifactState.ADDED: "missing",
    ArtifactState.RESTORED: "damaged",
    ArtifactState.REMOVED: "unused",
}


@click.command()
@shared_options()
@click.option("--check", is_flag=True, help="Write nothing; exit 1 when there is something to write.")
@click.option("--repair", is_flag=True, help="Get anew what is damaged, as the index and the locks pin it.")
def command(settings: CliOptions, check: bool, repair: bool) -> None:
    """Put the artifacts that the manifests below PATH name into `.kagent/artifacts`.

    Adds what is missing and removes what nothing uses any more. All or nothing: where one artifact of any
    root cannot be had, or is not what the index and the locks pin, nothing is written.
    """
    if check or settings.locked:
        if repair:
            raise click.UsageError("`--repair` writes, which `--check` and `--locked` exclude")

        sys.exit(check_vendored(settings))
    if settings.staged or settings.revision is not None:
        raise click.UsageError("`--staged` and `--rev` need `--check`: only the work tree is written")

    sys.exit(vendor(settings, repair=repair))


@dataclass(frozen=True, slots=True)
class _ArtifactRow:
    """One artifact for printing; digest and size are None where they are not known."""

    identity: SourceIdentity
    state: str
    digest: str | None = None
    size: int | None = None


def _print_results(roots: Sequence[VendoredRoot], settings: CliOptions, *, checked: bool = False) -> None:
    """The one JSON object of all roots on stdout, or a text for people on stderr."""
    reports = [_to_report(root, checked=checked) for root in roots]
    if settings.format == "json":
        artifacts = [_row_to_json(line, root.root) for root in roots for line in _artifact_rows(root)]
        print_document({"artifacts": artifacts}, reports)
        return
    for root, report in zip(roots, reports, strict=True):
        print_diagnostics(report, settings)
        lines = list(_artifact_rows(root))
        _print_table(lines, settings)
        stopped = not checked and not root.written
        text = _format_check_summary(report, lines) if checked else _format_write_summary(root, report, lines)
        print_summary(text, report, settings, named=len(roots) > 1, stopped=stopped)
        _print_staging_hint(root, settings)


def _to_report(root: VendoredRoot, *, checked: bool) -> RootReport:
    return RootReport(root.root, (), root.diagnostics, root.changed if root.written or checked else ())


def _artifact_rows(root: VendoredRoot) -> Iterator[_ArtifactRow]:
    """Every artifact of the store and of the manifests, in the order of the index."""
    if root.store is None:
        return
    failed = {source_key(source): source for source in root.store.verified.failures}
    lines = {
        identity_key(artifact.identity): _ArtifactRow(
            artifact.identity,
            str(artifact.state) if root.written else _PENDING_STATES.get(artifact.state, str(artifact.state)),
            artifact.digest,
            artifact.size,
        )
        for artifact in root.store.plan.artifacts
    }
    for key, source in failed.items():
        known = root.store.present.entries.get(key)
        state = "damaged" if known is not None else "missing"
        lines[key] = _ArtifactRow(source_identity(source), state, known.digest if known else None)
    yield from (lines[key] for key in sorted(lines))


def _row_to_json(line: _ArtifactRow, root: Root) -> dict[str, Any]:
    """One artifact as JSON; `root` leads from PATH to the root that it is of."""
    known = parse_safe_identity(line.identity)
    return {
        "root": root.prefix or ".",
        "source": source_identity(known) if known is not None else None,
        "treeDigest": line.digest,
        "size": line.size,
        "state": line.state,
    }


def _print_table(lines: Sequence[_ArtifactRow], settings: CliOptions) -> None:
    """State, digest, size and source in columns; `--verbose` shows what was kept, all digits, and where."""
    shown = [line for line in lines if settings.verbose or line.state != ArtifactState.KEPT]
    if len(shown) > _MAX_LISTED_ARTIFACTS and not settings.verbose:
        return
    rows = [
        (
            line.state,
            _format_digest(line, settings),
            "" if line.size is None else format_size(line.size),
            _format_source(line, settings),
        )
        for line in shown
    ]
    state_width, location_width, size_width = (
        max((len(row[column]) for row in rows), default=0) for column in range(3)
    )
    style = Style(settings.color)
    for state, location, size, source in rows:
        known = [f"{location:<{location_width}}"] * (location_width > 0) + [f"{size:>{size_width}}"] * (
            size_width > 0
        )
        columns = [f"{state:<{state_width}}", *map(style.dim, known), source]
        click.echo("  ".join(columns), err=True, color=settings.color)


def _format_source(line: _ArtifactRow, settings: CliOptions) -> str:
    text = describe_identity(line.identity).replace("`", "")
    return text if settings.verbose else abbreviate_hashes(text)


def _format_digest(line: _ArtifactRow, settings: CliOptions) -> str:
    if line.digest is None:
        return ""
    return f"{STORE_DIRECTORY}/{content_name(line.digest)}" if settings.verbose else line.digest[:19]


def _format_check_summary(report: RootReport, lines: Sequence[_ArtifactRow]) -> str:
    if report.root.config is None:
        return "nothing was checked"
    if any(diagnostic.is_error for diagnostic in report.diagnostics):
        return f"`{STORE_DIRECTORY}` is not current"
    return f"{_format_count(len(lines))} current"


def _format_write_summary(root: VendoredRoot, report: RootReport, lines: Sequence[_ArtifactRow]) -> str:
    if not root.written:
        failed = any(diagnostic.is_error for diagnostic in report.diagnostics)
        return "nothing was written" if failed else "nothing was written, because another root failed"
    counts = Counter(line.state for line in lines)
    parts = [f"{state} {counts[state]}" for state in ArtifactState if counts[state]]
    if root.store is not None and root.store.uses.source_errors:
        parts.append("none removed, since not every document could be read")
    total = len(lines) - counts[ArtifactState.REMOVED]
    return ", ".join((f"{_format_count(total)} vendored" if total else "no artifacts", *parts))


def _format_count(number: int) -> str:
    return f"{number or 'no'} artifact{'s' if number != 1 else ''}"


def _print_staging_hint(root: VendoredRoot, settings: CliOptions) -> None:
    """Git adds what it ignores only when told to, and ignored files are content too."""
    if root.written and root.changed and root.root.repository is not None:
        location = printable(os.path.relpath(root.root.directory / STORE_DIRECTORY))
        hint = Style(settings.color).hint("hint")
        click.echo(f"  {hint}: stage it with `git add --force {location}`", err=True, color=settings.color)


def check_vendored(settings: CliOptions) -> ExitCode:
    """Check the store of every root that PATH means, without writing and without the network."""
    roots = []
    with show_progress(settings) as progress, network_guard(enabled=True):
        for root in open_roots(settings):
            with translate_output_errors(root):
                roots.append(check_store(root, settings, progress))
    _print_results(roots, settings, checked=True)
    return exit_code_for(found for root in roots for found in root.diagnostics)


def vendor(settings: CliOptions, *, repair: bool = False) -> ExitCode:
    """Fill the store of every root that PATH means; the status is what the program exits with."""
    with show_progress(settings) as progress:
        roots = []
        for root in open_roots(settings):
            with translate_output_errors(root):
                roots.append(_plan_vendoring(root, settings, progress, repair=repair))
        if not any(map(_blocks_writing, roots)):
            roots = [_write_vendored(root, progress, repair=repair) for root in roots]
    _print_results(roots, settings)
    return exit_code_for(found for root in roots for found in root.diagnostics)
