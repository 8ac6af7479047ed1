"""Test what a caller is told about an agent that the policy forbids. `test_every_method.py` has each RPC."""

from __future__ import annotations

import pytest

from kagent_apply import ConfigError, RequestError
from kagent_apply.server import a2a_access
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.server.a2a_calls import BINDINGS, RejectedError, message
from tests.apply.server.auth.company import AGENT, Company, rule

PARENT = "incident-coordinator"
LIMITED = rule("*", subjects=["rep"], agents=[PARENT])


@pytest.mark.parametrize("name", [AGENT, f"{HARNESS}/{AGENT}", "incident-cordinator"])
def test_short_name_is_judged_without_probing_the_policy(company: Company, name: str) -> None:
    company.set_policy(LIMITED)
    company.read_audit()
    refused = company.cli("rep", "create", name)
    assert (refused.status, f"{NAMESPACE}/{PARENT}" in refused.err) == (2, True)
    assert f"lets you use no agent named `{name}`" in " ".join(refused.err.split())
    assert "PERMISSION_DENIED" not in [line.get("status") for line in company.read_audit()]


def test_list_states_which_agents_the_caller_may_use(company: Company) -> None:
    company.set_policy(LIMITED, rule("*", subjects=["lead"]), rule("get", subjects=["rep"]))
    assert list(company.client("rep").list_revisions().allowed) == [f"{NAMESPACE}/{PARENT}"]
    assert list(company.client("lead").list_revisions().allowed) == [f"{NAMESPACE}/*"]


def test_rule_for_other_end_users_is_not_stated(company: Company) -> None:
    company.set_policy(LIMITED, rule("*", subjects=["rep"], endUsers=["maria"]))
    assert list(company.client("rep").list_revisions().allowed) == [f"{NAMESPACE}/{PARENT}"]


@pytest.mark.parametrize("name", [f"{NAMESPACE}/{AGENT}", f"{NAMESPACE}/{HARNESS}/{AGENT}"])
def test_forbidden_agent_that_is_named_with_its_namespace_is_audited(company: Company, name: str) -> None:
    company.set_policy(LIMITED)
    company.read_audit()
    refused = company.cli("rep", "create", name)
    assert refused.status == 1
    assert f"permission for the agent `{NAMESPACE}/{AGENT}`" in " ".join(refused.err.split())
    line = company.read_audit()[-1]
    assert (line["subject"], line["target"], line["status"]) == ("rep", AGENT, "PERMISSION_DENIED")


@pytest.mark.parametrize("who", ["rep", "bot"])
def test_agent_in_a_forbidden_namespace_is_reported_and_audited(company: Company, who: str) -> None:
    company.set_policy(LIMITED)
    with pytest.raises(RequestError) as refusal:
        company.client(who).start("privacy/eraser")
    assert refusal.value.reason == "NOT_ALLOWED"
    line = company.read_audit()[-1]
    assert (line["namespace"], line["status"]) == ("privacy", "PERMISSION_DENIED")


def test_mistyped_namespace_is_forbidden_but_the_hint_has_the_agent(company: Company) -> None:
    company.set_policy(rule("*", subjects=["rep"]))
    assert f"{NAMESPACE}/{AGENT}" in company.cli("rep", "create", f"typo/{AGENT}").err


@pytest.mark.parametrize("name", ["typo", f"{NAMESPACE}/typo", f"{HARNESS}/typo", "Größe/\udcff", "/"])
def test_missing_agent_is_not_called_forbidden(company: Company, name: str) -> None:
    company.set_policy(rule("*", subjects=["rep"]))
    with pytest.raises(ConfigError, match="there is no agent named"):
        company.client("rep").start(name)


@pytest.mark.parametrize("namespace", ["", NAMESPACE])
def test_list_offers_only_the_allowed_agents(company: Company, namespace: str) -> None:
    company.set_policy(LIMITED, rule("get", subjects=["rep"]))
    assert [pair.agent_template for pair in company.client("rep").list_revisions(namespace).pairs] == [PARENT]


def test_first_message_starts_no_forbidden_agent(company: Company) -> None:
    # Sending is allowed, so only the creation of the instance can refuse this.
    company.set_policy(
        rule("update list", subjects=["bot"]), rule("create", subjects=["bot"], agents=[PARENT])
    )
    assert (
        company.caller("bot", "JSONRPC", AGENT).reason("SendMessage", message=message("Hi")) == "NOT_ALLOWED"
    )
    assert not company.client("bot").list_instances(NAMESPACE).agent_instances


def test_older_conversation_is_not_said_to_have_lost_its_agent(company: Company) -> None:
    company.set_policy(rule("*", subjects=["lead"]))
    company.start("lead")
    company.set_policy(rule("*", subjects=["lead"], agents=[PARENT]))
    company.read_audit()
    listed = company.cli("lead", "list").out
    assert "PERMISSION_DENIED" not in [line.get("status") for line in company.read_audit()]
    assert "forbidden" in listed
    assert "removed" not in listed


@pytest.mark.parametrize("binding", BINDINGS)
def test_stream_ends_when_its_agent_is_forbidden(
    company: Company, binding: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(a2a_access, "_RECHECK_SECONDS", 0.02)
    company.set_policy(rule("*", subjects=["rep"]))
    stream = company.caller("rep", binding, AGENT).stream("SendStreamingMessage", message=message("hold"))
    task = next(stream)["task"]
    company.set_policy(LIMITED)
    with pytest.raises(RejectedError, match="NOT_ALLOWED"):
        list(stream)
    company.client("rep").cancel_task(NAMESPACE, task["contextId"], task["id"])
