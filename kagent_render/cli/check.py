"""`kagent-render check`: the same as `render`, without writing; says what is stale and why."""

from __future__ import annotations

import sys
from functools import partial
from typing import TYPE_CHECKING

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
from kagent_render.project import CheckResult, open_projects

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kagent_render.pipeline.results import RootReport


@click.command()
@shared_options((*FORMATS, *CI_FORMATS))
@max_size_option
@update_images_option
def command(settings: CliOptions) -> None:
    """Say whether the locks and manifests below PATH are those that `render` would write.

    Exits 1 when anything is stale, missing or edited, and names the input that made it so.
    """
    sys.exit(run_check(settings))


def run_check(settings: CliOptions) -> ExitCode:
    """Check every root that PATH means, afresh or not; the status is what the program exits with."""
    return print_check_results([checked.report for checked in check_roots(settings)], settings)


def print_check_results(reports: Sequence[RootReport], settings: CliOptions) -> ExitCode:
    """Print what checking gave; the status is what the program exits with."""
    from kagent_render.cli.report import print_reports
    from kagent_render.pipeline.results import exit_code_for

    print_reports(reports, settings, partial(format_check_summary, verified=settings.refresh))
    return exit_code_for(diagnostic for report in reports for diagnostic in report.diagnostics)


def check_roots(settings: CliOptions) -> list[CheckResult]:
    """Check the selected roots while showing progress."""
    from kagent_render.cli.progress import show_progress

    with show_progress(settings) as progress:
        return [project.check(settings, progress=progress) for project in open_projects(settings)]


def format_check_summary(report: RootReport, *, verified: bool) -> str:
    """How current one root is, in words."""
    if report.root.config is None:
        return "nothing was checked"
    from kagent_render.cli.report import format_subject_counts

    subjects = format_subject_counts(len(report.pairs), len(report.agents))
    stale = sum(not all(condition.status for condition in item.conditions) for item in report.subjects)
    if not report.subjects:
        return "no pairs"
    if stale:
        return f"{stale} of {subjects} not current"
    if any(diagnostic.is_error for diagnostic in report.diagnostics):
        return f"{subjects} checked"
    return f"{subjects} verified" if verified else f"{subjects} current"
