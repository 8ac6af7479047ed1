"""Test the status, reason and details of each API error over a real connection."""

from __future__ import annotations

from typing import Any

import grpc
import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_apply.model.errors import RefusedError, RpcReason, StatusCode, instance_not_found
from kagent_apply.model.instance import FailureReason, State
from tests.apply.server.fakes import STORE_DOWN, Fakes, instance, succeed, uuid
from tests.apply.server.serving import CALLS, Client
from tests.render.compiler.targets.wire import entry, number, text

CREATE: dict[str, Any] = {
    "namespace": "payments",
    "harness": "python-runtime",
    "agent_template": "triage",
    "request_id": "once",
}
NAME: dict[str, Any] = {"namespace": "payments", "agent_instance_id": uuid(1)}
VALID: dict[str, dict[str, Any]] = {
    "CreateAgentInstance": CREATE,
    "GetAgentInstance": NAME,
    "ListAgentInstances": {"namespace": "payments"},
    "SuspendAgentInstance": NAME,
    "ResumeAgentInstance": NAME,
    "DeleteAgentInstance": NAME,
    "ListRevisions": {"namespace": "payments"},
    "ListNamespaces": {},
    "UpdateInstance": NAME,
    "StopAgent": {"namespace": "payments", "agent_template": "triage"},
    "UndoStop": {"namespace": "payments", "agent_template": "triage"},
}
INVALID: list[tuple[str, dict[str, Any], list[str]]] = [
    ("CreateAgentInstance", {}, ["namespace", "harness", "agent_template", "request_id"]),
    ("CreateAgentInstance", {**CREATE, "namespace": "Payments"}, ["namespace"]),
    ("CreateAgentInstance", {**CREATE, "harness": "../x"}, ["harness"]),
    ("CreateAgentInstance", {**CREATE, "agent_template": "a" * 254}, ["agent_template"]),
    ("CreateAgentInstance", {**CREATE, "request_id": " once"}, ["request_id"]),
    ("CreateAgentInstance", {**CREATE, "request_id": "é" * 65}, ["request_id"]),
    ("GetAgentInstance", {**NAME, "agent_instance_id": "1"}, ["agent_instance_id"]),
    ("GetAgentInstance", {"namespace": uuid(1)}, ["agent_instance_id"]),
    ("ListAgentInstances", {"namespace": "payments", "page": {"limit": 101}}, ["page.limit"]),
    ("ListAgentInstances", {"namespace": "payments", "page": {"limit": -1}}, ["page.limit"]),
    ("ListAgentInstances", {"namespace": "payments", "page": {"page_token": "x"}}, ["page.page_token"]),
    ("ListAgentInstances", {"namespace": "payments", "match_labels": {"a b": "c"}}, ["match_labels"]),
    ("SuspendAgentInstance", {}, ["namespace", "agent_instance_id"]),
    ("ResumeAgentInstance", {}, ["namespace", "agent_instance_id"]),
    ("DeleteAgentInstance", {}, ["namespace", "agent_instance_id"]),
    ("ListRevisions", {"namespace": "a/b"}, ["namespace"]),
    ("ListRevisions", {"page": {"limit": 101}}, ["page.limit"]),
    ("StopAgent", {}, ["namespace", "agent_template"]),
    ("UndoStop", {"namespace": "payments", "agent_template": "a/b"}, ["agent_template"]),
]


def _id(case: tuple[str, dict[str, Any], list[str]]) -> str:
    return f"{case[0]}-{'-'.join(case[2])}"


@pytest.mark.parametrize("case", INVALID, ids=_id)
def test_every_invalid_field_is_named(
    fakes: Fakes, client: Client, case: tuple[str, dict[str, Any], list[str]]
) -> None:
    name, fields, faulty = case
    reply = client.call(name, **fields)
    assert reply.code == "INVALID_ARGUMENT"
    violations = reply.details["BadRequest"].field_violations
    assert [found.field for found in violations] == faulty
    assert reply.text == "; and ".join(found.description for found in violations)
    assert reply.details["ErrorInfo"].reason == "INVALID_REQUEST"
    assert fakes.operations.calls == []


