"""`kagent-render generate`: the committed objects on stdout, as Argo CD runs a plugin.

All that `check --frozen` looks at is verified first; what is printed is what was compared. Argo CD shows
stderr in its user interface and logs stdout, so that neither holds a line of a source file.
"""

from __future__ import annotations

import dataclasses
import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import click

from kagent_render.cli.options import CliOptions, shared_options
from kagent_render.cli.report import format_subject_counts, print_diagnostics, print_summary
from kagent_render.cli.termination import handle_sigterm
from kagent_render.console import ExitCode
from kagent_render.diagnostics.text import printable
from kagent_render.gitops.generate import GenerateResult
from kagent_render.pipeline.options import network_guard

if TYPE_CHECKING:
    from kagent_render.pipeline.results import RootReport


FORMATS = ("yaml", "json")


@click.command()
@shared_options(FORMATS, hidden=frozenset(("--locked", "--offline", "--frozen")))
@click.option("--allow-empty", is_flag=True, help="Accept that there are no objects.")
@click.option("--argocd", is_flag=True, help="Take parameters from ARGOCD_APP_PARAMETERS.")
@click.option("--discover", is_flag=True, help="Print the roots that PATH means, and nothing without any.")
@click.option("--parameters", is_flag=True, help="Print the parameters that Argo CD announces, as JSON.")
def command(settings: CliOptions, allow_empty: bool, argocd: bool, discover: bool, parameters: bool) -> None:
    """Print every object that the output below PATH gives, once it is verified.

    Always frozen: writes nothing and opens no socket. Where anything is stale, missing or edited, it exits 1,
    says what on stderr, and prints nothing.
    """
    if discover + parameters + argocd > 1:
        raise click.UsageError("`--argocd`, `--discover` and `--parameters` exclude each other")
    with handle_sigterm() as ending, network_guard(enabled=True):
        if discover or parameters:
            from kagent_render.gitops.argocd import announce_parameters, discover_roots

            lines = (
                map(printable, discover_roots(settings.path))
                if discover
                else [announce_parameters(settings.path)]
            )
            ending.write_output("".join(f"{line}\n" for line in lines).encode())
            return
        settings = dataclasses.replace(settings, locked=True, offline=True, ignore_file_modes=True)
        if argocd:
            settings, allow_empty = _apply_argocd_parameters(settings, allow_empty=allow_empty)
        from kagent_render.gitops.generate import generate_objects

        generated = generate_objects(settings)
        data = generated.serialize(settings.format, allow_empty=allow_empty) if not generated.status else b""
        print_reports(generated, settings)
        ending.write_output(data)
    sys.exit(generated.status)


def _apply_argocd_parameters(settings: CliOptions, *, allow_empty: bool) -> tuple[CliOptions, bool]:
    """The settings and `allow_empty` as Argo CD's parameters change them."""
    from kagent_render.gitops.argocd import read_parameters, resolve_directory

    parameters = read_parameters(os.environ)
    path = Path(os.path.relpath(resolve_directory(settings.path, parameters)))
    changed = dataclasses.replace(settings, path=path, strict=settings.strict or parameters.strict)
    return changed, allow_empty or parameters.allow_empty


def print_reports(generated: GenerateResult, settings: CliOptions) -> None:
    """What was found, on stderr and without source lines."""
    for report in generated.reports:
        print_diagnostics(report, settings, excerpts=False)
        print_summary(_format_summary(report, generated), report, settings, named=len(generated.reports) > 1)


def _format_summary(report: RootReport, generated: GenerateResult) -> str:
    if generated.status is not ExitCode.CLEAN:
        return "nothing was printed"
    count = sum(item.root is report.root for item in generated.objects)
    subjects = format_subject_counts(len(report.pairs), len(report.agents))
    return f"{count} object{'s' if count != 1 else ''} of {subjects}"
