"""The commands that talk to an instance and inspect its conversation."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from kagent_apply.cli.names import resolve_instance
from kagent_apply.cli.options import (
    INSTANCE_HELP,
    ClientOptions,
    client_options,
    instance_argument,
    limit_option,
    namespace_option,
)
from kagent_apply.cli.output import format_tasks
from kagent_apply.errors import RequestError
from kagent_render.common.console import ExitCode

if TYPE_CHECKING:
    from kagent_apply.cli.terminal import Terminal

_share_option = click.option(
    "--share-token-file",
    type=click.Path(path_type=Path, dir_okay=False),
    help="File with the token of a shared instance. Requires --namespace and the full ID.",
)


def read_message(_context: click.Context, _parameter: click.Parameter, value: str | None) -> str | None:
    """Validate a message from the command line, or read it from stdin if it is `-`."""
    if value is None:
        return None
    try:
        text = (sys.stdin.buffer.read() if value == "-" else os.fsencode(value)).decode()
    except UnicodeError:
        raise click.BadParameter("the message is not valid UTF-8") from None
    if not text.strip():
        raise click.BadParameter("the message is empty")
    return text


def converse(terminal: Terminal, text: str | None, message_id: str | None = None) -> None:
    """Send `text` to the instance, or start a chat if `text` is None. Exit with a nonzero code on failure."""
    try:
        succeeded = terminal.chat() if text is None else terminal.send(text, message_id)
    except KeyboardInterrupt:
        raise click.exceptions.Exit(ExitCode.INTERRUPTED) from None
    if not succeeded:
        raise click.exceptions.Exit(ExitCode.FINDINGS)


@contextmanager
def _open_terminal(options: ClientOptions, namespace: str, instance: str) -> Iterator[Terminal]:
    from kagent_apply.cli.terminal import Terminal  # Imported late so that --help needs no extra.

    with options.connect() as client:
        yield Terminal(client, *resolve_instance(client, namespace, instance), options.screen, options.output)


@click.command(epilog=INSTANCE_HELP)
@instance_argument
@click.argument("text", callback=read_message)
@namespace_option
@click.option("--message-id", metavar="KEY", help="Idempotency key. Repeating it prints the same reply.")
@_share_option
@client_options
def send(options: ClientOptions, namespace: str, instance_id: str, text: str, message_id: str | None) -> None:
    """Send a message to an instance and print the reply.

    If TEXT is `-`, the message is read from stdin. Ctrl-C cancels the task, and so does a pipe that closes
    early, as with `| head`. The exit code is 1 if the task fails or is left waiting for input.

    If a task is waiting, TEXT answers it. For tool calls that need approval, send `approve`, `deny [REASON]`,
    or `approve CALL...` to approve only the calls with those IDs.
    """
    with _open_terminal(options, namespace, instance_id) as terminal:
        converse(terminal, text, message_id)


@click.command(epilog=INSTANCE_HELP)
@instance_argument
@namespace_option
@_share_option
@client_options
def chat(options: ClientOptions, namespace: str, instance_id: str) -> None:
    """Chat with an instance.

    Ctrl-C cancels a turn, and Ctrl-D exits. If stdin is not a terminal, each line is one message.

    \b
    Commands in the chat:
      /checkpoint         save the conversation
      /fork [CHECKPOINT]  continue in a fork; by default, of the last /checkpoint
      /switch ID          continue in another instance
      /retry              send the last message again
      /list               show your instances and checkpoints
    """  # noqa: D301
    with _open_terminal(options, namespace, instance_id) as terminal:
        converse(terminal, None)


@click.command(epilog=INSTANCE_HELP)
@instance_argument
@namespace_option
@click.option("--cancel", is_flag=True, help="Cancel the running or waiting task first.")
@limit_option
@_share_option
@client_options
def tasks(options: ClientOptions, namespace: str, instance_id: str, cancel: bool, limit: int) -> None:
    """List the turns of an instance's conversation, newest first. `-o json` shows their full text."""
    with options.connect() as client:
        instance = resolve_instance(client, namespace, instance_id)
        if cancel:
            for task in client.list_tasks(*instance, limit=1).tasks:
                try:
                    client.cancel_task(*instance, task.id)
                except RequestError as error:
                    if error.reason != "TASK_FINISHED":
                        raise
                    click.echo("no task is running", err=True)
        response = client.list_tasks(*instance, limit=limit)
    options.print_response(response, partial(format_tasks, response.tasks, datetime.now(UTC)))
    options.print_list_notes(response.tasks, response.next_page_token, "no messages have been sent yet")
