"""Test how staff with the verb `read-all` find, read and export the conversations of one owner.

`test_every_method.py` tests that they can do nothing else.
"""

from __future__ import annotations

import json
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from kagent_apply import Client
from kagent_apply.api.v1alpha1.agent_instances_pb2 import (
    ListAgentInstancesRequest,
    ListAgentInstancesResponse,
)
from kagent_apply.errors import RequestError
from kagent_apply.model.owner import Owner
from kagent_apply.server.auth.audit import AuditLog
from kagent_apply.server.auth.files import InvalidFileError
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.server.auth.company import AGENT, Company, open_company, rule

OTHER_AGENT = "incident-researcher"
USERS = (rule("*", subjects=["portal"], endUsers=["*"]), rule("*", subjects=["rep"]))
READER = rule("get list read-all", subjects=["lead"], agents=[AGENT])
EXPORT = ("transcript", "--owner", "portal", "--owner-end-user", "ann", "-n", NAMESPACE)


def talk(company: Company, who: str, agent: str, text: str) -> str:
    client = company.client(who)
    instance = client.create(NAMESPACE, harness=HARNESS, template=agent).id
    client.send(NAMESPACE, instance, text)
    return instance


@pytest.fixture(scope="module")
def conversations(company: Company) -> dict[str, str]:
    """The IDs of some conversations, by their only message."""
    company.set_policy(*USERS)
    return {
        "Größe 1": talk(company, "portal+ann", AGENT, "Größe 1"),
        "hidden 1": talk(company, "portal+ann", OTHER_AGENT, "hidden 1"),
        "hidden 2": talk(company, "portal+ann", OTHER_AGENT, "hidden 2"),
        "hidden 3": talk(company, "portal+ann", OTHER_AGENT, "hidden 3"),
        "call refund": talk(company, "portal+ann", AGENT, "call refund"),
        "neighbor": talk(company, "portal+anne", AGENT, "neighbor"),
    }


@pytest.fixture(autouse=True)
def _policy(company: Company, conversations: dict[str, str]) -> None:
    company.set_policy(*USERS, READER)
    company.read_audit()


@pytest.mark.parametrize("is_operator", [False, True])
def test_export_has_one_owners_conversations_with_the_agents_of_the_rule(
    company: Company, conversations: dict[str, str], is_operator: bool
) -> None:
    if is_operator:
        company.set_policy(READER, rule("* all-creators", subjects=["lead"]))
    exported = company.cli("lead", *EXPORT, "-o", "json")
    assert (exported.status, "warning" in exported.err) == (0, True)
    ended, waiting = json.loads(exported.out)["conversations"]
    assert (ended["id"], ended["agent"]) == (conversations["Größe 1"], f"{NAMESPACE}/{AGENT}")
    (task,) = ended["tasks"]
    assert task["message"] == "Größe 1"
    created_at = datetime.fromisoformat(task["createdAt"])
    assert datetime.now(UTC) - timedelta(hours=1) < created_at <= datetime.fromisoformat(task["endedAt"])
    assert waiting["tasks"][0]["endedAt"] is None

    reads = [line for line in company.read_audit() if line.get("verb") == "read-all"]
    assert [line["target"] for line in reads] == [ended["id"], waiting["id"]]
    assert {(line["subject"], line["owner"], line["ownerEndUser"]) for line in reads} == {
        ("lead", "portal", "ann")
    }


def test_export_of_all_agents_is_text_without_a_warning(
    company: Company, conversations: dict[str, str]
) -> None:
    company.set_policy(rule("get list read-all", subjects=["lead"]))
    exported = company.cli("lead", *EXPORT)
    assert (exported.status, exported.err) == (0, "")
    assert exported.out.startswith(f"# {NAMESPACE}/{AGENT} {conversations['Größe 1']}\n\n@ 2")
    assert ("> hidden 3" in exported.out, "neighbor" in exported.out) == (True, False)


