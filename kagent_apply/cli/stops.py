"""The `stop` command, and its report of what the stop has done."""

from __future__ import annotations

from collections.abc import Iterator

import click
from google.protobuf.json_format import MessageToDict

from kagent_apply.api.gitops.v1alpha1.revisions_pb2 import StopAgentResponse
from kagent_apply.api.names import shorten_names
from kagent_apply.cli.options import ClientContext, client_command
from kagent_apply.cli.serialization import serialize_values
from kagent_apply.model.owner import Owner
from kagent_render.common.console.errors import print_hint, print_message
from kagent_render.common.diagnostics.printable import printable


@client_command("stop")
@click.argument("agent", metavar="[NAMESPACE/]AGENT")
@click.option("--undo", is_flag=True, help="Serve the agent's committed revision again.")
def stop(context: ClientContext, agent: str, undo: bool) -> None:
    """Stop an agent for everyone, without a commit.

    Use this in an incident. It cancels the agent's running tasks and waiting approvals, and refuses new ones
    until you run it again with --undo. It also stops every agent that has this one as a sub-agent. AGENT can
    also be the AgentTemplate of a sub-agent. No conversation is deleted. You must be an operator of the
    namespace.

    The command lists the agents that it has stopped, and up to 100 of the waiting approvals that it has
    canceled. An agent that no longer has this sub-agent keeps running, and only its older conversations are
    withdrawn.

    After --undo, only the committed revision runs, even if the stop was a false alarm. Conversations on other
    revisions move to it with their next message.

    \b
    Example:
      kagent-apply stop agent-team/assistant
    """  # noqa: D301
    # The name is never guessed from the server's list, which lacks sub-agents and removed agents.
    namespace, _, name = agent.rpartition("/")
    namespace = namespace or context.namespace
    if not namespace or "/" in namespace:
        raise click.UsageError("name the agent as `NAMESPACE/AGENT`; a stop covers all of its Harnesses")
    if undo:
        context.client.undo_stop(namespace, name)
        _print_undoing(context, f"{namespace}/{name}")
    else:
        _print_stop(context, f"{namespace}/{name}", context.client.stop_agent(namespace, name))


def _print_undoing(context: ClientContext, agent: str) -> None:
    if context.output == "text":
        click.echo(f"undone: {printable(agent)}")
    else:
        click.echo(serialize_values({"undone": [agent]}, context.output))
    print_hint("`kagent-apply revisions` shows when it runs again, or which other stop still covers it")


def _print_stop(context: ClientContext, agent: str, response: StopAgentResponse) -> None:
    # Both lists are shortened together, because one name can be in each of them, on different Harnesses.
    names = shorten_names([*response.agents, *response.partly_withdrawn])
    stopped = names[: len(response.agents)]
    partly_withdrawn = names[len(response.agents) :]
    if context.output == "text":
        for line in _describe_stop(agent, stopped, partly_withdrawn, response):
            click.echo(printable(line))
    else:
        fields = {
            "stopped": stopped,
            "partlyWithdrawn": partly_withdrawn,
            "canceled": [MessageToDict(approval) for approval in response.canceled],
            "isTruncated": response.is_truncated,
        }
        click.echo(serialize_values(fields, context.output))
    if response.is_truncated:
        message = f"more waiting tasks are canceled than the {len(response.canceled)} that are listed"
        print_message("warning", message, "the audit log gets a `Task` line for each of them")


def _describe_stop(
    agent: str, stopped: list[str], partly_withdrawn: list[str], response: StopAgentResponse
) -> Iterator[str]:
    if stopped:
        yield f"stopped: {', '.join(stopped)}"
    else:
        yield f"stopped: {agent}, which no running agent has as a sub-agent"
    for name in partly_withdrawn:
        yield f"still running: {name}; only its revisions that have {agent} are withdrawn"
    for approval in response.canceled:
        owner = Owner(approval.creator, approval.end_user or None)
        tools = ", ".join(call.tool for call in approval.calls)
        request = f"the call to {tools}" if len(approval.calls) == 1 else f"the calls to {tools}"
        yield f"canceled: {request if tools else 'a question'} for {owner}, in {approval.agent_instance_id}"
