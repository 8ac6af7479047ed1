"""Test `requireApprover` and the verb `approve`, with tokens and with OIDC."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from a2a.types.a2a_pb2 import TASK_STATE_CANCELED, TASK_STATE_COMPLETED, TASK_STATE_INPUT_REQUIRED, Task

from kagent_apply import Decision, RequestError, ToolCall
from kagent_apply.api.gitops.v1alpha1.approvals_pb2 import Approval
from kagent_apply.cli.approvals import approval_text
from kagent_apply.server.policy_checks import check_policy
from kagent_runtime.protocol import SENDER_KEY, replay_events, reply_text
from kagent_runtime.protocol.approvals import EXTENSION, pending_calls
from tests.apply.cli.calling import call as run_command
from tests.apply.revisions.harness import NAMESPACE
from tests.apply.server.a2a_agent import write_access_file
from tests.apply.server.a2a_calls import BINDINGS, HTTP, message
from tests.apply.server.auth.company import AGENT, ARGUMENTS, Company, open_company, rule
from tests.polling import wait_until

CREATORS = rule("*", subjects=["rep", "lead", "oidc:ann", "oidc:oidc:x"])
RULES = (
    CREATORS,
    rule("* all-creators", subjects=["operator"]),
    rule("approve", groups=["leads", "oidc:leads"]),
    rule("* approve", subjects=["portal", "bot"], endUsers=["*"]),
)
REQUIRED = [{"namespaces": [NAMESPACE], "exceptTools": ["email"]}]


@pytest.fixture(autouse=True)
def _policy(company: Company) -> Iterator[None]:
    company.set_policy(*RULES, requireApprover=REQUIRED)
    company.ran.clear()
    yield
    company.set_policy(*RULES, requireApprover=REQUIRED)
    operator = company.client("operator")
    for instance in operator.list_instances(NAMESPACE, all_creators=True).agent_instances:
        operator.delete(NAMESPACE, instance.id)


def choose(task: Task, **approved: bool) -> list[Decision]:
    calls = pending_calls(task.status)
    return [Decision(call, approved[call.name]) for call in calls if call.name in approved]


def decide(company: Company, who: str, task: Task, decisions: list[Decision], **options: Any) -> str:
    """Return `OK`, or the reason why the decisions were refused."""
    try:
        company.client(who).decide_approval(NAMESPACE, task.context_id, decisions, **options)
    except RequestError as error:
        return error.reason
    return "OK"


def list_instances(company: Company, who: str) -> list[str]:
    return [approval.agent_instance_id for approval in company.client(who).list_approvals().approvals]


def follow(company: Company, who: str, task: Task) -> Task:
    return replay_events(company.client(who).wait_for_decision(NAMESPACE, task.context_id, task))


@pytest.mark.parametrize(
    ("creator", "approver", "name"),
    [("rep", "lead", "lead"), ("oidc:ann", "oidc:bea", "oidc:bea"), ("portal+ann", "bot+bea", "bea via bot")],
)
@pytest.mark.parametrize("sub_agent", ["", "gdpr"])
def test_second_person_sees_only_the_calls_and_signs_them(
    company: Company, creator: str, approver: str, name: str, sub_agent: str
) -> None:
    task = company.start(creator, f"Vertraulich: call {sub_agent}/refund")
    (call,) = pending_calls(task.status)
    with pytest.raises(RequestError) as refusal:
        company.client(creator).send(NAMESPACE, task.context_id, choose(task, refund=True))
    assert (refusal.value.code, refusal.value.reason) == ("PERMISSION_DENIED", "APPROVER_REQUIRED")

    instance = company.client(creator).get(NAMESPACE, task.context_id)
    expected = Approval(
        namespace=NAMESPACE,
        agent_instance_id=instance.id,
        agent_template=AGENT,
        revision=instance.prepared_revision,
        creator=instance.creator,
        end_user=instance.end_user,
        requested_at=task.status.timestamp,
    )
    arguments = json.dumps(ARGUMENTS)
    expected.calls.add(id=call.id, server="orders", tool="refund", sub_agent=sub_agent, args_json=arguments)
    assert list(company.client(approver).list_approvals().approvals) == [expected]

    assert decide(company, approver, task, choose(task, refund=True)) == "OK"
    assert reply_text(follow(company, creator, task)) == "refund=True"
    assert company.ran == ["refund"]
    assert not list_instances(company, approver)
    turn = company.client(creator).get_turn(NAMESPACE, task.context_id, task.id)
    assert turn["calls"][0]["approval"]["by"] == name
    (line,) = wait_until(lambda: [line for line in company.read_audit() if line.get("task") == task.id])
    assert line["approved"] == [{"server": "orders", "tool": "refund", "decidedBy": name}]


@pytest.mark.parametrize(
    ("creator", "approver"),
    [
        ("lead", "lead"),
        ("oidc:ann", "oidc:ann"),
        ("oidc:ann", "oidc:ANN"),
        ("oidc:ann", "bot+Ann"),
        ("lead", "oidc:lead"),
        ("portal+lead", "lead"),
        ("portal+lead", "oidc:Lead"),
        ("portal+OIDC:lead", "lead"),
        ("portal+oidc:x", "oidc:oidc:x"),
        ("portal+lead", "bot+lead"),
        ("portal+lead", "portal+lead2"),
    ],
)
def test_nobody_signs_their_own_request(company: Company, creator: str, approver: str) -> None:
    task = company.start(creator, "call refund")
    assert not list_instances(company, approver)
    assert decide(company, approver, task, choose(task, refund=True)) == "APPROVER_REQUIRED"
    assert list_instances(company, "lead2") == [task.context_id]


@pytest.mark.parametrize("binding", BINDINGS)
def test_creator_approves_in_no_form(company: Company, binding: str) -> None:
    task = company.start("rep", "call refund email")
    refund, email = pending_calls(task.status)
    decisions = [{"id": refund.id, "approved": True}, {"id": email.id, "approved": False}]
    payload = {EXTENSION: {"type": "tool_approval_response", "approvals": decisions}}
    answers: list[dict[str, Any]] = [
        message(" Approve\n"),
        message("yes") | {"metadata": {"kagent.dev/typed": True}},
        message(f"approve {refund.id}") | {"metadata": {"kagent.dev/typed": True}},
        message("deny") | {"metadata": payload},
        message("") | {"metadata": payload, "parts": []},
        message("approve") | {"metadata": {SENDER_KEY: "lead"}},
    ]
    caller = company.caller("rep", binding, task.context_id)
    for answer in answers:
        assert caller.reason("SendMessage", message=answer | {"taskId": task.id}) == "APPROVER_REQUIRED"
    assert list_instances(company, "lead") == [task.context_id]


@pytest.mark.parametrize("headers", [{}, {"x-kagent-source": "agent"}])
def test_kagents_client_gets_a_request_without_our_fields(company: Company, headers: dict[str, str]) -> None:
    caller = company.caller("rep", "JSONRPC", AGENT, headers)
    status = caller.call("SendMessage", message=message("call refund"))["task"]["status"]
    (tool,) = status["message"]["metadata"][EXTENSION]["tools"]
    assert ("server" in tool) is not bool(headers)


def test_refusal_has_the_http_status_403(company: Company) -> None:
    task = company.start("rep", "call refund")
    caller = company.caller("rep", "HTTP+JSON", task.context_id)
    body = {"message": message("approve") | {"taskId": task.id}}
    assert HTTP.post(f"{caller.url}/message:send", json=body, headers=caller.headers).status_code == 403


def test_creator_can_deny_cancel_and_approve_an_excepted_call(company: Company) -> None:
    client = company.client("rep")
    task = company.start("rep", "call refund email")
    assert [call.tool for call in company.client("lead").list_approvals().approvals[0].calls] == [
        "refund",
        "email",
    ]
    done = client.send(NAMESPACE, task.context_id, choose(task, refund=False, email=True))
    assert reply_text(done) == "refund=False email=True"

    task = client.send(NAMESPACE, task.context_id, "call refund")
    assert client.cancel_task(NAMESPACE, task.context_id, task.id).status.state == TASK_STATE_CANCELED
    assert not list_instances(company, "lead")
    assert decide(company, "lead", task, choose(task, refund=True)) == "TASK_FINISHED"
    # The sandbox has not been told of the cancellation, and must not take this for an answer.
    assert reply_text(client.send(NAMESPACE, task.context_id, "approve")) == "approve"
    assert company.ran == ["email"]


@pytest.mark.parametrize("text", ["call email", "Hello"])
def test_approver_learns_nothing_unless_a_covered_call_waits(company: Company, text: str) -> None:
    task = company.start("rep", text)
    assert not list_instances(company, "lead")
    for decisions in [], choose(task, email=True), [Decision(ToolCall("", "", {}), True)]:
        assert decide(company, "lead", task, decisions) == "TASK_FINISHED"


def test_approver_does_not_learn_that_the_agent_is_working(company: Company) -> None:
    options = {"message": message("hold"), "configuration": {"returnImmediately": True}}
    task = company.caller("rep", "GRPC", AGENT).call("SendMessage", **options)["task"]
    decisions = [Decision(ToolCall("", "", {}), True)]
    assert decide(company, "lead", Task(context_id=task["contextId"]), decisions) == "TASK_FINISHED"


def test_policy_without_a_requirement_leaves_the_call_to_its_creator(company: Company) -> None:
    company.set_policy(CREATORS)
    task = company.start("rep", "call refund")
    assert decide(company, "lead", task, choose(task, refund=True)) == "NOT_ALLOWED"
    company.client("rep").send(NAMESPACE, task.context_id, choose(task, refund=True))
    assert company.ran == ["refund"]


def test_requirement_covers_a_waiting_task_and_outlasts_the_approvers_rule(company: Company) -> None:
    company.set_policy(CREATORS)
    task = company.start("rep", "call refund")
    company.set_policy(CREATORS, requireApprover=REQUIRED)
    answer = approval_text(pending_calls(task.status))
    assert "PERMISSION_DENIED" in company.cli("rep", "send", task.context_id, answer).err
    assert not company.ran


@pytest.mark.parametrize(("agent", "outcome"), [(AGENT, "OK"), ("incident-coordinator", "NOT_ALLOWED")])
def test_agents_limit_an_approver(company: Company, agent: str, outcome: str) -> None:
    task = company.start("rep", "call refund")
    company.set_policy(rule("approve", subjects=["lead"], agents=[agent]), requireApprover=REQUIRED)
    assert bool(list_instances(company, "lead")) is (outcome == "OK")
    assert decide(company, "lead", task, choose(task, refund=False)) == outcome


def test_approver_of_another_namespace_reaches_nothing(company: Company) -> None:
    task = company.start("rep", "call refund")
    requirements = [*REQUIRED, {"namespaces": ["other"]}]
    company.set_policy(rule("approve", subjects=["lead"], namespaces=["other"]), requireApprover=requirements)
    client = company.client("lead")
    assert not client.list_approvals().approvals
    assert not client.list_approvals("other").approvals
    with pytest.raises(RequestError, match="NOT_FOUND"):
        client.decide_approval("other", task.context_id, choose(task, refund=True))


@pytest.mark.parametrize("who", ["rep", "operator"])
def test_caller_without_the_verb_is_not_told_that_nothing_waits(company: Company, who: str) -> None:
    company.start("portal+ann", "call refund")
    with pytest.raises(RequestError) as refusal:
        company.client(who).list_approvals()
    assert refusal.value.reason == "NOT_ALLOWED"
    line = company.read_audit()[-1]
    assert (line["subject"], line["verb"], line["status"]) == (who, "approve", "PERMISSION_DENIED")


def test_each_call_must_be_decided_once(company: Company) -> None:
    task = company.start("rep", "call refund email")
    one = choose(task, refund=True)
    for decisions in [], one, one * 2, [*one, Decision(ToolCall("", "", {}), True)]:
        assert decide(company, "lead", task, decisions) == "INVALID_REQUEST"
    assert list_instances(company, "lead") == [task.context_id]


def test_repeated_or_copied_decision_approves_no_later_call(company: Company) -> None:
    client = company.client("rep")
    first = company.start("rep", "call refund")
    approval = choose(first, refund=True)
    assert decide(company, "lead", first, approval, request_id="1") == "OK"
    assert follow(company, "rep", first).status.state == TASK_STATE_COMPLETED
    assert decide(company, "lead2", first, approval, request_id="1") == "TASK_FINISHED"
    fork = client.fork(NAMESPACE, client.create_checkpoint(NAMESPACE, first.context_id).id)

    for instance in first.context_id, fork.id:
        later = client.send(NAMESPACE, instance, "call refund")
        assert decide(company, "lead", later, approval, request_id="1") == "OK"
        assert decide(company, "lead", later, approval, request_id="2") == "INVALID_REQUEST"
        assert decide(company, "lead", later, choose(later, refund=True), request_id="1") == "REQUEST_ID_USED"
        answer = approval_text(pending_calls(later.status))
        assert "PERMISSION_DENIED" in company.cli("rep", "send", instance, answer).err
        assert client.get_task(NAMESPACE, instance, later.id).status.state == TASK_STATE_INPUT_REQUIRED
    assert company.ran == ["refund"]


def test_suspended_conversation_is_listed_again_once_it_is_resumed(company: Company) -> None:
    task = company.start("rep", "call refund")
    company.client("operator").suspend(NAMESPACE, task.context_id)
    assert not list_instances(company, "lead")
    assert decide(company, "lead", task, choose(task, refund=True)) == "WRONG_STATE"
    company.client("operator").resume(NAMESPACE, task.context_id)
    assert list_instances(company, "lead") == [task.context_id]


@pytest.mark.parametrize("small", ["client._PAGE_SIZE", "server.approvals.MAX_PAGE_BYTES"])
def test_pages_skip_what_the_approver_may_not_see(
    company: Company, monkeypatch: pytest.MonkeyPatch, small: str
) -> None:
    monkeypatch.setattr(f"kagent_apply.{small}", 1)
    monkeypatch.setattr("kagent_apply.conversations.history.MAX_PAGE_SIZE", 2)
    tasks = [company.start(who, "call refund") for who in ("rep", "lead", "lead", "rep", "rep")]
    company.read_audit()
    assert list_instances(company, "lead") == sorted(tasks[index].context_id for index in (0, 3, 4))
    assert len(company.read_audit()) == 3


def test_approved_turn_counts_against_its_creators_limit(tmp_path: Path) -> None:
    with open_company(tmp_path, max_rpcs_per_caller=2) as company:
        company.set_policy(*RULES, requireApprover=REQUIRED)
        task = company.start("portal+u1", "call refund")
        for who in "portal+u2", "portal+u3":
            options = {"message": message("hold"), "configuration": {"returnImmediately": True}}
            company.caller(who, "GRPC", AGENT).call("SendMessage", **options)
        assert decide(company, "lead", task, choose(task, refund=True)) == "LIMIT_EXCEEDED"


@pytest.mark.parametrize(
    ("namespace", "outcomes"), [(NAMESPACE, ["ok"]), ("*", ["ok"]), ("agent-taem", ["failed"])]
)
def test_doctor_reports_a_requirement_that_protects_nothing(
    company: Company, namespace: str, outcomes: list[str]
) -> None:
    company.set_policy(CREATORS, requireApprover=[{"namespaces": [namespace]}])
    assert [finding.outcome for finding in check_policy(company.settings, {NAMESPACE})] == outcomes


@pytest.mark.parametrize("command", ["doctor", "serve"])
def test_approver_for_all_namespaces_is_refused_with_the_edit(
    company: Company, tmp_path: Path, command: str
) -> None:
    everywhere = rule("* all-creators approve", groups=["sre"], namespaces=["*"])
    spec = {"rules": [everywhere], "requireApprover": REQUIRED}
    policy = write_access_file(tmp_path / "policy", kind="AccessPolicy", spec=spec)
    options = (f"--repo={company.settings.repo}", f"--state={tmp_path}", "--listen=127.0.0.1:0", "--echo")
    done = run_command(command, *options, f"--policy={policy}")
    assert done.status == (1 if command == "doctor" else 2)
    assert f'`namespaces: ["{NAMESPACE}"]` and `verbs: [approve]`' in done.out + done.err


def test_command_lists_calls_legibly_and_needs_their_ids(company: Company) -> None:
    task = company.start("portal+ann", "Vertraulich: call refund gdpr/erase")
    refund, erase = pending_calls(task.status)
    short = task.context_id[-8:]
    listed = company.cli("lead", "approvals").out
    assert all(text in listed for text in (task.context_id, "ann via portal", "Größe", "(called by gdpr)"))
    assert not any(text in listed for text in ("\x1b", "Vertraulich"))
    assert (
        json.loads(company.cli("lead", "approvals", short, "-o", "json").out)["approvals"][0]["endUser"]
        == "ann"
    )

    for vague in (
        "approve",
        "y",
        "deny",
        f"deny unlike {refund.id}",
        f"deny {refund.id}",
        "approve 00000000",
        "",
    ):
        assert company.cli("lead", "approvals", short, vague).status == 2, vague
    assert company.cli("rep", "approvals", short, f"approve {refund.id}").status == 1

    denial = f"deny {refund.id} {erase.id} zu groß"
    assert company.cli("lead", "approvals", short, denial, "--share-reason").status == 0
    assert reply_text(follow(company, "portal+ann", task)) == "refund=Falsezu groß erase=Falsezu groß"
    assert not company.cli("lead", "approvals").out
