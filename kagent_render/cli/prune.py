"""`kagent-render prune`: drops retained ActorTemplates that are neither recent nor in use."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

import click

from kagent_render.cli.options import SOURCE_FLAGS, CliOptions, shared_options
from kagent_render.console import ExitCode
from kagent_render.pipeline.prune import PrunedRoot, PruneRequest, prune_root

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kagent_render.pipeline.prune import PrunedPair


@click.command()
@shared_options(hidden=SOURCE_FLAGS)
@click.option(
    "--keep",
    type=click.IntRange(min=1),
    metavar="N",
    help="How many revisions to keep, the current one included; `retention.revisions` unless told.",
)
@click.option(
    "--base", metavar="REV", help="Drop too what no lock at REV knows: what a branch alone has retained."
)
@click.option("--dry-run", is_flag=True, help="Only say what would go.")
def command(settings: CliOptions, keep: int | None, base: str | None, dry_run: bool) -> None:
    """Drop the retained ActorTemplates below PATH that are neither recent nor in use, without rendering.

    What is in use stands in the InUse documents under `.kagent/in-use`. The folders of pairs and platform
    agents that nothing asks for any more go too, except for what is in use of them.
    """
    if settings.staged or settings.revision is not None or settings.stdin is not None:
        raise click.UsageError("`prune` changes files: it takes no `--staged`, `--rev` or `-f`")
    sys.exit(prune(settings, keep, base, dry_run=dry_run or settings.locked))


def prune(
    settings: CliOptions, keep: int | None = None, base: str | None = None, *, dry_run: bool = False
) -> ExitCode:
    """Prune every root that PATH means; the status is what the program exits with."""
    from kagent_render.cli.progress import show_progress
    from kagent_render.pipeline.results import exit_code_for
    from kagent_render.pipeline.roots import open_roots, translate_output_errors

    with show_progress(settings) as progress:
        pruned = []
        for root in open_roots(settings):
            with translate_output_errors(root):
                pruned.append(prune_root(root, settings, PruneRequest(keep, base, dry_run), progress))
    if settings.format == "json":
        _print_json(pruned)
    else:
        _print_text(pruned, settings, dry_run=dry_run)
    return exit_code_for(found for root in pruned for found in root.report.diagnostics)


def _print_json(pruned: Sequence[PrunedRoot]) -> None:
    from kagent_render.cli.report import print_document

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


def _print_text(pruned: Sequence[PrunedRoot], settings: CliOptions, *, dry_run: bool) -> None:
    from kagent_render.cli.report import print_diagnostics, print_summary

    for root in pruned:
        print_diagnostics(root.report, settings)
        for pair in root.pairs:
            for line in _format_pair(root, pair, settings, dry_run=dry_run):
                click.echo(line, err=True, color=settings.color)
        text = "nothing was pruned" if root.report.aborted else _format_summary(root, dry_run=dry_run)
        print_summary(text, root.report, settings, named=len(pruned) > 1)


def _format_pair(root: PrunedRoot, pair: PrunedPair, settings: CliOptions, *, dry_run: bool) -> list[str]:
    from kagent_render.diagnostics.text import Style, printable

    style = Style(settings.color)
    verb = "would go" if dry_run else "removed"
    rows = [(verb, name, "") for name in pair.removed]
    rows += [
        ("held", name, f"by {', '.join(map(printable, root.find_holders(pair, name)))}") for name in pair.held
    ]
    width = max((len(name) for _, name, _ in rows), default=0)
    heading = f"{pair.pair}  {style.dim('nothing asks for it any more')}" if pair.gone else str(pair.pair)
    lines = [heading]
    for index, (verb, name, note) in enumerate(rows, 1):
        branch = "└─" if index == len(rows) else "├─"
        lines.append(
            f"{branch} {verb:<{len('would go')}}  {name:<{width}}  {style.dim(note) if note else ''}".rstrip()
        )
    return lines


def _format_summary(root: PrunedRoot, *, dry_run: bool) -> str:
    removed = sum(len(pair.removed) for pair in root.pairs)
    held = sum(len(pair.held) for pair in root.pairs)
    directories = sum(pair.gone and not pair.held for pair in root.pairs)
    verb = "would remove" if dry_run else "removed"
    parts = [f"{verb} {removed} ActorTemplate{'s' if removed != 1 else ''}"] if removed else []
    parts += (
        [f"{directories} folder{'s' if directories != 1 else ''} of pairs that are gone"]
        if directories
        else []
    )
    if not parts and root.report.changed:
        parts = [f"{verb} {root.report.removed} file{'s' if root.report.removed != 1 else ''}"]
    holding = f", {held} held by what is in use" if held else ""
    return (" and ".join(parts) or "nothing to prune") + holding
