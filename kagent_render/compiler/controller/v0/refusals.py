"""Warn about the common mistakes for which kagent 0.10 refuses an Agent. Its old Pod then keeps running.

These rules were observed with kagent's CRD and reconciler. They are not all of its rules.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.compiler.controller.v0.model import CallNode, Use
from kagent_render.manifests.objects import admits_other_namespaces, get_list
from kagent_render.manifests.v0 import DECLARATIVE, DEFAULT_MODEL, OLD_VERSION

_Problems = Iterator[tuple[FieldPath, str, str]]


def find_refusals(members: Sequence[CallNode]) -> Iterator[Diagnostic]:
    """Check the first of `members`. The others are the agents that it calls."""
    agent = members[0].document
    if agent is None or agent.ref.api_version != OLD_VERSION or not members[0].get(*DECLARATIVE):
        return
    problems = list(_check_fields(members[0]))
    for use in members[0].uses:
        problems += _check_use(use) if use.referrer is agent else ()
    if any(agent in use.definitions for member in members for use in member.uses):
        problems.append(
            ((*DECLARATIVE, "tools"), "the agent calls itself, directly or through others", "break the cycle")
        )
    for field, message, hint in problems:
        yield agent.diagnostic(Reason.REFUSED_BY_KAGENT, field, message, hint=hint, severity=Severity.WARNING)


def _check_fields(agent: CallNode) -> _Problems:
    # The CRD describes a default, but the controller never applies it.
    if not agent.get(*DECLARATIVE, "modelConfig"):
        yield (
            DECLARATIVE,
            "the agent has no `modelConfig`",
            f"set `modelConfig: {DEFAULT_MODEL}`, or name your own",
        )
    if bool(agent.get(*DECLARATIVE, "systemMessage")) == bool(agent.get(*DECLARATIVE, "systemMessageFrom")):
        yield (
            DECLARATIVE,
            "the agent needs exactly one prompt",
            "set either `systemMessage` or `systemMessageFrom`",
        )


def _check_use(use: Use) -> _Problems:
    server = use.tool.get("mcpServer")
    for name in get_list(server, "requireApproval"):
        if name not in get_list(server, "toolNames"):
            message = f"`requireApproval` names `{name}`, which is not in `toolNames`"
            yield (*use.field[:-1], "requireApproval"), message, "list the tool in `toolNames` too"
    for target in use.definitions[:1]:
        if "systemMessageFrom" in use.field and not use.data(target):
            yield use.field, f"{use.kind} `{use.name}` lacks the prompt's key", "correct `key`, or add it"
        is_shared = admits_other_namespaces(target.value.get("spec"))
        if use.tool and target.ref.namespace != use.referrer.ref.namespace and not is_shared:
            message = f"{use.kind} `{use.name}` does not admit the namespace `{use.referrer.ref.namespace}`"
            yield (
                use.field,
                message,
                "refer to an Agent or RemoteMCPServer whose `allowedNamespaces` admits it",
            )
