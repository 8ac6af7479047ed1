"""The `verify` command."""

from __future__ import annotations

import dataclasses
import os
import sys
from contextlib import suppress
from pathlib import Path
from urllib.parse import urlsplit

import click

from kagent_render.cli.check import check_roots, print_check_results
from kagent_render.cli.options import CI_FORMATS, FORMATS, CliOptions, max_size_option, shared_options
from kagent_render.console import ExitCode
from kagent_render.errors import RenderError
from kagent_render.gitops.provenance import build_statement

_STDOUT = "-"


@click.command()
@shared_options((*FORMATS, *CI_FORMATS))
@max_size_option
@click.option(
    "--statement", metavar="FILE", help="Write SLSA provenance to FILE, or to stdout if FILE is `-`."
)
@click.option("--builder-id", metavar="URI", help="Builder identity to record in the provenance statement.")
def command(options: CliOptions, statement: str | None, builder_id: str | None) -> None:
    """Check that the committed output can be reproduced from its sources.

    This downloads every artifact again and compares it with the lock and any vendored copy. With `--offline`,
    it reads vendored or cached artifacts instead.

    The provenance statement is unsigned, and is written only if verification succeeds.
    """
    if builder_id is not None and (statement is None or not _is_valid_builder_id(builder_id)):
        raise click.UsageError("`--builder-id` requires `--statement` and must be a URI without credentials")
    if statement is not None and options.stdin is not None:
        raise click.UsageError("`--statement` cannot be used with `-f`")
    if statement == _STDOUT and options.format != "text":
        raise click.UsageError(f"`--statement -` and `-o {options.format}` both write to stdout")
    options = dataclasses.replace(options, refresh=True)
    results = check_roots(options)
    status = print_check_results([result.report for result in results], options)
    if statement is not None and status is ExitCode.CLEAN:
        runs = [result.run for result in results if result.run is not None]
        _write_statement(build_statement(runs, options, builder_id), statement)
    elif statement is not None:
        click.echo("no provenance statement was written, because verification failed", err=True)
    sys.exit(status)


def _write_statement(text: str, destination: str) -> None:
    """Write the in-toto attestation of the verification to stdout, or atomically to a file."""
    if destination == _STDOUT:
        click.echo(text, nl=False)
        return
    path = Path(destination)
    temporary = path.with_name(f".{path.name}.kagent-render~")
    try:
        temporary.write_text(text, encoding="utf-8")
        temporary.replace(path)
    except (OSError, ValueError) as error:
        with suppress(OSError, ValueError):
            temporary.unlink()
        cause = (
            os.strerror(error.errno).lower() if isinstance(error, OSError) and error.errno else "invalid path"
        )
        raise RenderError(f"cannot write the statement: {cause}", "choose a different path") from None


def _is_valid_builder_id(uri: str) -> bool:
    try:
        parts = urlsplit(uri)
    except ValueError:
        return False
    return (
        bool(parts.scheme and (parts.netloc or parts.path)) and "@" not in parts.netloc and uri.isprintable()
    )
