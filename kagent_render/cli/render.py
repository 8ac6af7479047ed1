"""`kagent-render render`: prepares every pair and writes what has changed.

What `render --staged` says of the index: which of the files that it planned the next commit lacks.
"""

from __future__ import annotations

import os
import shlex
import sys
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from kagent_render.cli.options import (
    CI_FORMATS,
    FORMATS,
    CliOptions,
    max_size_option,
    shared_options,
    update_images_option,
)
from kagent_render.console import ExitCode
from kagent_render.diagnostics.text import Style, printable
from kagent_render.project import open_projects

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kagent_render.pipeline.results import RootReport


_MAX_LISTED_PATHS: Final = 20
"""Paths up to which each is named; the others are only counted unless asked for."""

_PARTIAL_INDEX_PREFIX: Final = "next-index-"
"""How Git names the index of `git commit PATH`, which has HEAD and those paths alone."""


@click.command()
@shared_options((*FORMATS, *CI_FORMATS))
@max_size_option
@update_images_option
@click.option("--keep-going", is_flag=True, help="Write the pairs that prepared although others failed.")
@click.option("--exit-code", is_flag=True, help="Exit 1 when anything was written, or is not staged.")
@click.option("--allow-empty", is_flag=True, help="Remove every pair where stdin asks for none.")
def command(settings: CliOptions, keep_going: bool, exit_code: bool, allow_empty: bool) -> None:
    """Prepare every pair and platform agent below PATH and write locks, manifests and kustomizations.

    All or nothing: where one pair of any root fails, nothing is written unless `--keep-going` is given. With
    `--staged`, the index is rendered into the work tree, and what the index lacks of the result is named.
    """
    if settings.locked:
        from kagent_render.cli.check import run_check

        sys.exit(run_check(settings))
    sys.exit(run_render(settings, keep_going=keep_going, exit_code=exit_code, allow_empty=allow_empty))


def run_render(
    settings: CliOptions, *, keep_going: bool = False, exit_code: bool = False, allow_empty: bool = False
) -> ExitCode:
    """Render every root that PATH means; the status is what the program exits with."""
    reports, stopped = render_roots(settings, keep_going=keep_going, allow_empty=allow_empty)
    _print_results(reports, settings, stopped=stopped, exit_code=exit_code)
    return _exit_code(reports, exit_code=exit_code)


def render_roots(
    settings: CliOptions, *, keep_going: bool = False, allow_empty: bool = False
) -> tuple[list[RootReport], bool]:
    """Render every root without a word; gives too whether a failure kept every root from being written."""
    from kagent_render.cli.progress import show_progress

    with show_progress(settings) as progress:
        plans = [
            project.plan(settings, keep_going=keep_going, allow_empty=allow_empty, progress=progress)
            for project in open_projects(settings)
        ]
        stopped = not keep_going and not all(plan.writable for plan in plans)
        reports = [
            plan.write(progress=progress) if plan.writable and not stopped else plan.report for plan in plans
        ]
    return reports, stopped


def _print_results(
    reports: list[RootReport], settings: CliOptions, *, stopped: bool, exit_code: bool
) -> None:
    from kagent_render.cli.report import print_agents, print_pairs, print_reports

    def show(report: RootReport) -> None:
        if not _is_untouched(report, stopped=stopped):
            print_pairs(report, settings)
            print_agents(report, settings)
            _print_unstaged(report, settings)

    print_reports(
        reports,
        settings,
        partial(format_render_summary, stopped=stopped),
        fails=lambda report: stopped or (exit_code and bool(report.unstaged)),
        show=show,
    )
    for report in reports if settings.format == "text" and not stopped else ():
        _print_staging_hint(report, settings)


def _is_untouched(report: RootReport, *, stopped: bool) -> bool:
    """Whether a failure kept a root from being written."""
    return stopped or (_has_failed(report) and not report.changed and not report.unstaged)