def test_all_creators_requires_permission(fakes: Fakes, client: Client) -> None:
    fakes.policy.forbidden = {"all-creators"}
    reply = client.call("ListAgentInstances", namespace="payments", all_creators=True)
    assert reply.code == "PERMISSION_DENIED"
    assert "`--policy`" in reply.details["ErrorInfo"].metadata["hint"]


OPERATIONS = [f"{verb}AgentInstance" for verb in ("Create", "Suspend", "Resume", "Delete")]


@pytest.mark.parametrize(
    "kept",
    [None, instance(creator="bob"), instance(state=State.DELETED)],
    ids=["missing", "unowned", "deleted"],
)
def test_missing_deleted_and_unowned_instances_look_alike(fakes: Fakes, client: Client, kept: Any) -> None:
    fakes.store.rows = {kept.id: kept} if kept else {}
    fakes.policy.forbidden = {"all-creators"}
    reply = client.call("GetAgentInstance", **NAME)
    assert reply.code == "NOT_FOUND"
    assert reply.text == instance_not_found().text
    assert reply.details["ErrorInfo"].reason == "INSTANCE_NOT_FOUND"


@pytest.mark.parametrize(
    "status", ["NOT_FOUND", "ALREADY_EXISTS", "FAILED_PRECONDITION", "ABORTED", "UNAVAILABLE"]
)
@pytest.mark.parametrize("name", OPERATIONS)
def test_operation_error_is_passed_through(fakes: Fakes, client: Client, name: str, status: str) -> None:
    def act(*_: object) -> Any:
        raise RefusedError(
            RpcReason.OPERATION_IN_PROGRESS,
            "another operation is running",
            "retry later",
            status=StatusCode(status),
        )

    fakes.operations.act = act
    reply = client.call(name, **VALID[name])
    assert (reply.code, reply.details["ErrorInfo"].reason) == (status, "OPERATION_IN_PROGRESS")
    assert reply.text == "another operation is running; retry later"
    assert reply.details["ErrorInfo"].metadata["hint"] == "retry later"


def test_failure_reason_is_passed_through(fakes: Fakes, client: Client) -> None:
    def act(*_: object) -> Any:
        raise RefusedError(FailureReason.ACTOR_MISSING, "the actor is gone", "delete it")

    fakes.operations.act = act
    assert client.call("ResumeAgentInstance", **NAME).details["ErrorInfo"].reason == "ActorMissing"


@pytest.mark.parametrize("name", ["GetAgentInstance", "ListAgentInstances", "ListNamespaces"])
def test_store_error_is_internal(fakes: Fakes, client: Client, name: str) -> None:
    fakes.store.down = STORE_DOWN
    reply = client.call(name, **VALID[name])
    assert (reply.code, reply.details["ErrorInfo"].reason) == ("INTERNAL", "DATABASE_FAILED")
    assert reply.text.startswith(f"{STORE_DOWN}; ")


@pytest.mark.parametrize(
    "bug",
    [KeyError("a secret"), RefusedError(RpcReason.INTERNAL, "a secret", "")],
    ids=["handler", "operation"],
)
def test_bug_returns_incident_id_without_exception_text(fakes: Fakes, client: Client, bug: Exception) -> None:
    def act(*_: object) -> Any:
        raise bug

    fakes.operations.act = act
    reply = client.call("CreateAgentInstance", **CREATE)
    assert reply.code == "INTERNAL"
    assert uuid(99) in reply.text
    assert reply.details["RequestInfo"].request_id == uuid(99) == fakes.records.last.incident
    assert fakes.records.last.cause.startswith(type(bug).__name__)
    assert " at kagent_apply.server.instances:" in fakes.records.last.cause
    assert "a secret" in fakes.records.last.cause
    assert "secret" not in reply.text


NOT_MESSAGES = [b"\xff", b"\x0a\xff", text(1, "payments")[:-1], b"\x0a\x02\xff\xfe"]


