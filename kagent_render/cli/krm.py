"""`kagent-render krm`: a KRM function, ResourceList in and ResourceList out.

Whatever is wrong is a result in the answer, which is always a whole ResourceList; stderr has the same for
people.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Final

import click

from kagent_render.cli.termination import handle_sigterm
from kagent_render.console import ExitCode
from kagent_render.gitops.krm import run_function
from kagent_render.pipeline.options import network_guard

if TYPE_CHECKING:
    from kagent_render.gitops.resource_list import Result


_MAX_INPUT_BYTES: Final = 32 * 1024 * 1024
"""Bytes of stdin that are read; the YAML reader takes no more either."""


@click.command()
@click.option("--strict", is_flag=True, help="Treat every warning as an error.")
@click.option("--cache/--no-cache", "cached", default=True, help="Remember what was prepared before.")
def command(strict: bool, cached: bool) -> None:
    """Prepare the items of the ResourceList on stdin and print it with what is to be applied.

    `functionConfig` is a RenderConfig, or a KagentRender that names a committed root, whose locks must be
    those of the items. Opens no socket. Where anything is wrong, the items stay as they are, and it exits 1.
    """
    from kagent_render.gitops.resource_list import (
        ResourceList,
        ResourceListError,
        error_result,
        read_resource_list,
    )

    with handle_sigterm() as ending, network_guard(enabled=True):
        # A closed stdin is None, as what starts a program without one has it.
        data = sys.stdin.buffer.read(_MAX_INPUT_BYTES + 1) if sys.stdin is not None else b""
        try:
            resource_list = read_resource_list(data)
            response, results = run_function(resource_list, strict=strict, cached=cached)
        except ResourceListError as error:
            results = [error_result(str(error))]
            response = ResourceList().dump((), results)
        _print_results(results)
        ending.write_output(response)
    failed = any(result["severity"] == "error" for result in results)
    sys.exit(ExitCode.FINDINGS if failed else ExitCode.CLEAN)


def _print_results(results: list[Result]) -> None:
    """Warnings and errors on stderr, one a line: some orchestrators show nothing else."""
    for result in results:
        if result["severity"] == "info":
            continue
        reason = result.get("tags", {}).get("reason")
        label = f"{result['severity']}[{reason}]" if reason else result["severity"]
        path = result.get("file", {}).get("path")
        click.echo(f"{label}: {result['message']}{f' ({path})' if path else ''}", err=True)
        if hint := result.get("tags", {}).get("hint"):
            click.echo(f"  hint: {hint}", err=True)
