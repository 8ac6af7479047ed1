"""The `krm` command. It always prints a complete ResourceList, even after an error."""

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
"""The maximum size of the ResourceList on stdin. The YAML parser has the same limit."""


@click.command()
@click.option("--strict", is_flag=True, help="Treat warnings as errors.")
@click.option("--cache/--no-cache", "use_cache", default=True, help="Use the local cache.")
def command(strict: bool, use_cache: bool) -> None:
    """Run as a KRM function: read a ResourceList from stdin and add the rendered objects.

    If `functionConfig` is a KagentRender, the result must match the committed locks. If it is a RenderConfig,
    no locks are checked. The network is never used. After an error, the items are returned unchanged and the
    exit code is 1.
    """
    with handle_sigterm() as termination, network_guard(enabled=True):
        # sys.stdin is None if the process was started without one.
        data = sys.stdin.buffer.read(_MAX_INPUT_BYTES + 1) if sys.stdin is not None else b""
        response, results = run_function(data, strict=strict, use_cache=use_cache)
        _print_results(results)
        termination.write_output(response)
    failed = any(result["severity"] == "error" for result in results)
    sys.exit(ExitCode.FINDINGS if failed else ExitCode.CLEAN)


def _print_results(results: list[Result]) -> None:
    """Print warnings and errors to stderr, because kustomize hides a ResourceList's `results`."""
    for result in results:
        if result["severity"] == "info":
            continue
        reason = result.get("tags", {}).get("reason")
        label = f"{result['severity']}[{reason}]" if reason else result["severity"]
        path = result.get("file", {}).get("path")
        click.echo(f"{label}: {result['message']}{f' ({path})' if path else ''}", err=True)
        if hint := result.get("tags", {}).get("hint"):
            click.echo(f"  hint: {hint}", err=True)
