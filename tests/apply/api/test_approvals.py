"""Pin the wire format of ApprovalService, which is also all that an approver can learn of a conversation."""

from __future__ import annotations

from kagent_apply.api.gitops.v1alpha1 import approvals_pb2

FIELDS = {
    "Approval": "namespace=1 agent_instance_id=2 agent_template=3 revision=4 creator=5 end_user=6"
    " requested_at=7 calls=8",
    "ApprovalCall": "id=1 server=2 tool=3 sub_agent=4 args_json=5 not_sent_reason=6",
    "ListApprovalsRequest": "namespace=1 page=2",
    "ListApprovalsResponse": "approvals=1 page=2",
    "CallDecision": "call_id=1 approved=2 reason=3",
    "DecideApprovalRequest": "namespace=1 agent_instance_id=2 decisions=3 request_id=4 share_reason=5",
    "DecideApprovalResponse": "",
}


def test_field_numbers() -> None:
    found = {}
    for name, message in approvals_pb2.DESCRIPTOR.message_types_by_name.items():
        found[name] = " ".join(f"{field.name}={field.number}" for field in message.fields)
    assert found == FIELDS
