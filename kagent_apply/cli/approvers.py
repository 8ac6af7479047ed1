"""The `approvals` command, with which an approver sees and decides the tool calls of other people."""

from __future__ import annotations

import json
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING

import click

from kagent_apply.api.gitops.v1alpha1.approvals_pb2 import Approval, ListApprovalsResponse
from kagent_apply.api.names import format_candidates
from kagent_apply.cli.names import matches_id
from kagent_apply.cli.options import ClientContext, client_command
from kagent_apply.cli.resources import format_age
from kagent_apply.errors import ConfigError, RequestError
from kagent_apply.model.owner import Owner
from kagent_common.legible import escape_misleading
from kagent_render.common.diagnostics.printable import printable

if TYPE_CHECKING:
    from kagent_runtime.protocol.approvals import ToolCall


@client_command("approvals")
@click.argument("instance_id", metavar="[ID]", required=False)
@click.argument("answer", required=False)
@click.option(
    "--share-reason",
    is_flag=True,
    help="Give a denial's REASON to the model and the user. By default, it is neither sent nor stored.",
)
def approvals(
    context: ClientContext, instance_id: str | None, answer: str | None, share_reason: bool
) -> None:
    """List the tool calls that wait for an approver, or decide those of the instance ID.

    You need the verb `approve`, and never see your own requests. ANSWER must name the calls, so that it
    cannot reach one that you have not seen:

    \b
      approve CALL...        approve these calls, and deny the instance's others
      deny CALL... [REASON]  deny the instance's calls, all of which you must name

    \b
    Example:
      kagent-apply approvals ff5a3f57 'approve 21c5c2a6'
    """  # noqa: D301
    requests: Sequence[Approval] = context.client.list_approvals(context.namespace).approvals
    if instance_id is not None:
        requests = [_choose_request(requests, instance_id)]
    if answer is not None:
        _decide(context, requests[0], answer, share_reason=share_reason)
        return
    text = "\n\n".join(_format_request(request) for request in requests)
    if requests or context.output != "text":
        context.print_response(ListApprovalsResponse(approvals=requests), lambda _screen: text)
    context.print_list_notes(requests, False, "no tool call is waiting for your approval")


def _choose_request(requests: Sequence[Approval], instance_id: str) -> Approval:
    matches = [request for request in requests if matches_id(instance_id, request.agent_instance_id)]
    if not matches:
        raise RequestError(
            f"no request that you may decide matches `{printable(instance_id)}` (NOT_FOUND)",
            "run `kagent-apply approvals` to see what you may decide; you cannot decide your own requests,"
            " decided ones, or those of a suspended or withdrawn instance",
            code="NOT_FOUND",
            reason="INSTANCE_NOT_FOUND",
        )
    if len(matches) > 1:
        candidates = format_candidates([request.agent_instance_id for request in matches])
        raise ConfigError(f"`{instance_id}` matches {len(matches)} instances", candidates)
    return matches[0]


def _decide(context: ClientContext, request: Approval, answer: str, *, share_reason: bool) -> None:
    from kagent_apply.api.answers import (
        names_calls,
        parse_answer,
    )  # Imported late, for --help without extras.

    calls = _read_calls(request)
    decisions = parse_answer(answer, calls)
    # The list that the approver has read may be old. A plain `approve` would apply to whatever waits now.
    if not decisions or not names_calls(answer, calls):
        ids = printable(" ".join(call.id for call in calls))
        hint = (
            f"read them with `kagent-apply approvals {request.agent_instance_id}`, then answer"
            f" `approve {ids}` or `deny {ids} [REASON]`"
        )
        if len(calls) > 1:
            hint += "; to deny only some calls, approve the others"
        raise ConfigError("the answer must name the calls that it approves, or deny all of them by ID", hint)
    context.client.decide_approval(
        request.namespace, request.agent_instance_id, decisions, share_reason=share_reason
    )
    for decision in decisions:
        verdict = "approved" if decision.approved else "denied"
        click.echo(escape_misleading(f"{verdict} {decision.call.id} {decision.call.name}"), err=True)
    if not share_reason and any(decision.reason for decision in decisions):
        click.echo(
            "note: your reason was neither sent nor stored;"
            " with `--share-reason`, the model and the user read it",
            err=True,
        )


def _read_calls(request: Approval) -> list[ToolCall]:
    from kagent_runtime.protocol.approvals import ToolCall  # Imported late, for --help without extras.

    calls = []
    for call in request.calls:
        calls.append(
            ToolCall(
                call_id="",
                name=call.tool,
                arguments=json.loads(call.args_json),
                agent=call.sub_agent,
                id=call.id,
                server=call.server,
                not_sent_reason=call.not_sent_reason,
            )
        )
    return calls


def _format_request(request: Approval) -> str:
    from kagent_apply.cli.approvals import format_call  # Imported late, for --help without extras.

    agent = f"{request.namespace}/{request.agent_template}"
    owner = Owner(request.creator, request.end_user or None)
    age = format_age(request.requested_at, datetime.now(UTC))
    lines = [escape_misleading(f"{request.agent_instance_id}  {agent}  for {owner}  {age} ago")]
    lines += [format_call(call) for call in _read_calls(request)]
    return "\n".join(lines)
