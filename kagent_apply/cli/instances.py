"""The commands that manage instances and their shares."""

from __future__ import annotations

import uuid
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial

import click
from click.core import ParameterSource

from kagent_apply.api.v1alpha1.agent_instances_pb2 import AgentInstance, GetAgentInstanceResponse
from kagent_apply.cli.names import resolve_agent, resolve_instance, resolve_namespace
from kagent_apply.cli.options import (
    INSTANCE_HELP,
    ClientOptions,
    client_options,
    instance_argument,
    limit_option,
    namespace_option,
)
from kagent_apply.cli.output import format_instance, format_instances, format_share, format_shares
from kagent_apply.cli.updates import find_outdated
from kagent_apply.errors import RequestError

request_id_option = click.option(
    "--request-id", metavar="ID", help="Idempotency key. By default, one is generated and printed."
)


def ensure_request_id(request_id: str | None) -> str:
    """Return `request_id`, or generate one and print it so that the user can repeat the request safely."""
    if request_id is None:
        request_id = str(uuid.uuid4())
        click.echo(f"request id: {request_id}", err=True)
    return request_id


def retry_reporter() -> Callable[[RequestError], None]:
    """Return a callback that prints why a request is being retried, each time the cause changes."""
    last_message = ""

    def report_retry(error: RequestError) -> None:
        nonlocal last_message
        if error.message != last_message:
            click.echo(f"{error.message}; retrying", err=True)
        last_message = error.message

    return report_retry


@click.command()
@click.argument("agent", default="")
@namespace_option
@click.option("--harness", default="", metavar="NAME", help="Name of the Harness. Use with --template.")
@click.option("--template", default="", metavar="NAME", help="Name of the AgentTemplate, instead of AGENT.")
@request_id_option
@client_options
def create(
    options: ClientOptions, agent: str, namespace: str, harness: str, template: str, request_id: str | None
) -> None:
    """Create an instance of an agent and wait until it is ready.

    AGENT is an agent's name or NAMESPACE/HARNESS/NAME. Omit it if there is only one agent.

    Repeating the command with the same --request-id returns the same instance. If the server is
    unavailable, the command retries until --timeout expires.
    """
    if (agent and template) or (harness and not template):
        raise click.UsageError("give either AGENT, or `--template` with an optional `--harness`")
    source = click.get_current_context().get_parameter_source("namespace")
    if source is ParameterSource.COMMANDLINE and agent.count("/") == 2 and agent.split("/")[0] != namespace:
        raise click.UsageError(f"`{agent}` is not in the namespace `{namespace}`")
    with options.connect() as client:
        if not (namespace and harness):
            name = f"{harness}/{template}" if harness else agent or template
            namespace, harness, template = resolve_agent(client, namespace, name)
        instance = client.create(
            namespace,
            harness=harness,
            template=template,
            request_id=ensure_request_id(request_id),
            on_retry=retry_reporter(),
        )
    print_instance(options, instance)


@click.command(epilog=INSTANCE_HELP)
@instance_argument
@namespace_option
@client_options
def get(options: ClientOptions, namespace: str, instance_id: str) -> None:
    """Show an instance."""
    with options.connect() as client:
        print_instance(options, client.get(*resolve_instance(client, namespace, instance_id)))


@click.command(epilog=INSTANCE_HELP)
@instance_argument
@namespace_option
@client_options
def suspend(options: ClientOptions, namespace: str, instance_id: str) -> None:
    """Suspend an instance and wait until it has stopped."""
    with options.connect() as client:
        print_instance(options, client.suspend(*resolve_instance(client, namespace, instance_id)))


@click.command(epilog=INSTANCE_HELP)
@instance_argument
@namespace_option
@client_options
def resume(options: ClientOptions, namespace: str, instance_id: str) -> None:
    """Resume an instance and wait until it is ready."""
    with options.connect() as client:
        print_instance(options, client.resume(*resolve_instance(client, namespace, instance_id)))


