"""Test the responses of successful RPCs, and the calls that handlers make."""

from __future__ import annotations

from typing import Any

import pytest
from google.protobuf.json_format import MessageToDict

from kagent_apply.api.gitops.v1alpha1.revisions_pb2 import ListRevisionsResponse
from kagent_apply.api.v1alpha1.common_pb2 import PageResponse
from kagent_apply.model.instance import (
    AgentName,
    FailureReason,
    InstanceFailure,
    InstanceName,
    LifecycleStatus,
    Operation,
    State,
)
from kagent_apply.model.requests import CreateRequest, encode_page_token
from kagent_apply.revisions.status import PairStatus
from tests.apply.server.fakes import AGENT, NOW, Fakes, instance, uuid
from tests.apply.server.serving import Client

NAME: dict[str, Any] = {"namespace": "payments", "agent_instance_id": uuid(1)}
AUTHORITY = f"ai-{uuid(1)}.payments.actors.resources.substrate.ate.dev"
READY = {
    "id": uuid(1),
    "namespace": "payments",
    "creator": "ann",
    "harness": {"namespace": "payments", "name": "python-runtime"},
    "agent_template": {"namespace": "payments", "name": "triage"},
    "prepared_revision": "sha256:" + "0" * 64,
    "a2a_authority": AUTHORITY,
    "state": "AGENT_INSTANCE_STATE_READY",
    "created_at": "2026-09-01T12:00:00Z",
    "updated_at": "2026-09-01T12:00:01Z",
    "labels": {"team": "a"},
}


def to_dict(message: Any) -> Any:
    return MessageToDict(message, preserving_proto_field_name=True)


def test_get_returns_all_fields(fakes: Fakes, client: Client) -> None:
    fakes.store.rows = {uuid(1): instance()}
    expected = READY | {"used_at": READY["updated_at"]}
    assert to_dict(client.call("GetAgentInstance", **NAME).message) == {"agent_instance": expected}


def test_instance_id_is_normalized(fakes: Fakes, client: Client) -> None:
    fakes.store.rows = {uuid(1): instance()}
    spelled: dict[str, Any] = {**NAME, "agent_instance_id": f"urn:uuid:{uuid(1).upper()}"}
    assert client.call("GetAgentInstance", **spelled).message.agent_instance.id == uuid(1)


FAILURE = InstanceFailure(FailureReason.ACTOR_MISSING, "the actor is gone")


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        (LifecycleStatus(State.CREATING, Operation.CREATE, 1), {"state": "CREATING", "operation": "CREATE"}),
        (LifecycleStatus(State.READY, Operation.SUSPEND, 2), {"state": "READY", "operation": "SUSPEND"}),
        (LifecycleStatus(State.SUSPENDED), {"state": "SUSPENDED"}),
        (LifecycleStatus(State.FAILED, failure=FAILURE), {"state": "FAILED"}),
        (LifecycleStatus(State.DELETING, Operation.DELETE, 3), {"state": "DELETING", "operation": "DELETE"}),
    ],
    ids=lambda value: value.state.name if isinstance(value, LifecycleStatus) else "",
)
def test_get_reports_state_operation_and_failure(
    fakes: Fakes, client: Client, status: LifecycleStatus, expected: dict[str, str]
) -> None:
    fakes.store.rows = {uuid(1): instance(status=status)}
    fields = to_dict(client.call("GetAgentInstance", **NAME).message)["agent_instance"]
    found = {key: fields[key].rpartition("_")[2] for key in ("state", "operation") if key in fields}
    assert found == expected
    assert ("failure" in fields) == (status.failure is not None)
    assert bool(fields.get("a2a_authority")) == (status.state in (State.READY, State.SUSPENDED))


def test_create_uses_caller_as_creator(fakes: Fakes, client: Client) -> None:
    fields: dict[str, Any] = {"namespace": "payments", "harness": "python-runtime"}
    reply = client.call(
        "CreateAgentInstance", token="bob", agent_template="triage", request_id="once", **fields
    )
    ((operation, creator, request, _),) = fakes.operations.calls
    assert (operation, creator, request) == ("create", "bob", CreateRequest(AGENT, "once"))
    assert to_dict(reply.message)["agent_instance"] == READY | {
        "creator": "bob",
        "used_at": READY["created_at"],
    }


@pytest.mark.parametrize(
    ("name", "state"), [("Suspend", State.SUSPENDED), ("Resume", State.READY), ("Delete", State.DELETED)]
)
def test_lifecycle_rpcs_call_operations(fakes: Fakes, client: Client, name: str, state: State) -> None:
    reply = client.call(f"{name}AgentInstance", **NAME)
    ((operation, creator, request, _),) = fakes.operations.calls
    assert (operation, creator, request) == (name.lower(), "ann", InstanceName("payments", uuid(1)))
    assert reply.message.agent_instance.state == state


