"""Test an application that names its users, through our clients. `test_every_method.py` has each RPC."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest

from kagent_apply import Client, ConfigError, RequestError
from kagent_apply.api.end_users import END_USER_HEADER
from kagent_apply.server import a2a_access
from kagent_apply.server.policy_checks import check_policy
from kagent_apply.server.rpc import Incoming
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.server.a2a_calls import BINDINGS, HTTP, RejectedError, error_reason, message
from tests.apply.server.auth.company import AGENT, Company, open_company, rule
from tests.polling import wait_until

APPLICATIONS = rule("*", subjects=["portal", "bot"], endUsers=["*"])


@pytest.mark.parametrize("binding", BINDINGS)
def test_users_share_no_message_id_or_task(company: Company, binding: str) -> None:
    company.set_policy(APPLICATIONS)
    same = message("Hello")
    conversations = set()
    for who in f"portal+{binding}", f"portal+'\"%_\\{binding}", f"bot+{binding}":
        caller = company.caller(who, binding, AGENT)
        task = caller.call("SendMessage", message=same)["task"]
        assert caller.call("SendMessage", message=same)["task"]["id"] == task["id"]
        assert [listed["id"] for listed in caller.call("ListTasks")["tasks"]] == [task["id"]]
        conversations.add(task["contextId"])
    assert len(conversations) == 3


def test_instance_checkpoint_fork_and_audit_log_name_the_user(company: Company) -> None:
    company.set_policy(APPLICATIONS, rule("* all-creators", subjects=["operator"]))
    client = company.client("portal+maria")
    task = company.start("portal+maria")
    checkpoint = client.create_checkpoint(NAMESPACE, task.context_id)
    for owned in client.get(NAMESPACE, task.context_id), checkpoint, client.fork(NAMESPACE, checkpoint.id):
        assert (owned.creator, owned.end_user) == ("portal", "maria")

    (line,) = wait_until(lambda: [line for line in company.read_audit() if line.get("task") == task.id])
    assert (line["subject"], line["endUser"]) == ("portal", "maria")
    assert "end user  maria" in company.cli("portal+maria", "get", task.context_id[-8:]).out
    for command in ("list",), ("checkpoint", "list"):
        table = company.cli("operator", *command, "--all-creators").out
        assert "END-USER" in table
        assert "maria" in table


def test_short_name_finds_only_the_users_own_instance(company: Company) -> None:
    company.set_policy(APPLICATIONS)
    task = company.start("portal+ines")
    assert company.cli("portal+ines", "send", AGENT, "Olá").out == "Olá\n"
    for name in AGENT, task.context_id[-8:], task.context_id:
        assert "NOT_FOUND" in company.cli("portal+joao", "send", name, "Olá").err


@pytest.mark.parametrize("application", [{"subjects": ["portal"]}, {"groups": ["support"]}])
def test_rule_accepts_only_the_users_that_it_lists(
    company: Company, application: dict[str, list[str]]
) -> None:
    company.set_policy(rule("*", endUsers=["maria"], **application))
    assert company.start("portal+maria").id
    with pytest.raises(RequestError) as refusal:
        company.start("portal+noah")
    assert refusal.value.reason == "NOT_ALLOWED"
    assert "`endUsers`" in str(refusal.value.hint)


def test_forgotten_header_is_named_as_the_cause(company: Company) -> None:
    company.set_policy(APPLICATIONS, rule("*", groups=["support"]))
    with pytest.raises(RequestError) as refusal:
        company.start("portal")
    assert refusal.value.reason == "NOT_ALLOWED"
    assert END_USER_HEADER in str(refusal.value.hint)


def test_mistyped_namespace_does_not_let_an_application_omit_its_user(company: Company) -> None:
    company.set_policy(APPLICATIONS | {"namespaces": ["agent-taem"]}, rule("*", groups=["support"]))
    assert company.start("rep").id
    with pytest.raises(RequestError) as refusal:
        company.start("portal")
    assert refusal.value.reason == "NOT_ALLOWED"
    assert END_USER_HEADER in str(refusal.value.hint)


@pytest.mark.parametrize("command", ["list", "revisions", "approvals"])
def test_forgotten_header_does_not_give_an_empty_list(company: Company, command: str) -> None:
    company.set_policy(APPLICATIONS)
    company.start("portal+maria")
    assert END_USER_HEADER in company.cli("portal", command).err


@pytest.mark.parametrize("command", ["list", "revisions", "approvals"])
def test_header_that_no_rule_accepts_does_not_give_an_empty_list(company: Company, command: str) -> None:
    company.set_policy(rule("* approve", subjects=["rep"]), requireApprover=[{"namespaces": [NAMESPACE]}])
    refused = company.cli("rep+maria", command)
    assert refused.status == 1
    assert "`endUsers`" in refused.err
    assert company.read_audit()[-1]["status"] == "PERMISSION_DENIED"


def test_user_of_a_namespace_without_agents_gets_an_empty_list(company: Company) -> None:
    company.set_policy(APPLICATIONS | {"namespaces": ["other"]})
    assert not company.client("portal+maria").list_instances().agent_instances


@pytest.mark.parametrize("names", [[b"a", b"b"], [b"a", b"a"], [b"a, b"], [b"x" * 257], ["é".encode()]])
def test_invalid_header_is_refused_and_audited(company: Company, names: list[bytes]) -> None:
    company.set_policy(APPLICATIONS)
    caller = company.caller("portal", "HTTP+JSON", AGENT)
    headers = [(b"authorization", caller.headers["authorization"].encode())]
    headers += [(END_USER_HEADER.encode(), name) for name in names]
    assert error_reason(HTTP.get(f"{caller.url}/tasks", headers=headers).json()) == "INVALID_REQUEST"
    line = company.read_audit()[-1]
    assert (line["subject"], line["status"], "endUser" in line) == ("portal", "INVALID_ARGUMENT", False)


@pytest.mark.parametrize("name", ["", "a b", "a\r\nauthorization: x", "maria\n", "José", "x" * 257])
def test_client_sends_no_invalid_name(company: Company, name: str) -> None:
    with pytest.raises(ConfigError):
        Client(company.server.address, end_user=name)


@pytest.mark.parametrize(
    "name", [10023, 0, UUID(int=1), b"maria", object()], ids=lambda name: type(name).__name__
)
def test_client_does_not_turn_another_type_into_a_name(company: Company, name: Any) -> None:
    with pytest.raises(ConfigError, match=type(name).__name__):
        Client(company.server.address, end_user=name)


@pytest.mark.parametrize(
    "request_one",
    [
        lambda client, _: client.create(NAMESPACE, harness=HARNESS, template=AGENT),
        lambda client, instance: client.get(NAMESPACE, instance),
        lambda client, _: client.list_instances(),
        lambda client, instance: client.create_checkpoint(NAMESPACE, instance),
    ],
)
def test_client_fails_if_the_server_ignores_the_header(
    company: Company, monkeypatch: pytest.MonkeyPatch, request_one: Callable[[Client, str], object]
) -> None:
    company.set_policy(rule("*", subjects=["rep"]))
    pooled = company.start("rep").context_id
    monkeypatch.setattr(Incoming, "read_end_user", lambda _: None)
    with pytest.raises(RequestError) as failure:
        request_one(company.client("rep+maria"), pooled)
    assert failure.value.reason == "END_USER_IGNORED"


def test_stream_lasts_as_long_as_its_user_is_allowed(
    company: Company, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(a2a_access, "_RECHECK_SECONDS", 0.02)
    company.set_policy(APPLICATIONS)
    stream = company.caller("portal+li", "GRPC", AGENT).stream(
        "SendStreamingMessage", message=message("hold")
    )
    task = next(stream)["task"]
    # The application itself stays allowed, so a check that forgot the user would let the stream go on.
    company.set_policy(rule("*", subjects=["portal"]))
    with pytest.raises(RejectedError, match="NOT_ALLOWED"):
        list(stream)
    company.set_policy(APPLICATIONS)
    company.client("portal+li").cancel_task(NAMESPACE, task["contextId"], task["id"])


def test_users_share_their_applications_limit(tmp_path: Path) -> None:
    held = {"configuration": {"returnImmediately": True}}
    with open_company(tmp_path, max_rpcs_per_caller=2) as company:
        company.set_policy(APPLICATIONS)
        idle = company.start("portal+u3").context_id
        for who in "portal+u1", "portal+u2":
            company.caller(who, "GRPC", AGENT).call("SendMessage", message=message("hold"), **held)
        for name in AGENT, idle:
            refused = company.caller("portal+u3", "GRPC", name).reason("SendMessage", message=message("Hi"))
            assert refused == "LIMIT_EXCEEDED"
        assert company.caller("bot+u1", "GRPC", AGENT).call("SendMessage", message=message("Hi"))["task"]


@pytest.mark.parametrize(
    ("application", "other", "is_reported"),
    [
        ({"subjects": ["portal"]}, {"subjects": ["portal"]}, True),
        ({"subjects": ["portal"]}, {"subjects": ["portal"], "namespaces": ["*"]}, True),
        ({"subjects": ["portal"], "namespaces": ["*"]}, {"subjects": ["portal"]}, True),
        ({"groups": ["support"]}, {"subjects": ["portal"]}, True),
        ({"subjects": ["portal"]}, {"subjects": ["portal"], "namespaces": ["other"]}, False),
        ({"subjects": ["portal"]}, {"subjects": ["*", "bot"], "groups": ["support"]}, False),
    ],
)
def test_doctor_reports_an_application_that_may_omit_the_header(
    company: Company, application: dict[str, list[str]], other: dict[str, list[str]], is_reported: bool
) -> None:
    company.set_policy(rule("*", endUsers=["*"], **application), rule("*", **other))
    findings = [finding for finding in check_policy(company.settings, {NAMESPACE}) if finding.outcome != "ok"]
    assert ["`portal`" in finding.message for finding in findings] == ([True] if is_reported else [])


def test_doctor_reports_a_mistyped_namespace_that_lets_users_be_pooled(company: Company) -> None:
    mistyped = rule("*", groups=["support"], endUsers=["*"], namespaces=["agent-taem"])
    company.set_policy(mistyped, rule("*", groups=["support"]))
    (finding,) = check_policy(company.settings, {NAMESPACE})
    assert (finding.outcome, "`agent-taem`" in finding.message) == ("failed", True)