def test_export_says_if_a_variable_narrows_it(company: Company, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KAGENT_APPLY_NAMESPACE", NAMESPACE)
    assert "KAGENT_APPLY_NAMESPACE" in company.cli("lead", *EXPORT[:-2]).err


def test_reader_reads_by_id_only_the_agents_of_the_rule(
    company: Company, conversations: dict[str, str]
) -> None:
    assert "> Größe 1" in company.cli("lead", "transcript", conversations["Größe 1"]).out
    hidden = company.cli("lead", "transcript", conversations["hidden 1"])
    assert (hidden.status, hidden.out, "NOT_FOUND" in hidden.err) == (1, "", True)


def test_reader_lists_only_by_owner(company: Company, conversations: dict[str, str]) -> None:
    assert company.cli("lead", "list", "--all-creators", "-n", NAMESPACE).status == 1
    listed = company.cli("lead", "list", "--owner", "portal", "--owner-end-user", "anne", "-o", "json")
    assert [item["id"] for item in json.loads(listed.out)["agentInstances"]] == [conversations["neighbor"]]
    assert company.client("lead").list_instances(NAMESPACE, owner=Owner("portal")).agent_instances == []


def _list(client: Client, **fields: Any) -> ListAgentInstancesResponse:
    return client._call(ListAgentInstancesRequest(namespace=NAMESPACE, **fields), ListAgentInstancesResponse)


def test_readers_pages_are_full_and_name_no_hidden_instance(
    company: Company, conversations: dict[str, str]
) -> None:
    reader, owner = company.client("lead"), {"owner": "portal", "owner_end_user": "ann"}
    first = _list(reader, **owner, page={"limit": 1})
    second = _list(reader, **owner, page={"limit": 1, "page_token": first.page.next_page_token})
    assert [item.id for item in first.agent_instances] == [conversations["Größe 1"]]
    assert [item.id for item in second.agent_instances] == [conversations["call refund"]]
    assert not second.page.next_page_token


@pytest.mark.parametrize(
    "fields",
    [{"owner_end_user": "ann"}, {"owner": "portal\x1fann"}, {"owner": "portal", "owner_end_user": "a b"}],
)
def test_server_refuses_an_invalid_owner(company: Company, fields: dict[str, str]) -> None:
    with pytest.raises(RequestError) as refused:
        _list(company.client("lead"), **fields)
    assert refused.value.reason == "INVALID_REQUEST"


@pytest.mark.parametrize("verbs", ["*", "* all-creators", "list read-all", "get read-all"])
def test_export_needs_get_list_and_read_all(company: Company, verbs: str) -> None:
    company.set_policy(rule(verbs, subjects=["lead"]))
    refused = company.cli("lead", *EXPORT)
    assert (refused.status, refused.out, "PERMISSION_DENIED" in refused.err) == (1, "", True)


def test_owner_exports_without_the_verb(company: Company) -> None:
    exported = company.cli("portal+ann", *EXPORT, "-o", "json")
    assert len(json.loads(exported.out)["conversations"]) == 5


def test_export_prints_nothing_if_the_log_fails_halfway(
    company: Company, conversations: dict[str, str]
) -> None:
    append = AuditLog._append

    def fail_for_second(log: AuditLog, data: bytes) -> bool:
        return conversations["call refund"].encode() not in data and append(log, data)

    with patch.object(AuditLog, "_append", fail_for_second):
        refused = company.cli("lead", *EXPORT)
    assert (refused.status, refused.out, "audit log" in refused.err) == (1, "", True)


def test_server_without_an_audit_log_lets_nobody_read(tmp_path: Path) -> None:
    with open_company(tmp_path, audit=None) as company:
        company.set_policy(*USERS, READER)
        task = company.start("rep")
        with pytest.raises(RequestError) as refused:
            company.client("lead").get_task(NAMESPACE, task.context_id, task.id)
        assert (refused.value.code, refused.value.reason) == ("PERMISSION_DENIED", "AUDIT_REQUIRED")
        assert company.client("rep").get_task(NAMESPACE, task.context_id, task.id).history


@pytest.mark.parametrize(
    "callers", [{"subjects": ["lead", "*"]}, {"groups": ["*"]}, {"subjects": ["portal"], "endUsers": ["*"]}]
)
def test_policy_must_name_its_readers(company: Company, callers: dict[str, list[str]]) -> None:
    with pytest.raises(InvalidFileError) as refused:
        company.set_policy(rule("get read-all", **callers))
    assert "must name its readers" in refused.value.message
