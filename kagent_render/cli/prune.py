"""The `prune` command."""

from __future__ import annotations

import sys
from collections.abc import Sequence

import click

from kagent_render.cli.options import SOURCE_FLAGS, CliOptions, shared_options
from kagent_render.cli.progress import show_progress
from kagent_render.cli.report import print_diagnostics, print_document, print_summary
from kagent_render.diagnostics.text import Style, printable
from kagent_render.diagnostics.wording import plural
from kagent_render.pipeline.prune import PrunedPair, PrunedRoot, PruneRequest, prune_roots
from kagent_render.pipeline.results import exit_code_for


@click.command()
@shared_options(hidden=SOURCE_FLAGS)
@click.option(
    "--keep",
    type=click.IntRange(min=1),
    metavar="N",
    help="Number of revisions to keep, including the current one.  [default: retention.revisions]",
)
@click.option(
    "--base", metavar="REV", help="Also remove retained revisions that the locks at REV do not list."
)
@click.option("--dry-run", is_flag=True, help="Show what would be removed without removing it.")
@click.option("--allow-empty", is_flag=True, help="Allow removing every agent of a project.")
def command(
    options: CliOptions, keep: int | None, base: str | None, dry_run: bool, allow_empty: bool
) -> None:
    """Remove retained ActorTemplates that are neither recent nor in use, without rendering.

    Also removes the output of deleted pairs and platform agents. ActorTemplates listed in the InUse documents
    under `.kagent/in-use` are always kept.
    """
    if options.staged or options.revision is not None or options.stdin is not None:
        raise click.UsageError("`prune` cannot be used with `--staged`, `--rev` or `-f`")
    dry_run = dry_run or options.locked
    with show_progress(options) as progress:
        pruned = prune_roots(options, PruneRequest(keep, base, dry_run, allow_empty), progress)
    if options.format == "json":
        _print_json(pruned)
    else:
        _print_text(pruned, options, dry_run=dry_run)
    sys.exit(exit_code_for(diagnostic for root in pruned for diagnostic in root.report.diagnostics))


def _print_json(pruned: Sequence[PrunedRoot]) -> None:
    pairs = [
        {
            "namespace": pair.pair.namespace,
            "harness": pair.pair.harness,
            "template": pair.pair.template,
            "gone": pair.gone,
            "removed": list(pair.removed),
            "held": [
                {"actorTemplate": name, "by": list(root.find_holders(pair, name))} for name in pair.held
            ],
        }
        for root in pruned
        for pair in root.pairs
    ]
    print_document({"pruned": pairs}, [root.report for root in pruned])


def _print_text(pruned: Sequence[PrunedRoot], options: CliOptions, *, dry_run: bool) -> None:
    for root in pruned:
        print_diagnostics(root.report, options)
        for pair in root.pairs:
            for line in _format_pair(root, pair, options, dry_run=dry_run):
                click.echo(line, err=True, color=options.color)
        text = "nothing was pruned" if root.report.aborted else _format_summary(root, dry_run=dry_run)
        print_summary(text, root.report, options, named=len(pruned) > 1)


def _format_pair(root: PrunedRoot, pair: PrunedPair, options: CliOptions, *, dry_run: bool) -> list[str]:
    style = Style(options.color)
    verb = "would remove" if dry_run else "removed"
    rows = [(verb, name, "") for name in pair.removed]
    rows += [("in use", name, ", ".join(map(printable, root.find_holders(pair, name)))) for name in pair.held]
    width = max((len(name) for _, name, _ in rows), default=0)
    heading = f"{pair.pair}  {style.dim('no longer defined')}" if pair.gone else str(pair.pair)
    lines = [heading]
    for index, (state, name, note) in enumerate(rows, 1):
        branch = "└─" if index == len(rows) else "├─"
        lines.append(
            f"{branch} {state:<{len(verb)}}  {name:<{width}}  {style.dim(note) if note else ''}".rstrip()
        )
    return lines


def _format_summary(root: PrunedRoot, *, dry_run: bool) -> str:
    removed = sum(len(pair.removed) for pair in root.pairs)
    held = sum(len(pair.held) for pair in root.pairs)
    directories = sum(pair.gone and not pair.held for pair in root.pairs)
    verb = "would remove" if dry_run else "removed"
    parts = [plural(removed, "ActorTemplate")] if removed else []
    if directories:
        parts.append(plural(directories, "obsolete pair directory", "obsolete pair directories"))
    if not parts and root.report.changed:
        parts = [plural(root.report.removed, "file")]
    summary = f"{verb} {' and '.join(parts)}" if parts else "nothing to prune"
    return f"{summary}, kept {held} in use" if held else summary
