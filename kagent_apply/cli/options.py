"""The connection and output options that all client commands share."""

from __future__ import annotations

import functools
import re
import shutil
import sys
from collections.abc import Callable, Sized
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click
from google.protobuf.message import Message

from kagent_apply.cli.output import Screen, serialize_response
from kagent_render.common.console import use_color

if TYPE_CHECKING:
    from kagent_apply.client import Client

DEFAULT_SERVER: Final = "127.0.0.1:8084"

_ADDRESS: Final = re.compile(
    r"(?:\[[0-9A-Fa-f:.%]+\]|[A-Za-z0-9._-]+):[0-9]{1,5}|(?:dns|ipv4|ipv6|unix|unix-abstract):.+"
)
_FILE: Final = click.Path(path_type=Path, dir_okay=False)
_CLIENT_ARGUMENTS: Final = (
    "timeout",
    "tls",
    "tls_ca",
    "tls_cert",
    "tls_key",
    "token_file",
    "share_token_file",
)


class _Seconds(click.FloatRange):
    name = "number of seconds"  # Appears in click's error messages.


def _validate_address(_context: click.Context, _parameter: click.Parameter, value: str) -> str:
    if not _ADDRESS.fullmatch(value):
        raise click.BadParameter(f"expected `HOST:PORT`, such as `{DEFAULT_SERVER}`")
    return value


output_option = click.option(
    "-o",
    "--output",
    type=click.Choice(["table", "json", "yaml"]),
    default="table",
    show_default=True,
    help="Output format.",
)
color_option = click.option(
    "--color", type=click.Choice(["auto", "always", "never"]), default="auto", help="When to use color."
)

_OPTIONS: Final = (
    click.option(
        "--server",
        metavar="HOST:PORT",
        default=DEFAULT_SERVER,
        callback=_validate_address,
        envvar="KAGENT_APPLY_SERVER",
        show_default=True,
        show_envvar=True,
        help="Address of the server.",
    ),
    click.option("--tls", is_flag=True, help="Use TLS with the system trust store."),
    click.option("--tls-ca", type=_FILE, help="CA bundle for verifying the server. Enables TLS."),
    click.option("--tls-cert", type=_FILE, help="Client certificate for mutual TLS."),
    click.option("--tls-key", type=_FILE, help="Private key for --tls-cert."),
    click.option(
        "--token-file",
        type=_FILE,
        envvar="KAGENT_APPLY_TOKEN_FILE",
        show_envvar=True,
        help="File that contains a bearer token.",
    ),
    click.option(
        "--timeout",
        type=_Seconds(0.001, 86_400),
        default=120,
        show_default=True,
        metavar="SECONDS",
        help="How long to wait for the server.",
    ),
    output_option,
    color_option,
)

INSTANCE_HELP: Final = "ID can be shortened to its start or end, or be the agent's name, if that is unique."

instance_argument = click.argument("instance_id", metavar="ID")
namespace_option = click.option(
    "-n",
    "--namespace",
    default="",
    metavar="NAME",
    envvar="KAGENT_APPLY_NAMESPACE",
    show_envvar=True,
    help="Namespace to look in. Defaults to all that you may list.",
)
limit_option = click.option(
    "--limit", type=click.IntRange(0), default=0, metavar="NUMBER", help="Maximum results. 0 lists all."
)


@dataclass(frozen=True, slots=True)
class ClientOptions:
    """The parsed connection and output options."""

    server: str
    client_arguments: dict[str, Any]
    output: str
    screen: Screen

    def connect(self) -> Client:
        """Create a client for the server."""
        from kagent_apply.client import Client  # Imported late so that --help works without grpcio.

        return Client(self.server, **self.client_arguments)

    def print_response(self, response: Message, format_table: Callable[[Screen], str]) -> None:
        """Print a response in the selected output format."""
        is_table = self.output == "table"
        text = format_table(self.screen) if is_table else serialize_response(response, self.output)
        click.echo(text, color=self.screen.color)

    def print_list_notes(self, items: Sized, next_page: str, empty_message: str) -> None:
        """Report on stderr if a table is empty or a list was truncated."""
        if not items and self.output == "table":
            click.echo(empty_message, err=True)
        if next_page:
            click.echo("more results are available; increase `--limit` to see them", err=True)


def detect_screen(color: str) -> Screen:
    """Return the terminal width of stdout and whether to use color. `color` is the `--color` value."""
    width = shutil.get_terminal_size().columns if sys.stdout.isatty() else None
    return Screen(width, use_color(color, sys.stdout))


def client_options(function: Callable[..., None]) -> Callable[..., None]:
    """Add the connection and output flags, such as `--server` and `--output`, to a click command.

    The command receives their values as a `ClientOptions` in its first argument.
    """

    @functools.wraps(function)
    def wrapper(server: str, output: str, color: str, **arguments: Any) -> None:
        client_arguments = {name: arguments.pop(name, None) for name in _CLIENT_ARGUMENTS}
        function(ClientOptions(server, client_arguments, output, detect_screen(color)), **arguments)

    command: Callable[..., None] = wrapper
    for option in reversed(_OPTIONS):
        command = option(command)
    return command
