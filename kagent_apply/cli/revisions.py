"""The `revisions` command."""

from __future__ import annotations

import click

from kagent_apply.cli.options import ClientOptions, client_options, limit_option
from kagent_apply.cli.output import format_pairs
from kagent_render.common.diagnostics.text import printable


@click.command()
@click.option("-n", "--namespace", default="", metavar="NAME", help="Namespace to list. Defaults to all.")
@limit_option
@client_options
def revisions(options: ClientOptions, namespace: str, limit: int) -> None:
    """List each agent's serving and committed revision, and explain any difference."""
    with options.connect() as client:
        response = client.list_revisions(namespace, limit=limit)
    options.print_response(response, lambda screen: format_pairs(response.pairs, screen))
    scope = f" in namespace `{printable(namespace)}`" if namespace else ""
    options.print_list_notes(response.pairs, response.page.next_page_token, f"no agents found{scope}")
    if response.problem:
        click.echo(f"warning: {printable(response.problem)}", err=True)