def _has_failed(report: RootReport) -> bool:
    return report.aborted or any(subject.revision is None for subject in report.subjects)


def format_render_summary(report: RootReport, *, stopped: bool) -> str:
    """What was done to one root, in words; `stopped` as `render_roots` gives it."""

    from kagent_render.cli.report import format_subject_counts

    if _is_untouched(report, stopped=stopped):
        return "nothing was written" + ("" if _has_failed(report) else ", because another root failed")
    written = _format_changes(len(report.changed) - report.removed, report.removed)
    pairs = sum(pair.revision is not None for pair in report.pairs)
    agents = sum(agent.revision is not None for agent in report.agents)
    return f"{format_subject_counts(pairs, agents)} prepared, {_format_staging_summary(report) if report.unstaged else written}"


def _format_changes(count: int, removed: int) -> str:
    parts = [
        f"{verb} {number} file{'s' if number != 1 else ''}"
        for verb, number in (("wrote", count), ("removed", removed))
        if number
    ]
    return ", ".join(parts) or "nothing to write"


def _exit_code(reports: list[RootReport], *, exit_code: bool) -> ExitCode:
    from kagent_render.pipeline.results import exit_code_for

    status = exit_code_for(diagnostic for report in reports for diagnostic in report.diagnostics)
    if (
        status is ExitCode.CLEAN
        and exit_code
        and any(report.changed or report.unstaged for report in reports)
    ):
        return ExitCode.FINDINGS
    return status


def _format_staging_summary(report: RootReport) -> str:
    """What was written and what is not staged, for the summary line."""
    rewritten = len(set(report.unstaged or ()) & set(report.changed))
    waiting = len(report.unstaged or ()) - rewritten
    parts = [f"{_files(rewritten)} rewritten"] if rewritten else []
    parts += [f"{_files(waiting)} not staged"] if waiting else []
    return f"{' and '.join(parts)}: git add them"


def _print_unstaged(report: RootReport, settings: CliOptions) -> None:
    """Name every file that the index lacks, has otherwise or still has."""
    paths = report.unstaged or ()
    shown = paths if settings.verbose or len(paths) <= _MAX_LISTED_PATHS else paths[:_MAX_LISTED_PATHS]
    style = Style(settings.color)
    for path in shown:
        verb = "rewritten" if path in report.changed else "not staged"
        click.echo(
            f"  {style.dim(f'{verb:<10}')}  {_display_path(report, path)}", err=True, color=settings.color
        )
    if len(shown) < len(paths):
        click.echo(f"  and {len(paths) - len(shown):,} more, named with -v", err=True)


def _print_staging_hint(report: RootReport, settings: CliOptions) -> None:
    """How to get the files into the commit."""
    if not report.unstaged or report.root.config is None:
        return
    output = _display_path(report, report.root.config.output)
    step = _git_add_hint(report, report.unstaged, output)
    if Path(os.environ.get("GIT_INDEX_FILE", "")).name.startswith(_PARTIAL_INDEX_PREFIX):
        step += f" and commit without naming paths, or name `{output}`, too"
    hint = Style(settings.color).hint("hint")
    click.echo(f"  {hint}: {step}", err=True, color=settings.color)


def _git_add_hint(report: RootReport, paths: Sequence[str], output: str) -> str:
    """Which command stages the paths; the whole folder is too much where others are in it."""
    if not report.has_untracked_output:
        return f"run `git add {shlex.quote(output)}`"
    if len(paths) > _MAX_LISTED_PATHS:
        return f"add these files and not all of `{output}`, which holds output of what is not staged, too"
    return f"run `git add {shlex.join(_display_path(report, path) for path in paths)}`"


def _files(count: int) -> str:
    return f"{count:,} file{'s' if count != 1 else ''}"


def _display_path(report: RootReport, path: str) -> str:
    return printable(os.path.relpath(report.root.directory / path))
