"""Decide who may answer a request for approval, where the policy has `requireApprover`.

The creator of a conversation may deny any call, but may approve only those that the policy excepts. The
others need an approver who is a second person. Both are checked when an answer arrives, so a new requirement
also covers the tasks that are already waiting.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Final

from a2a.types.a2a_pb2 import Message

from kagent_apply.model.errors import RefusedError, RpcReason
from kagent_apply.model.owner import Owner
from kagent_apply.server.auth.model import Authorizer
from kagent_runtime.protocol.approvals import ToolCall, read_decisions

APPROVER_REQUIRED: Final = partial(
    RefusedError,
    RpcReason.APPROVER_REQUIRED,
    "someone else must approve this tool call",
    "the task keeps waiting; ask an approver to run `kagent-apply approvals`, or deny the call",
)
_DENIAL_NOT_RECORDED: Final = partial(
    RefusedError,
    RpcReason.APPROVER_REQUIRED,
    "your answer was not recorded, not even its denials, because someone else must approve one of the calls",
    "an approver can still let every waiting call run; to prevent that, deny them all",
)


def needs_approver(authorizer: Authorizer, namespace: str, calls: Sequence[ToolCall]) -> bool:
    """Return whether any of the calls needs a second person."""
    return any(authorizer.needs_approver(namespace, call.name) for call in calls)


def check_creators_answer(
    authorizer: Authorizer, namespace: str, answer: Message, waiting: Sequence[ToolCall]
) -> None:
    """Raise `RefusedError` if the answer of a conversation's creator approves what needs a second person."""
    if not waiting:
        return  # The agent has asked an ordinary question.
    # The runtime reads an answer with the same function, so no form of approval gets past this one.
    approved = [decision.call for decision in read_decisions(answer, waiting) if decision.approved]
    if not needs_approver(authorizer, namespace, approved):
        return
    # We store no part of an answer, so the creator must not believe that a denied call has been stopped.
    if len(approved) < len(waiting):
        raise _DENIAL_NOT_RECORDED()
    raise APPROVER_REQUIRED()


def is_second_person(approver: Owner, creator: Owner, oidc_prefix: str) -> bool:
    """Return whether an approver and a creator have no name in common, as a subject or as an end user.

    `maria via portal` and `oidc:Maria` may be one person. So may two users of one application, because
    whoever has its token can name them both.
    """
    return _list_spellings(approver, oidc_prefix).isdisjoint(_list_spellings(creator, oidc_prefix))


def _list_spellings(owner: Owner, oidc_prefix: str) -> set[str]:
    spellings = set()
    for name in owner.subject, owner.end_user:
        if name is None:
            continue
        # A name can begin like the prefix by chance, so it counts both with and without it.
        spellings.add(name.casefold())
        spellings.add(name.casefold().removeprefix(oidc_prefix.casefold()))
    return spellings