@pytest.mark.parametrize("data", NOT_MESSAGES, ids=["no field", "too short", "cut off", "no UTF-8"])
@pytest.mark.parametrize("name", [name for name in CALLS if VALID[name]])  # Requests that have fields.
def test_rejects_undecodable_request(client: Client, name: str, data: bytes) -> None:
    reply = client.send(name, data)
    assert reply.code == "INVALID_ARGUMENT"
    assert reply.details["ErrorInfo"].reason == "MALFORMED_REQUEST"


@pytest.mark.parametrize(
    ("field", "data"),
    [
        ("agent_template", text(5, "triage")),
        ("harness", text(6, "python-runtime")),
        ("harness", number(6, 1)),
    ],
)
def test_rejects_unsupported_filter(client: Client, field: str, data: bytes) -> None:
    reply = client.send("ListAgentInstances", text(1, "payments") + data)
    assert reply.code == "INVALID_ARGUMENT"
    assert [violation.field for violation in reply.details["BadRequest"].field_violations] == [field]


def test_ignores_other_unknown_fields(client: Client) -> None:
    assert client.send("ListAgentInstances", text(1, "payments") + text(77, "x")).code == "OK"


def test_rejects_oversized_request(client: Client) -> None:
    data = text(1, "payments") + entry(2, "a", "b" * (5 << 20))
    assert client.send("ListAgentInstances", data).code == "RESOURCE_EXHAUSTED"


@pytest.mark.parametrize("header", ["Basic YTpi", "Bearer", "Bearer a b", "bearer"])
def test_rejects_malformed_authorization(fakes: Fakes, client: Client, header: str) -> None:
    reply = client.send("ListAgentInstances", text(1, "payments"), metadata=(("authorization", header),))
    assert reply.code == "UNAUTHENTICATED"
    assert "`authorization`" in reply.text
    assert "YTpi" not in repr(fakes.records.last)


def test_rejects_two_tokens(client: Client) -> None:
    two = (("authorization", "Bearer ann"), ("authorization", "Bearer bob"))
    assert client.send("ListAgentInstances", text(1, "payments"), metadata=two).code == "UNAUTHENTICATED"


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("kagent.api.v1alpha1.CheckpointService/Whatever", "this CheckpointService"),
        ("kagent.api.v1alpha1.AgentInstanceService/RenameAgentInstance", "this AgentInstanceService"),
        ("kagent.api.v1alpha1.Other/Call", "the server has no such method"),
    ],
)
def test_unimplemented_method(client: Client, path: str, expected: str) -> None:
    with pytest.raises(grpc.RpcError) as caught:
        client.channel.unary_unary(f"/{path}")(b"", timeout=60)
    assert caught.value.code().name == "UNIMPLEMENTED"
    assert caught.value.details().startswith(expected)


def test_limit_error_has_retry_info(fakes: Fakes, client: Client) -> None:
    fakes.limiter.full = {"bob"}
    reply = client.call("GetAgentInstance", token="bob", **NAME)
    assert (reply.code, reply.text) == ("RESOURCE_EXHAUSTED", "too many calls; wait")
    assert reply.details["RetryInfo"].retry_delay.ToTimedelta().total_seconds() == 1.5
    assert fakes.policy.calls == []


def test_rpc_counts_against_limits_while_running(fakes: Fakes, client: Client) -> None:
    def act(*args: Any) -> Any:
        assert fakes.limiter.inside == ["ann"]
        return succeed(*args)

    fakes.operations.act = act
    assert client.call("CreateAgentInstance", **CREATE).code == "OK"
    client.call("GetAgentInstance", token="nobody", **NAME)
    assert (fakes.limiter.inside, fakes.limiter.seen) == ([], ["ann"])


def test_error_wording(fakes: Fakes, client: Client, snapshot: SnapshotAssertion) -> None:
    fakes.policy.forbidden = {"delete", "all-creators"}
    replies = [
        client.call("GetAgentInstance"),
        client.call("GetAgentInstance", **NAME),
        client.call("DeleteAgentInstance", **NAME),
        client.call("ListAgentInstances", namespace="payments", all_creators=True),
        client.send("ListAgentInstances", b"\xff"),
        client.send("ListAgentInstances", text(1, "payments") + text(5, "triage")),
    ]
    assert [reply.text for reply in replies] == snapshot