def test_deleted_instance_has_no_revision_or_address(fakes: Fakes, client: Client) -> None:
    fields = client.call("DeleteAgentInstance", **NAME).message.agent_instance
    assert (fields.prepared_revision, fields.a2a_authority) == ("", "")
    assert fields.id == uuid(1)


def make_instances(*numbers: int, **changes: Any) -> dict[str, Any]:
    return {uuid(number): instance(number, **changes) for number in numbers}


def test_list_pagination(fakes: Fakes, client: Client) -> None:
    fakes.store.rows = make_instances(*range(1, 6))
    found, token, pages = [], "", 0
    while pages == 0 or token:
        page = {"limit": 2, "page_token": token}
        reply = client.call("ListAgentInstances", namespace="payments", page=page).message
        found += [item.id for item in reply.agent_instances]
        token, pages = reply.page.next_page_token, pages + 1
    assert (found, pages) == ([uuid(number) for number in range(1, 6)], 3)


def test_full_last_page_has_no_token(fakes: Fakes, client: Client) -> None:
    fakes.store.rows = make_instances(1, 2)
    reply = client.call("ListAgentInstances", namespace="payments", page={"limit": 2}).message
    assert (len(reply.agent_instances), reply.page.next_page_token) == (2, "")


def test_default_page_size(fakes: Fakes, client: Client) -> None:
    fakes.store.rows = make_instances(*range(1, 60))
    reply = client.call("ListAgentInstances", namespace="payments").message
    assert len(reply.agent_instances) == 50
    assert reply.page.next_page_token == encode_page_token(uuid(50))


def test_list_filters_by_creator_and_labels(fakes: Fakes, client: Client) -> None:
    fakes.store.rows = {
        **make_instances(1),
        **make_instances(2, creator="bob"),
        **make_instances(3, labels={"team": "b"}),
    }
    for fields, expected in (
        ({}, [1, 3]),
        ({"all_creators": True}, [1, 2, 3]),
        ({"all_creators": True, "match_labels": {"team": "a"}}, [1, 2]),
    ):
        reply = client.call("ListAgentInstances", namespace="payments", **fields).message
        assert [item.id for item in reply.agent_instances] == [uuid(number) for number in expected]


def pair(namespace: str, template: str, problem: str = "") -> PairStatus:
    return PairStatus(AgentName(namespace, "h", template), "sha256:1", "sha256:2", "c" * 40, problem)


def test_list_revisions_paginates_permitted_namespaces(fakes: Fakes, client: Client) -> None:
    fakes.revisions.listed = [
        pair("a", "x", "it does not verify"),
        pair("a", "y"),
        pair("b", "x"),
        pair("c", "x"),
    ]
    fakes.revisions.ref_problem = "the ref cannot be read"
    fakes.policy.forbidden = {"b"}
    first = client.call("ListRevisions", page={"limit": 2}).message
    assert to_dict(first)["pairs"][0] == {
        "namespace": "a",
        "harness": "h",
        "agent_template": "x",
        "serving": "sha256:1",
        "committed": "sha256:2",
        "commit": "c" * 40,
        "problem": "it does not verify",
    }
    assert first.problem == "the ref cannot be read"
    second = client.call("ListRevisions", page={"page_token": first.page.next_page_token}).message
    assert [(item.namespace, item.agent_template) for item in second.pairs] == [("c", "x")]
    assert second.page.next_page_token == ""
    assert [item.agent_template for item in client.call("ListRevisions", namespace="a").message.pairs] == [
        "x",
        "y",
    ]


@pytest.mark.parametrize("listed", [[pair("a", "x")], []], ids=["a pair", "nothing"])
def test_ref_problem_requires_list_permission(fakes: Fakes, client: Client, listed: list[PairStatus]) -> None:
    fakes.revisions.listed = listed
    fakes.revisions.ref_problem = "the ref of `https://git.example.com/agents` cannot be read"
    fakes.policy.forbidden = {"bob"}
    assert client.call("ListRevisions", token="ann").message.problem == fakes.revisions.ref_problem
    assert client.call("ListRevisions", token="bob").message == ListRevisionsResponse(page=PageResponse())


def test_completed_rpc_is_recorded(fakes: Fakes, client: Client) -> None:
    client.call("GetAgentInstance", token="bob", **NAME)
    record = fakes.records.last
    assert record.method == "AgentInstanceService/GetAgentInstance"
    assert record.caller is not None
    assert (record.status, record.caller.subject, record.verb) == ("NOT_FOUND", "bob", "get")
    assert (record.namespace, record.name) == ("payments", uuid(1))
    assert record.peer.startswith("ipv4:127.0.0.1:")
    assert record.started_at == NOW


@pytest.mark.parametrize("namespace", ["", "payments"])
def test_list_revisions_is_recorded_with_list_verb(fakes: Fakes, client: Client, namespace: str) -> None:
    client.call("ListRevisions", namespace=namespace)
    record = fakes.records.last
    assert (record.verb, record.namespace) == ("list", namespace)
