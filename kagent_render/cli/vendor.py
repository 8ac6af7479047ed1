"""The `vendor` command."""

from __future__ import annotations

import os
import sys
from collections import Counter
from collections.abc import Sequence
from typing import Any

import click

from kagent_render.artifacts.store import STORE_DIRECTORY, content_directory
from kagent_render.cli.options import (
    CliOptions,
    lock_options,
    path_argument,
    shared_options,
    source_options,
)
from kagent_render.cli.progress import show_progress
from kagent_render.cli.report import print_diagnostics, print_document, print_hint, print_summary
from kagent_render.common.console import Command
from kagent_render.common.diagnostics.text import Style, printable
from kagent_render.common.diagnostics.wording import format_size, plural
from kagent_render.manifests.source_identity import abbreviate_hashes, format_source, source_identity
from kagent_render.pipeline.results import ProjectReport, exit_code_for
from kagent_render.pipeline.roots import open_roots
from kagent_render.pipeline.vendor import (
    ArtifactState,
    VendoredArtifact,
    VendoredRoot,
    check_vendored_roots,
    vendor_roots,
)

_MAX_LISTED_ARTIFACTS = 12
"""If more artifacts than this changed, they are listed only with `--verbose`."""

_WRITTEN_STATES = {
    ArtifactState.MISSING: "added",
    ArtifactState.KEPT: "kept",
    ArtifactState.DAMAGED: "restored",
    ArtifactState.UNUSED: "removed",
}


@click.command(cls=Command)
@shared_options(path_argument, source_options, lock_options)
@click.option("--check", is_flag=True, help="Do not write; exit with 1 if the vendored files are outdated.")
@click.option("--repair", is_flag=True, help="Fetch damaged artifacts again and verify their digests.")
def command(options: CliOptions, check: bool, repair: bool) -> None:
    """Copy the referenced artifacts into `.kagent/artifacts`.

    Adds missing artifacts and removes unused ones. If any artifact cannot be fetched or does not match its
    pinned digest, nothing is written.
    """
    check = check or options.locked
    if check and repair:
        raise click.UsageError("`--repair` cannot be used with `--check` or `--locked`")
    if not check and (options.staged or options.revision is not None):
        raise click.UsageError("`--staged` and `--rev` require `--check`")
    with show_progress(options) as progress:
        roots = open_roots(options, nested=True)
        if check:
            results = check_vendored_roots(roots, options, progress)
        else:
            results = vendor_roots(roots, options, progress, repair=repair)
    _print_results(results, options, checked=check)
    sys.exit(exit_code_for(diagnostic for result in results for diagnostic in result.diagnostics))


def _print_results(results: Sequence[VendoredRoot], options: CliOptions, *, checked: bool) -> None:
    reports = []
    for result in results:
        changed = result.changed if result.written or checked else ()
        reports.append(ProjectReport(result.root, result.diagnostics, (), changed))
    if options.format == "json":
        artifacts = [_to_json(artifact, result) for result in results for artifact in result.artifacts]
        print_document({"artifacts": artifacts}, reports)
        return
    for result, report in zip(results, reports, strict=True):
        print_diagnostics(report, options)
        _print_table(result, options)
        stopped = not checked and not result.written
        text = _format_check_summary(result) if checked else _format_write_summary(result)
        print_summary(text, report, options, named=len(results) > 1, stopped=stopped)
        _print_staging_hint(result, options)


def _format_state(artifact: VendoredArtifact, result: VendoredRoot) -> str:
    return _WRITTEN_STATES[artifact.state] if result.written else artifact.state.value


def _to_json(artifact: VendoredArtifact, result: VendoredRoot) -> dict[str, Any]:
    return {
        "root": result.root.prefix or ".",
        "source": source_identity(artifact.source) if artifact.source is not None else None,
        "treeDigest": artifact.digest,
        "size": artifact.size,
        "state": _format_state(artifact, result),
    }


def _print_table(result: VendoredRoot, options: CliOptions) -> None:
    """Print the changed artifacts. With `--verbose`, include unchanged ones and show full paths."""
    shown = [
        artifact
        for artifact in result.artifacts
        if options.verbose or artifact.state is not ArtifactState.KEPT
    ]
    if len(shown) > _MAX_LISTED_ARTIFACTS and not options.verbose:
        return
    rows = [_format_row(artifact, result, verbose=options.verbose) for artifact in shown]
    state_width, location_width, size_width = (
        max((len(row[column]) for row in rows), default=0) for column in range(3)
    )
    style = Style(options.color)
    for state, location, size, source in rows:
        details = [location.ljust(location_width), size.rjust(size_width)]
        columns = [state.ljust(state_width), *(style.dim(text) for text in details if text), source]
        click.echo("  ".join(columns), err=True, color=options.color)


def _format_row(artifact: VendoredArtifact, result: VendoredRoot, *, verbose: bool) -> tuple[str, ...]:
    """Return an artifact's state, location, size and source."""
    source = format_source(artifact.source).replace("`", "") if artifact.source else "an invalid source"
    digest = artifact.digest or ""
    return (
        _format_state(artifact, result),
        content_directory(digest) if digest and verbose else digest[:19],
        "" if artifact.size is None else format_size(artifact.size),
        source if verbose else abbreviate_hashes(source),
    )


def _format_check_summary(result: VendoredRoot) -> str:
    if result.root.config is None:
        return "nothing was checked"
    if any(diagnostic.is_error for diagnostic in result.diagnostics):
        return f"`{STORE_DIRECTORY}` is not current"
    return f"{plural(len(result.artifacts), 'artifact') if result.artifacts else 'no artifacts'} current"


def _format_write_summary(result: VendoredRoot) -> str:
    if not result.written:
        failed = any(diagnostic.is_error for diagnostic in result.diagnostics)
        return "nothing was written" if failed else "nothing was written, because another project failed"
    counts = Counter(artifact.state for artifact in result.artifacts)
    parts = [f"{verb} {counts[state]}" for state, verb in _WRITTEN_STATES.items() if counts[state]]
    if result.keeps_unused:
        parts.append("none removed because some manifests could not be read")
    total = len(result.artifacts) - counts[ArtifactState.UNUSED]
    return ", ".join((f"{plural(total, 'artifact')} vendored" if total else "no artifacts", *parts))


def _print_staging_hint(root: VendoredRoot, options: CliOptions) -> None:
    """Suggest `git add --force`, because artifacts may contain files that match `.gitignore`."""
    if root.written and root.changed and root.root.repository is not None:
        location = printable(os.path.relpath(root.root.directory / STORE_DIRECTORY))
        print_hint(f"stage it with `git add --force {location}`", options)
