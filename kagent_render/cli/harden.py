"""The `harden` command."""

from __future__ import annotations

import os
import shutil
import sys
import textwrap
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import groupby

import click

from kagent_render.access.report import format_names
from kagent_render.cli.migrate import hide_credentials
from kagent_render.cli.options import CliOptions, charts_option, offline_option, shared_options
from kagent_render.cli.progress import show_progress
from kagent_render.cli.report import print_diagnostics, print_document
from kagent_render.common.console import Command, ExitCode, path_option, use_color
from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.text import Style, printable
from kagent_render.common.errors import RenderError
from kagent_render.harden.effects import list_agents
from kagent_render.harden.recipes import RECIPES, Request, is_selected
from kagent_render.harden.trial import Fix, Version, list_fixes, open_version, try_fix
from kagent_render.manifests.paths import NAMESPACE_PATTERN
from kagent_render.pipeline.results import ProjectReport
from kagent_render.review.diff import diff_edits
from kagent_render.review.model import JSON_VERSION
from kagent_render.review.text import format_text
from kagent_render.sources.edits import FileEdit, write_edits

_NO_FIX = (
    "No fix applies. The roles of servers outside the catalog are never edited; see `kagent-render show`."
)
_TEXT_COLUMN = 11
_JSON_KEYS = ("name", "removes", "narrows", "breaks", "limits", "prune", "notes")


@click.command(cls=Command)
@click.argument("names", nargs=-1, type=click.Choice(list(RECIPES)), metavar="[NAME]...")
@click.option("--dry-run", is_flag=True, help="Only print the patch.")
@click.option("--agent", "agents", multiple=True, metavar="AGENT", help="Limit `approvals` to these agents.")
@click.option("--edit-in", multiple=True, metavar="NAMESPACE", help="With `read-only`, keep `edit` there.")
@shared_options(path_option, offline_option, charts_option, formats=("text", "json"))
def command(
    options: CliOptions, names: Sequence[str], dry_run: bool, agents: Sequence[str], edit_in: Sequence[str]
) -> None:
    """List the fixes that apply, or write those named.

    NAME is `read-only`, `approvals`, `unused-tools` or `no-shell`.
    """
    if names and ((agents and "approvals" not in names) or (edit_in and "read-only" not in names)):
        raise click.UsageError("`--agent` applies only to `approvals`, and `--edit-in` only to `read-only`")
    if not all(map(NAMESPACE_PATTERN.fullmatch, edit_in)):
        raise click.UsageError("`--edit-in` must be at most 63 lowercase letters, digits and `-`")
    with show_progress(options) as progress, open_version(options, progress) as base:
        head, fixes = _try_fixes(base, names, Request(agents, edit_in))

    skipped: list[Diagnostic] = []
    is_refused = False
    for fix in fixes:
        skipped += fix.skipped
        if names and fix.skipped and (options.strict or not fix.result):
            is_refused = True
    if is_refused:
        head, fixes, skipped = base, [], [replace(found, severity=Severity.ERROR) for found in skipped]
    fixes, report = [fix for fix in fixes if fix.result], ProjectReport(base.view.top, skipped)
    edits = [
        FileEdit(path, base.read(path), data) for path, data in sorted((head.options.edits or {}).items())
    ]
    color = use_color(options.color_mode, sys.stdout)
    lines: list[str] = []
    for fix in fixes:
        lines += _format_fix(fix, Style(color), options.verbose)
    if edits and not dry_run:
        with show_progress(options) as progress:
            review = diff_edits(head.options, progress)
        # Only the review builds every source that reads an edited file.
        if review.is_risky:
            raise RenderError(
                f"the edit is risky: {printable(review.findings[0].message)}", "nothing was written"
            )
        write_edits(edits)
        lines += [*format_text(review, Style(color), verbose=options.verbose), ""]
        lines += (f"Edited {printable(os.path.relpath(edit.path))}" for edit in edits)
        lines += ["Run `kagent-render render` to update the locks."] if base.has_projects else []
    elif fixes and not names:
        lines += _wrap("To write a fix, run `kagent-render harden NAME`. Add `--dry-run` to see its patch.")
    else:
        lines += _wrap("Nothing was written." if edits or skipped else _NO_FIX)

    patch = "".join(line for edit in edits for line in hide_credentials(edit.diff()))
    if options.format == "json":
        entries = [{key: getattr(fix, key) for key in _JSON_KEYS} for fix in fixes]
        print_document({"version": JSON_VERSION, "fixes": entries, "patch": patch}, [report])
    else:
        print_diagnostics(report, options)
        click.echo(patch if dry_run else "", nl=False)
        click.echo("\n".join(lines), color=color, err=dry_run)
    sys.exit(ExitCode.FINDINGS if is_refused else ExitCode.CLEAN)


def _try_fixes(base: Version, names: Sequence[str], request: Request) -> tuple[Version, list[Fix]]:
    """Apply the named fixes in memory, each on top of the last. Without names, try each one on its own."""
    for agent in request.agents:
        if not any(is_selected(profile, [agent]) for _, profile in list_agents(base.access)):
            raise RenderError(
                f"no agent is named `{printable(agent)}`", "run `kagent-render show` for a list"
            )
    if not names:
        return base, list_fixes(base, request)
    head, fixes = base, []
    for name in RECIPES:
        if name in names:
            fixes.append(try_fix(head, name, request))
            head = fixes[-1].result or head
    return head, fixes


def _format_fix(fix: Fix, style: Style, verbose: bool) -> Iterator[str]:
    join = ", ".join if verbose else format_names
    rows = {
        "Removes": [f"{ability} from {join(agents)}" for ability, agents in fix.removes.items()],
        "Narrows": [f"{ability} of {join(agents)}" for ability, agents in fix.narrows.items()],
    }
    for label, tools in (("Breaks", fix.breaks), ("Limits", fix.limits)):
        rows[label] = [join(list(group)) for _, group in groupby(tools, lambda tool: tool.partition("_")[0])]
    rows["Prune"] = [
        f"{binding} keeps its access until you or your deployer delete it" for binding in fix.prune
    ]
    title = _wrap(f"{fix.name}: {RECIPES[fix.name].summary}")
    yield "\n".join(title).replace(fix.name, style.bold(fix.name), 1)
    for label, texts in (rows | {"Note": fix.notes}).items():
        heading = label
        for text in texts:
            for line in _wrap(printable(text), _TEXT_COLUMN):
                yield f"  {style.dim(heading.ljust(_TEXT_COLUMN - 2))}{line}"
                heading = ""
    yield ""


def _wrap(text: str, indent: int = 0) -> list[str]:
    width = max(shutil.get_terminal_size((110, 0)).columns - indent, 20)
    return textwrap.wrap(text, width, break_on_hyphens=False, break_long_words=False)
