"""Test that the API states what the server knows, so that no client has to copy the policy or guess."""

from __future__ import annotations

import json
from functools import partial
from typing import Any

import pytest
from google.protobuf.json_format import MessageToDict

from kagent_apply.api.answers import NEEDS_APPROVER_KEY
from kagent_runtime.protocol.approvals import pending_calls
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.server.a2a_calls import BINDINGS, HTTP, message
from tests.apply.server.auth.company import AGENT, Company, rule

RULES = (
    rule("*", subjects=["rep"]),
    rule("*", subjects=["portal"], endUsers=["ann"], agents=[AGENT]),
    rule("approve", subjects=["lead"]),
    rule("* all-creators", subjects=["operator"]),
)
REQUIRED = [{"namespaces": [NAMESPACE], "exceptTools": ["email"]}]


@pytest.fixture(autouse=True)
def policy(company: Company) -> None:
    company.set_policy(*RULES, requireApprover=REQUIRED)


def read_mark(status: Any) -> Any:
    return status["message"]["metadata"].get(NEEDS_APPROVER_KEY)


@pytest.mark.parametrize("binding", BINDINGS)
def test_every_reply_names_the_calls_that_need_an_approver(company: Company, binding: str) -> None:
    rep = company.caller("rep", binding, AGENT)
    first = message("call refund email")
    *_, last = rep.stream("SendStreamingMessage", message=first)
    update = last["statusUpdate"]
    task = company.client("rep").get_task(NAMESPACE, update["contextId"], update["taskId"])
    refund, _ = pending_calls(task.status)
    statuses = [
        update["status"],
        rep.call("SendMessage", message=first)["task"]["status"],
        rep.call("GetTask", id=task.id)["status"],
        rep.call("SubscribeToTask", id=task.id)["task"]["status"],
        rep.call("ListTasks", contextId=task.context_id)["tasks"][0]["status"],
    ]
    for status in statuses:
        assert read_mark(status) == [refund.id]
        assert status["message"]["parts"][0]["text"].count("Only an approver") == 1


def test_mark_follows_the_policy_while_a_task_waits(company: Company) -> None:
    task = company.start("rep", "call email")
    assert read_mark(MessageToDict(task.status)) is None
    rep = company.caller("rep", "GRPC", AGENT)
    company.set_policy(*RULES, requireApprover=[{"namespaces": [NAMESPACE]}])
    assert read_mark(rep.call("GetTask", id=task.id)["status"]) == [pending_calls(task.status)[0].id]
    company.set_policy(*RULES, requireApprover=REQUIRED)
    assert rep.call("GetTask", id=task.id)["status"] == MessageToDict(task.status)


@pytest.mark.parametrize(("tool", "is_offered"), [("refund", False), ("email", True)])
def test_send_offers_only_an_approval_that_the_policy_accepts(
    company: Company, tool: str, is_offered: bool
) -> None:
    instance_id = company.start("rep").context_id
    for text in f"call {tool}", "Hallo?", "approve":
        done = company.cli("rep", "send", instance_id, text)
        (call,) = pending_calls(company.client("rep").list_tasks(NAMESPACE, instance_id).tasks[0].status)
        assert done.status == 1
        assert (f"approve {call.id}" in done.err) is is_offered
        assert ("kagent-apply approvals" in done.err) is not is_offered
    assert company.cli("rep", "send", instance_id, "deny").out == f"{tool}=False\n"


def test_application_reads_only_its_agents_cards_without_an_end_user(company: Company) -> None:
    def get_card(who: str, name: str) -> int:
        caller = company.caller(who, "HTTP+JSON", name)
        return HTTP.get(f"{caller.url}/.well-known/agent-card.json", headers=caller.headers).status_code

    assert get_card("portal", AGENT) == 200
    assert get_card("portal", "incident-coordinator") == 403
    assert get_card("portal", company.start("portal+ann").context_id) == 403
    assert get_card("portal+unlisted", AGENT) == 403
    assert get_card("bot", AGENT) == 403
    for revoked in rule("*", endUsers=[]), rule("update", endUsers=["*"]):
        company.set_policy(revoked | {"subjects": ["portal"]})
        assert get_card("portal", AGENT) == 403


def test_only_an_operator_is_told_that_a_conversation_is_private(company: Company) -> None:
    task = company.start("portal+ann")
    assert "PERMISSION_DENIED" in company.cli("operator", "transcript", task.context_id).err
    client = company.client("portal+ann")
    checkpoint = client.create_checkpoint(NAMESPACE, task.context_id)
    assert "PERMISSION_DENIED" in company.cli("operator", "fork", checkpoint.id, "-n", NAMESPACE).err
    for name in AGENT, task.context_id:
        assert company.caller("operator", "GRPC", name).reason("GetTask", id=task.id) == "NOT_ALLOWED"
        assert company.caller("rep", "GRPC", name).reason("GetTask", id=task.id).endswith("NOT_FOUND")
    client.delete(NAMESPACE, task.context_id)
    for name in AGENT, task.context_id:
        assert company.caller("operator", "GRPC", name).reason("GetTask", id=task.id).endswith("NOT_FOUND")


def test_last_use_is_the_creators_latest_task(company: Company) -> None:
    client = company.client("portal+ann")
    create = partial(client.create, NAMESPACE, harness=HARNESS, template=AGENT, request_id="used")
    created = create()
    assert created.used_at == created.created_at
    instance_id = created.id
    client.send(NAMESPACE, instance_id, "Hallo")
    used_at = client.send(NAMESPACE, instance_id, "Noch einmal").status.timestamp
    assert create().used_at == used_at
    assert company.client("operator").suspend(NAMESPACE, instance_id).used_at == used_at
    assert client.get(NAMESPACE, instance_id).used_at == used_at
    listed = json.loads(company.cli("portal+ann", "list", "-o", "json").out)["agentInstances"]
    assert {item["id"]: item["usedAt"] for item in listed}[instance_id] == used_at.ToJsonString()


def test_question_that_is_too_large_for_a_page_of_tasks_is_listed_too(company: Company) -> None:
    tool = "refund" * 2000
    task = company.start("rep", f"call {tool}")
    listed = {each.agent_instance_id: each for each in company.client("lead").list_approvals().approvals}
    assert listed[task.context_id].calls[0].tool == tool
