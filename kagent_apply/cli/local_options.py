"""The options for running agents on this machine. `serve` accepts them, and `kagent_local` acts on them.

They are declared here because `serve --help` lists them, and this package may not import `kagent_local`. Only
the form of each value is checked here. `kagent_local.cli.defaults` checks how they fit together.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

import click

from kagent_render.common.console.options import add_options, option_section

HTTP_URL: Final = re.compile(r"https?://([\w.-]+|\[[\w:.%]+\])(:\d{1,5})?(/[^?#\s]*)?")
"""Matches a URL such as `http://localhost:11434/v1`, without credentials, a query or a fragment."""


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
        help="A file of Kubernetes Secret manifests that contain the agents' credentials, such as API keys.",
    ),
    _option(
        "--model",
        metavar="NAME",
        help="Use this model for every agent and sub-agent, instead of the one in its ModelConfig.",
    ),
    _option(
        "--base-url",
        metavar="URL",
        callback=_validate_url,
        help="Send all model requests to this OpenAI-compatible endpoint, such as http://localhost:11434/v1"
        " for Ollama. For agents on the `codex` engine, it must offer the Responses API. For those on"
        " `claude`, it must offer Anthropic's Messages API. It gets a key from --secrets only if you pass"
        " both options in one command.",
    ),
    _option(
        "--mcp",
        multiple=True,
        metavar="NAME=URL|COMMAND|none",
        callback=parse_assignments,
        help="Replace the MCP server NAME, for example because it is reachable only inside the cluster."
        " Give another URL, a command that starts a stdio server, or `none` to run without its tools."
        " Can be repeated.",
    ),
    _option(
        "--mcp-env",
        multiple=True,
        metavar="VARIABLE[=VALUE]",
        help="Pass an environment variable to the commands in --mcp. Without VALUE, its current value is"
        " passed. Can be repeated.",
    ),
    _option(
        "--mcp-secrets",
        multiple=True,
        metavar="NAME",
        help="Send the Secrets of the MCP server NAME to the URL that replaces it in --mcp. By default,"
        " they are not sent there. Can be repeated.",
    ),
    _option(
        "--no-defaults", is_flag=True, help="Ignore the options that you saved with `kagent-apply defaults`."
    ),
)

LOCAL_OPTION_NAMES: Final = ("secrets", "model", "base_url", "mcp", "mcp_env", "mcp_secrets", "no_defaults")
"""The parameters that a command with `LOCAL_OPTIONS` receives."""
