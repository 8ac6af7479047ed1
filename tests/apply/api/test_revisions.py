"""Pin the wire format of RevisionService, so that existing clients keep working."""

from __future__ import annotations

import pytest

from kagent_apply.api.gitops.v1alpha1 import revisions_pb2

FIELDS = {
    "Pair": "namespace=1 harness=2 agent_template=3 serving=4 committed=5 commit=6 problem=7 last_failure=8"
    " capabilities=9 actor_templates=10 cluster_digest=11 slowdown=12",
    "HarnessCapabilities": "version=1 native_agent_tools=2 max_native_agent_depth=3 dedicated_agent_tools=4"
    " mcp_injection=5 streaming=6 interruption=7 input_required=8 approvals=9 input_modalities=10"
    " output_modalities=11 resume=12 checkpoint=13",
    "ActorTemplateStatus": "sandbox=1 name=2 spec_digest=3 uid=4 ready=5",
    "ListRevisionsRequest": "namespace=1 page=2 agent_template=3",
    "ListRevisionsResponse": "pairs=1 page=2 problem=3 allowed=4 stops=5 stops_problem=6",
    "ListNamespacesRequest": "",
    "ListNamespacesResponse": "namespaces=1 may_hide_namespaces=2",
    "UpdateInstanceRequest": "namespace=1 agent_instance_id=2 dry_run=3",
    "UpdateInstanceResponse": "previous_revision=1 revision=2",
    "StopAgentRequest": "namespace=1 agent_template=2",
    "StopAgentResponse": "agents=1 canceled=2 is_truncated=3 partly_withdrawn=4",
    "UndoStopRequest": "namespace=1 agent_template=2",
    "UndoStopResponse": "",
}


@pytest.mark.parametrize("message", FIELDS)
def test_field_numbers(message: str) -> None:
    found = revisions_pb2.DESCRIPTOR.message_types_by_name[message].fields
    assert " ".join(f"{field.name}={field.number}" for field in found) == FIELDS[message]


def test_service_methods() -> None:
    assert set(revisions_pb2.DESCRIPTOR.message_types_by_name) == set(FIELDS)
    service = revisions_pb2.DESCRIPTOR.services_by_name["RevisionService"]
    assert service.full_name == "kagent.gitops.v1alpha1.RevisionService"
    assert [call.name for call in service.methods] == [
        "ListRevisions",
        "ListNamespaces",
        "UpdateInstance",
        "StopAgent",
        "UndoStop",
    ]
