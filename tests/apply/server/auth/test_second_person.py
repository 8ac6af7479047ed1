"""Test the rules for a second person in the cases that the shared test server is not configured for."""

from __future__ import annotations

import pytest
from a2a.types.a2a_pb2 import Message, Part

from kagent_apply.model.errors import RefusedError
from kagent_apply.model.owner import Owner
from kagent_apply.server.auth.policy import AccessPolicy, ApproverRequirement
from kagent_apply.server.second_person import check_creators_answer, is_second_person
from kagent_runtime.protocol.approvals import Decision, ToolCall, answer_message

POLICY = AccessPolicy((), (ApproverRequirement(frozenset({"billing"}), frozenset()),))


@pytest.mark.parametrize(
    ("prefix", "creator", "approver"),
    [("SSO:", "maria", "SSO:maria"), ("oidc:", "OIDC:x", "oidc:oidc:x")],
)
def test_case_of_a_prefix_hides_no_name(prefix: str, creator: str, approver: str) -> None:
    assert not is_second_person(Owner(approver), Owner("portal", creator), prefix)
    assert is_second_person(Owner(f"{prefix}noah"), Owner("portal", creator), prefix)


def test_only_an_answer_to_tool_calls_is_checked() -> None:
    check_creators_answer(POLICY, "billing", Message(parts=[Part(text="Die blaue, bitte.")]), [])
    call = ToolCall("1", "refund", {})
    with pytest.raises(RefusedError):
        check_creators_answer(POLICY, "billing", Message(parts=[Part(text="approve")]), [call])


@pytest.mark.parametrize("approves_email", [True, False])
def test_refusal_mentions_denials_only_if_there_were_some(approves_email: bool) -> None:
    calls = [ToolCall("1", "refund", {}), ToolCall("2", "email", {})]
    answer = answer_message([Decision(calls[0], True), Decision(calls[1], approves_email)])
    with pytest.raises(RefusedError) as refusal:
        check_creators_answer(POLICY, "billing", answer, calls)
    assert ("denials" in refusal.value.message) is not approves_email
