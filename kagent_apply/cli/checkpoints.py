"""The commands that manage checkpoints and fork them."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import partial
from typing import Final

import click

from kagent_apply.api.v1alpha1.checkpoints_pb2 import Checkpoint, GetCheckpointResponse
from kagent_apply.cli.instances import ensure_request_id, print_instance, request_id_option, retry_reporter
from kagent_apply.cli.names import resolve_checkpoint, resolve_instance, resolve_saved_instance
from kagent_apply.cli.options import (
    INSTANCE_HELP,
    ClientOptions,
    client_options,
    instance_argument,
    limit_option,
    namespace_option,
)
from kagent_apply.cli.output import format_checkpoint, format_checkpoints

_CHECKPOINT_HELP: Final = "CHECKPOINT is an ID. It can be shortened to its start or end, if that is unique."

_checkpoint_argument = click.argument("checkpoint_id", metavar="CHECKPOINT")


@click.group()
def checkpoint() -> None:
    """Save the state of an instance, so that you can fork it later."""


@checkpoint.command(epilog=INSTANCE_HELP)
@instance_argument
@namespace_option
@request_id_option
@client_options
def create(options: ClientOptions, namespace: str, instance_id: str, request_id: str | None) -> None:
    """Save an instance's conversation and all its agents.

    No task may be running. The instance can be used again as soon as the command returns.
    """
    with options.connect() as client:
        created = client.create_checkpoint(
            *resolve_instance(client, namespace, instance_id),
            request_id=ensure_request_id(request_id),
            on_retry=retry_reporter(),
        )
    _print_checkpoint(options, created)


@checkpoint.command("list", epilog=INSTANCE_HELP)
@click.argument("instance_id", metavar="[ID]", default="")
@namespace_option
@limit_option
@client_options
def list_checkpoints(options: ClientOptions, namespace: str, instance_id: str, limit: int) -> None:
    """List your checkpoints, oldest first.

    With ID, list only the checkpoints of that instance, which may have been deleted.
    """
    with options.connect() as client:
        if instance_id:
            namespace, instance_id = resolve_saved_instance(client, namespace, instance_id)
        response = client.list_checkpoints(namespace, instance_id, limit=limit)
    options.print_response(response, partial(format_checkpoints, response.checkpoints, datetime.now(UTC)))
    options.print_list_notes(response.checkpoints, response.page.next_page_token, "no checkpoints found")


@checkpoint.command(epilog=_CHECKPOINT_HELP)
@_checkpoint_argument
@namespace_option
@client_options
def get(options: ClientOptions, namespace: str, checkpoint_id: str) -> None:
    """Show a checkpoint."""
    with options.connect() as client:
        _print_checkpoint(
            options, client.get_checkpoint(*resolve_checkpoint(client, namespace, checkpoint_id))
        )


@checkpoint.command(epilog=_CHECKPOINT_HELP)
@_checkpoint_argument
@namespace_option
@client_options
def delete(options: ClientOptions, namespace: str, checkpoint_id: str) -> None:
    """Delete a checkpoint. Its forks keep working."""
    with options.connect() as client:
        namespace, checkpoint_id = resolve_checkpoint(client, namespace, checkpoint_id)
        response = client.delete_checkpoint(namespace, checkpoint_id)
    options.print_response(response, lambda _screen: f"deleted {checkpoint_id}")


@click.command(epilog=_CHECKPOINT_HELP)
@_checkpoint_argument
@namespace_option
@request_id_option
@client_options
def fork(options: ClientOptions, namespace: str, checkpoint_id: str, request_id: str | None) -> None:
    """Create an instance from a checkpoint and wait until it is ready.

    The new instance has the checkpoint's revision and remembers the conversation up to the checkpoint.
    """
    with options.connect() as client:
        instance = client.fork(
            *resolve_checkpoint(client, namespace, checkpoint_id),
            request_id=ensure_request_id(request_id),
            on_retry=retry_reporter(),
        )
    print_instance(options, instance)


def _print_checkpoint(options: ClientOptions, found: Checkpoint) -> None:
    response = GetCheckpointResponse(checkpoint=found)
    options.print_response(response, partial(format_checkpoint, found, datetime.now(UTC)))
