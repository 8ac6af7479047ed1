"""The options for running agents on this machine. `serve` accepts them, and `kagent_local` acts on them."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

import click

from kagent_render.common.console import add_options, option_section

HTTP_URL: Final = re.compile(r"https?://([\w.-]+|\[[\w:.%]+\])(:\d{1,5})?(/[^?#\s]*)?")


def _validate_url(_context: click.Context, _parameter: click.Parameter, value: str | None) -> str | None:
    if value and not HTTP_URL.fullmatch(value):
        raise click.BadParameter("expected a URL without credentials, such as `http://localhost:11434/v1`")
    return value


def parse_assignments(
    _context: click.Context, parameter: click.Parameter, values: tuple[str, ...]
) -> dict[str, str]:
    """Convert the values of a repeated `NAME=VALUE` option to a mapping."""
    assignments = {}
    for name, _, value in (text.partition("=") for text in values):
        if not re.fullmatch(r"[\w.-]+", name) or not value.strip():
            raise click.BadParameter(f"expected `{parameter.metavar}`")
        if name in assignments:
            raise click.BadParameter(f"`{name}` is given twice")
        assignments[name] = value
    return assignments


_option = option_section("Local models and MCP servers")

LOCAL_OPTIONS: Final = add_options(
    _option(
        "--secrets",
        type=click.Path(path_type=Path, dir_okay=False),
        help="Kubernetes Secret manifests with the agents' credentials.",
    ),
    _option("--model", metavar="NAME", help="Use this model for every agent."),
    _option(
        "--base-url",
        metavar="URL",
        callback=_validate_url,
        help="Use this OpenAI-compatible endpoint. `codex` agents need its Responses API, and `claude` agents"
        " need Anthropic's Messages API.",
    ),
    _option(
        "--mcp",
        multiple=True,
        metavar="NAME=URL|COMMAND|none",
        callback=parse_assignments,
        help="Replace an MCP server with a URL or a stdio command, or omit it (`none`). Can be repeated.",
    ),
    _option("--mcp-env", multiple=True, metavar="VARIABLE[=VALUE]", help="Env var for --mcp commands."),
    _option(
        "--mcp-secrets", multiple=True, metavar="NAME", help="Send the Secrets of NAME to its --mcp URL."
    ),
    _option("--no-defaults", is_flag=True, help="Ignore the options saved by `defaults`."),
)

LOCAL_OPTION_NAMES: Final = ("secrets", "model", "base_url", "mcp", "mcp_env", "mcp_secrets", "no_defaults")
"""The parameters that a command with `LOCAL_OPTIONS` receives."""
