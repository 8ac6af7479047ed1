"""The `erase` command, which deletes everything that one owner has stored, and then looks again.

It uses only the ordinary requests to list and to delete, so the policy and the audit log apply to each step.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Literal

import click
from click.core import ParameterSource

from kagent_apply.cli.options import ClientContext, client_command
from kagent_apply.cli.owners import owner_not_found, owner_options, read_owner, refuse_gaps
from kagent_apply.cli.serialization import serialize_values
from kagent_apply.errors import RequestError, ServerUnreachableError
from kagent_apply.model.owner import Owner
from kagent_render.common.console.errors import ExitCode, print_error, print_hint
from kagent_render.common.diagnostics.printable import printable


@dataclass(frozen=True, slots=True)
class _Item:
    """An instance or a checkpoint."""

    kind: Literal["instance", "checkpoint"]
    namespace: str
    id: str

    def __str__(self) -> str:
        return printable(f"{self.kind} {self.namespace}/{self.id}")


@client_command("erase")
@owner_options
def erase(context: ClientContext, owner: str | None, owner_end_user: str | None) -> None:
    """Delete all instances and checkpoints of one owner.

    This cannot be undone, so first run `list` with the same options to see the instances. You must be an
    operator of every namespace, or name one with --namespace. The command fails if it cannot look everywhere,
    if it finds nothing, or if anything remains.

    \b
    Example:
      kagent-apply erase --owner portal --owner-end-user customer-17
    """  # noqa: D301
    chosen = read_owner(owner, owner_end_user)
    if chosen is None:
        raise click.UsageError("say whose conversations to erase, with `--owner`")
    # An unset variable in `-n "$TEAM"` must not widen the erasure to every namespace.
    source = click.get_current_context().get_parameter_source("namespace")
    if not context.namespace and source is ParameterSource.COMMANDLINE:
        raise click.UsageError("`--namespace` is empty; name a namespace, or omit the option to cover all")
    found = _find(context, chosen)
    if not found:
        raise owner_not_found(chosen, context.namespace)
    if context.output == "text":
        _print_items("found", found)

    failed = []
    for item in found:
        if not _delete(context, item):
            failed.append(item)

    # The owner may have forked or saved something meanwhile. A deletion that failed halfway can also hide its
    # item from the list, although the sandboxes still have the conversation.
    remaining = list(dict.fromkeys([*failed, *_find(context, chosen)]))
    if context.output == "text":
        _print_items("remaining", remaining)
        scope = f"namespace `{context.namespace}`" if context.namespace else "all namespaces"
        click.echo(printable(f"`{chosen}` in {scope}: {len(found)} found, {len(remaining)} remaining"))
    else:
        report = {
            "namespace": context.namespace or None,
            "found": [asdict(item) for item in found],
            "remaining": [asdict(item) for item in remaining],
        }
        click.echo(serialize_values(report, context.output))
    if remaining:
        print_hint("correct any error above, and run the command again")
        raise click.exceptions.Exit(ExitCode.FINDINGS)


def _find(context: ClientContext, owner: Owner) -> list[_Item]:
    """Return the owner's instances, and then the checkpoints, which only a live instance could add to."""
    instances = context.client.list_instances(context.namespace, owner=owner, on_gaps=refuse_gaps)
    checkpoints = context.client.list_checkpoints(context.namespace, owner=owner, on_gaps=refuse_gaps)
    found = []
    for instance in instances.agent_instances:
        found.append(_Item("instance", instance.namespace, instance.id))
    for checkpoint in checkpoints.checkpoints:
        found.append(_Item("checkpoint", checkpoint.namespace, checkpoint.id))
    return found


def _delete(context: ClientContext, item: _Item) -> bool:
    """Delete an item, and return whether it is gone. One that fails must not keep the others."""
    try:
        if item.kind == "instance":
            context.client.delete(item.namespace, item.id)
        else:
            context.client.delete_checkpoint(item.namespace, item.id)
    except ServerUnreachableError:
        raise
    except RequestError as error:
        # The owner or the retention may have been faster. If the policy hides it, the second look fails.
        if error.code == "NOT_FOUND":
            return True
        print_error(f"{item}: {error.message}", error.hint)
        return False
    return True


def _print_items(label: str, items: Sequence[_Item]) -> None:
    for item in items:
        click.echo(f"{label}: {item}")
