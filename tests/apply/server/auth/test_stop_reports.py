"""Test what `stop` and `revisions` tell an operator, and what they keep from other callers."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from unittest.mock import patch

import pytest
from a2a.types.a2a_pb2 import TASK_STATE_COMPLETED, Task
from google.protobuf.json_format import MessageToDict, ParseDict

from kagent_apply.revisions.epochs import Epochs
from kagent_apply.sandboxes.withdrawal import Withdrawals
from kagent_apply.store.interface import StoreUnavailableError
from kagent_runtime.protocol.approvals import Decision, answer_message, pending_calls
from tests.apply.revisions.harness import HARNESS, NAMESPACE
from tests.apply.server.a2a_calls import message
from tests.apply.server.auth.company import AGENT, Company, open_company, rule
from tests.apply.store.conftest import empty_file, shared_database, url
from tests.polling import wait_until

__all__ = ["empty_file", "shared_database", "url"]

pytestmark = pytest.mark.process

STOP = f"{NAMESPACE}/{AGENT}"
RULES = (
    rule("*", subjects=["portal"], endUsers=["*"]),
    rule("* all-creators", subjects=["operator"]),
    rule("*", subjects=["rep"], agents=["incident-researcher"]),
)


@pytest.fixture
def company(tmp_path: Path, url: str) -> Iterator[Company]:
    with open_company(tmp_path, store=url) as opened:
        opened.set_policy(*RULES)
        yield opened


def wait_until_canceled(company: Company, who: str, task: Task) -> None:
    caller = company.caller(who, "GRPC", task.context_id)
    wait_until(lambda: caller.call("GetTask", id=task.id)["status"]["state"] == "TASK_STATE_CANCELED")


def test_stop_names_the_calls_that_it_cancels_without_their_arguments(company: Company) -> None:
    first = company.start("portal+ann", "call refund gdpr/erase")
    suspended = company.start("portal+bob", "call payout")
    company.client("portal+bob").suspend(NAMESPACE, suspended.context_id)
    company.start("portal+carl", "Hello")
    rep = company.client("rep")
    spared = rep.create(NAMESPACE, harness=HARNESS, template="incident-researcher")
    rep.send(NAMESPACE, spared.id, "call search")

    stopped = company.cli("operator", "stop", STOP)
    assert (stopped.out.splitlines(), stopped.err) == (
        [
            f"stopped: {NAMESPACE}/incident-coordinator, {STOP}",
            f"canceled: the calls to refund, erase for ann via portal, in {first.context_id}",
            f"canceled: the call to payout for bob via portal, in {suspended.context_id}",
        ],
        "",
    )
    wait_until_canceled(company, "portal+ann", first)
    assert company.cli("operator", "stop", STOP, "-o", "json").json["canceled"] == []


@pytest.mark.parametrize(("waiting", "is_truncated"), [(2, False), (5, True)])
def test_stop_cancels_more_calls_than_it_names(company: Company, waiting: int, is_truncated: bool) -> None:
    tasks = [company.start("portal+ann", "call refund") for _ in range(waiting)]
    with (
        patch("kagent_apply.store.epochs.MAX_NAMED_TASKS", 2),
        patch("kagent_apply.revisions.index.MAX_NAMED_TASKS", 2),
    ):
        stopped = company.cli("operator", "stop", STOP, "-o", "json")
    assert [each["agentInstanceId"] for each in stopped.json["canceled"]] == [
        task.context_id for task in tasks[:2]
    ]
    assert set(stopped.json["canceled"][0]["calls"][0]) == {"id", "server", "tool"}
    assert stopped.json["isTruncated"] is is_truncated
    assert ("more waiting tasks are canceled" in stopped.err) is is_truncated
    for task in tasks:
        wait_until_canceled(company, "portal+ann", task)


@pytest.mark.parametrize("is_undone", [False, True])
def test_calls_that_are_left_to_the_background_can_never_be_approved(
    tmp_path: Path, url: str, is_undone: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    # A replica that is killed after its answer does not get to the background work either.
    monkeypatch.setattr(Withdrawals, "_enforce", lambda _self: None)
    monkeypatch.setattr("kagent_apply.store.epochs.MAX_NAMED_TASKS", 0)
    monkeypatch.setattr("kagent_apply.store.epochs._CANCEL_BATCH_SIZE", 2)
    with open_company(tmp_path, store=url) as company:
        company.set_policy(*RULES)
        first, *others = [company.start("portal+ann", "call refund") for _ in range(4)]
        ann = company.caller("portal+ann", "GRPC", AGENT)
        held = ann.call("SendMessage", message=message("hold"), configuration={"returnImmediately": True})
        operator = company.client("operator")
        operator.stop_agent(NAMESPACE, AGENT)
        wait_until_canceled(company, "portal+ann", first)
        wait_until_canceled(company, "portal+ann", ParseDict(held["task"], Task()))
        assert ann.call("GetTask", id=others[0].id)["status"]["state"] == "TASK_STATE_INPUT_REQUIRED"

        if is_undone:
            operator.undo_stop(NAMESPACE, AGENT)
            assert company.start("portal+ann").status.state == TASK_STATE_COMPLETED
        for task in others:
            answer = answer_message([Decision(call, True) for call in pending_calls(task.status)])
            answer.task_id = task.id
            assert ann.reason("SendMessage", message=MessageToDict(answer)) == "REVISION_WITHDRAWN"
        assert company.ran == []


def test_stops_are_filtered_like_the_agents(company: Company) -> None:
    operator = company.client("operator")
    for name in AGENT, "incident-researcher":
        operator.stop_agent(NAMESPACE, name)
    researcher = f"{NAMESPACE}/incident-researcher"
    assert operator.list_revisions().stops == [researcher, STOP]
    assert operator.list_revisions(NAMESPACE, limit=1).stops == [researcher, STOP]
    assert operator.list_revisions(NAMESPACE, template=AGENT).stops == [STOP]
    assert company.client("rep").list_revisions().stops == [researcher]
    assert company.client("bot").list_revisions().stops == []

    company.set_policy({"subjects": ["operator"], "namespaces": ["*"], "verbs": ["list"]})
    assert operator.list_revisions("another").stops == []


def test_revisions_says_if_its_stops_are_from_the_last_poll(company: Company) -> None:
    company.client("operator").stop_agent(NAMESPACE, AGENT)
    assert company.cli("operator", "revisions").err == ""
    with patch.object(Epochs, "read_stops", side_effect=StoreUnavailableError("no answer")):
        listed = company.cli("operator", "revisions")
    assert listed.status == 0
    assert listed.out.endswith(f"\nstopped by an operator: {STOP}\n")
    assert "the stops may have changed since the server's last poll: no answer" in listed.err