@click.command(epilog=INSTANCE_HELP)
@instance_argument
@namespace_option
@client_options
def delete(options: ClientOptions, namespace: str, instance_id: str) -> None:
    """Delete an instance and all its actors. Its checkpoints and their forks remain."""
    with options.connect() as client:
        print_instance(options, client.delete(*resolve_instance(client, namespace, instance_id)))


def print_instance(options: ClientOptions, instance: AgentInstance) -> None:
    """Print an instance in the selected output format."""
    # All responses that contain a single instance have the same JSON form.
    response = GetAgentInstanceResponse(agent_instance=instance)
    options.print_response(response, partial(format_instance, instance, datetime.now(UTC)))


@click.command("list")
@namespace_option
@click.option("-A", "--all-namespaces", is_flag=True, help="List all namespaces, even if one is set.")
@click.option("-l", "--label", "labels", multiple=True, metavar="KEY=VALUE,…", help="Filter by labels.")
@click.option("--all-creators", is_flag=True, help="Include instances that other callers created.")
@click.option("--outdated", is_flag=True, help="List only those of an earlier revision or a removed agent.")
@limit_option
@client_options
def list_instances(
    options: ClientOptions,
    namespace: str,
    all_namespaces: bool,
    labels: tuple[str, ...],
    all_creators: bool,
    outdated: bool,
    limit: int,
) -> None:
    """List your instances, sorted by namespace and ID."""
    namespace = "" if all_namespaces else namespace
    selector = _parse_labels(labels)
    with options.connect() as client:
        response = client.list_instances(namespace, labels=selector, all_creators=all_creators, limit=limit)
        notes = find_outdated(client, namespace, response.agent_instances)
    if outdated:
        kept = [it for it in response.agent_instances if it.id in notes]
        response = type(response)(agent_instances=kept, page=response.page)
    instances, now = response.agent_instances, datetime.now(UTC)
    options.print_response(
        response,
        partial(
            format_instances, instances, now, creators=all_creators, namespaces=not namespace, notes=notes
        ),
    )
    empty_message = "no instances found" if all_creators else "you have no matching instances"
    options.print_list_notes(instances, response.page.next_page_token, empty_message)


def _parse_labels(arguments: tuple[str, ...]) -> dict[str, str]:
    labels: dict[str, str] = {}
    for label in (part for argument in arguments for part in argument.split(",")):
        key, equals, value = label.partition("=")
        if not key or not equals:
            raise click.UsageError(f"`{label}` in `--label` is not `KEY=VALUE`")
        if key in labels:
            raise click.UsageError(f"`--label` has the key `{key}` twice")
        labels[key] = value
    return labels


@click.group()
def share() -> None:
    """Manage shared access to an instance's conversation."""


@share.command("create")
@namespace_option
@instance_argument
@click.option(
    "--permission",
    type=click.Choice(["read-only", "read-write"]),
    default="read-only",
    show_default=True,
    help="Access to grant. read-write also allows sending messages and cancelling tasks.",
)
@client_options
def create_share(options: ClientOptions, namespace: str, instance_id: str, permission: str) -> None:
    """Share an instance and print the token. The token is shown only once."""
    with options.connect() as client:
        response = client.create_share(
            *resolve_instance(client, namespace, instance_id), writable=permission == "read-write"
        )
    options.print_response(response, partial(format_share, response.share, response.token, datetime.now(UTC)))


@share.command("list")
@namespace_option
@instance_argument
@limit_option
@client_options
def list_shares(options: ClientOptions, namespace: str, instance_id: str, limit: int) -> None:
    """List the shares of an instance."""
    with options.connect() as client:
        response = client.list_shares(*resolve_instance(client, namespace, instance_id), limit=limit)
    options.print_response(response, partial(format_shares, response.shares, datetime.now(UTC)))
    options.print_list_notes(response.shares, response.page.next_page_token, "no shares found")


@share.command("revoke")
@namespace_option
@click.argument("share_id", metavar="SHARE")
@client_options
def revoke_share(options: ClientOptions, namespace: str, share_id: str) -> None:
    """Revoke a share and invalidate its token."""
    with options.connect() as client:
        response = client.revoke_share(resolve_namespace(client, namespace), share_id)
    options.print_response(response, lambda _screen: f"revoked {share_id}")
