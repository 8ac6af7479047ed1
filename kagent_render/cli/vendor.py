"""The `vendor` command."""

from __future__ import annotations

import os
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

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
from kagent_render.diagnostics.text import Style, printable
from kagent_render.diagnostics.wording import format_size, plural
from kagent_render.pipeline.options import network_guard
from kagent_render.pipeline.results import RootReport, exit_code_for
from kagent_render.pipeline.roots import Root, open_roots
from kagent_render.pipeline.vendor import VendoredRoot, check_vendored_roots, vendor_roots

_MAX_LISTED_ARTIFACTS = 12
"""If more artifacts than this changed, they are listed only with `--verbose`."""

_PENDING_STATES = {
    ArtifactState.ADDED: "missing",
    ArtifactState.RESTORED: "damaged",
    ArtifactState.REMOVED: "unused",
}


@click.command()
@shared_options()
@click.option("--check", is_flag=True, help="Do not write; exit with 1 if the vendored files are outdated.")
@click.option("--repair", is_flag=True, help="Fetch damaged artifacts again and verify their digests.")
def command(options: CliOptions, check: bool, repair: bool) -> None:
    """Copy the artifacts that the manifests reference into `.kagent/artifacts`.

    Adds missing artifacts and removes unused ones. If any artifact cannot be fetched or does not match its
    pinned digest, nothing is written.
    """
    check = check or options.locked
    if check and repair:
        raise click.UsageError("`--repair` cannot be used with `--check` or `--locked`")
    if not check and (options.staged or options.revision is not None):
        raise click.UsageError("`--staged` and `--rev` require `--check`")
    with show_progress(options) as progress, network_guard(enabled=check):
        if check:
            roots = check_vendored_roots(options, progress)
        else:
            roots = vendor_roots(open_roots(options, nested=True), options, progress, repair=repair)
    _print_results(roots, options, checked=check)
    sys.exit(exit_code_for(diagnostic for root in roots for diagnostic in root.diagnostics))


@dataclass(frozen=True, slots=True)
class _ArtifactRow:
    """A row in the artifact table. `digest` and `size` are None if unknown."""

    identity: SourceIdentity
    state: str
    digest: str | None = None
    size: int | None = None


def _print_results(roots: Sequence[VendoredRoot], options: CliOptions, *, checked: bool = False) -> None:
    reports = [_to_report(root, checked=checked) for root in roots]
    if options.format == "json":
        artifacts = [_row_to_json(line, root.root) for root in roots for line in _artifact_rows(root)]
        print_document({"artifacts": artifacts}, reports)
        return
    for root, report in zip(roots, reports, strict=True):
        print_diagnostics(report, options)
        lines = list(_artifact_rows(root))
        _print_table(lines, options)
        stopped = not checked and not root.written
        text = _format_check_summary(report, lines) if checked else _format_write_summary(root, report, lines)
        print_summary(text, report, options, named=len(roots) > 1, stopped=stopped)
        _print_staging_hint(root, options)


def _to_report(root: VendoredRoot, *, checked: bool) -> RootReport:
    return RootReport(root.root, (), root.diagnostics, root.changed if root.written or checked else ())


def _artifact_rows(root: VendoredRoot) -> Iterator[_ArtifactRow]:
    """Yield a table row for each vendored or referenced artifact, sorted by source."""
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
        entry = root.store.present.entries.get(key)
        state = "damaged" if entry is not None else "missing"
        lines[key] = _ArtifactRow(source_identity(source), state, entry.digest if entry else None)
    yield from (lines[key] for key in sorted(lines))


def _row_to_json(line: _ArtifactRow, root: Root) -> dict[str, Any]:
    source = parse_safe_identity(line.identity)
    return {
        "root": root.prefix or ".",
        "source": source_identity(source) if source is not None else None,
        "treeDigest": line.digest,
        "size": line.size,
        "state": line.state,
    }


def _print_table(lines: Sequence[_ArtifactRow], options: CliOptions) -> None:
    """Print the changed artifacts. With `--verbose`, include unchanged ones and show full paths."""
    shown = [line for line in lines if options.verbose or line.state != ArtifactState.KEPT]
    if len(shown) > _MAX_LISTED_ARTIFACTS and not options.verbose:
        return
    rows = [
        (
            line.state,
            _format_digest(line, options),
            "" if line.size is None else format_size(line.size),
            _format_source(line, options),
        )
        for line in shown
    ]
    state_width, location_width, size_width = (
        max((len(row[column]) for row in rows), default=0) for column in range(3)
    )
    style = Style(options.color)
    for state, location, size, source in rows:
        details = [location.ljust(location_width), size.rjust(size_width)]
        columns = [state.ljust(state_width), *(style.dim(text) for text in details if text), source]
        click.echo("  ".join(columns), err=True, color=options.color)


def _format_source(line: _ArtifactRow, options: CliOptions) -> str:
    text = describe_identity(line.identity).replace("`", "")
    return text if options.verbose else abbreviate_hashes(text)


def _format_digest(line: _ArtifactRow, options: CliOptions) -> str:
    if line.digest is None:
        return ""
    return f"{STORE_DIRECTORY}/{content_name(line.digest)}" if options.verbose else line.digest[:19]


def _format_check_summary(report: RootReport, lines: Sequence[_ArtifactRow]) -> str:
    if report.root.config is None:
        return "nothing was checked"
    if any(diagnostic.is_error for diagnostic in report.diagnostics):
        return f"`{STORE_DIRECTORY}` is not current"
    return f"{_format_count(len(lines))} current"


def _format_write_summary(root: VendoredRoot, report: RootReport, lines: Sequence[_ArtifactRow]) -> str:
    if not root.written:
        failed = any(diagnostic.is_error for diagnostic in report.diagnostics)
        return "nothing was written" if failed else "nothing was written, because another project failed"
    counts = Counter(line.state for line in lines)
    parts = [f"{state} {counts[state]}" for state in ArtifactState if counts[state]]
    if root.store is not None and root.store.uses.source_errors:
        parts.append("none removed because some manifests could not be read")
    total = len(lines) - counts[ArtifactState.REMOVED]
    return ", ".join((f"{_format_count(total)} vendored" if total else "no artifacts", *parts))


def _format_count(number: int) -> str:
    return plural(number, "artifact") if number else "no artifacts"


def _print_staging_hint(root: VendoredRoot, options: CliOptions) -> None:
    """Suggest `git add --force`, because artifacts may contain files that match `.gitignore`."""
    if root.written and root.changed and root.root.repository is not None:
        location = printable(os.path.relpath(root.root.directory / STORE_DIRECTORY))
        hint = Style(options.color).hint("hint")
        click.echo(f"  {hint}: stage it with `git add --force {location}`", err=True, color=options.color)
