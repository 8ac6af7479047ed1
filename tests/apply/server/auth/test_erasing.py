"""Test that `delete` and `erase` erase what they were asked to, and say what remains."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any
from unittest.mock import patch

import pytest

from kagent_apply import Client
from kagent_apply.errors import RequestError
from tests.apply.revisions.harness import NAMESPACE
from tests.apply.server.auth.company import Company, rule

RULES = (
    rule("*", subjects=["rep", "portal"]),
    rule("*", subjects=["portal"], endUsers=["*"]),
    rule("* all-creators", subjects=["operator"], namespaces=["*"]),
)


@pytest.fixture(autouse=True)
def _policy(company: Company) -> Iterator[None]:
    company.set_policy(*RULES)
    yield
    company.set_policy(*RULES)
    operator = company.client("operator")
    for instance in operator.list_instances(NAMESPACE, all_creators=True).agent_instances:
        operator.delete(NAMESPACE, instance.id)
    for checkpoint in operator.list_checkpoints(NAMESPACE, all_creators=True).checkpoints:
        operator.delete_checkpoint(NAMESPACE, checkpoint.id)


def start(company: Company, who: str, checkpoints: int) -> str:
    instance = company.start(who).context_id
    for _ in range(checkpoints):
        company.client(who).create_checkpoint(NAMESPACE, instance)
    return instance


@pytest.mark.parametrize(
    ("creator", "who"), [("rep", "rep"), ("rep", "operator"), ("portal+ann", "portal+ann")]
)
def test_delete_counts_the_checkpoints_that_remain(company: Company, creator: str, who: str) -> None:
    saved = start(company, creator, checkpoints=2)
    plain = start(company, creator, checkpoints=0)
    assert company.cli(who, "delete", plain).err == ""

    deleted = company.cli(who, "delete", saved, "-o", "json")
    assert (deleted.status, json.loads(deleted.out)["agentInstance"]["id"]) == (0, saved)
    assert "2 checkpoints" in deleted.err
    (command,) = re.findall("run `kagent-apply (.*?)`", deleted.err)
    listed = company.cli(who, *shlex.split(command), "-o", "json")
    assert len(json.loads(listed.out)["checkpoints"]) == 2


def test_delete_succeeds_and_says_so_if_it_may_not_look_for_checkpoints(company: Company) -> None:
    instance = start(company, "rep", checkpoints=1)
    company.set_policy(rule("delete", subjects=["rep"]))
    deleted = company.cli("rep", "delete", instance, "-n", NAMESPACE)
    assert (deleted.status, "DELETED" in deleted.out) == (0, True)
    assert "cannot tell whether checkpoints" in deleted.err


def list_owners(company: Company) -> list[str]:
    """Return the owner of each instance and of each checkpoint, sorted."""
    company.set_policy(*RULES)
    operator = company.client("operator")
    instances = operator.list_instances(NAMESPACE, all_creators=True).agent_instances
    checkpoints = operator.list_checkpoints(NAMESPACE, all_creators=True).checkpoints
    stored: list[Any] = [*instances, *checkpoints]
    return sorted(f"{item.creator}+{item.end_user}".removesuffix("+") for item in stored)


_ERASE_REP = ("erase", "--owner", "rep")


@pytest.mark.parametrize("ignores_filter", [False, True], ids=["this server", "server without the filter"])
@pytest.mark.parametrize("who", ["portal+rep", "portal", "rep"])
def test_erase_deletes_exactly_one_owner(company: Company, who: str, ignores_filter: bool) -> None:
    owners = ["portal", "portal+rep", "portal+rep2", "rep"]
    for owner in owners:
        start(company, owner, checkpoints=1)
    company.client(who).delete(NAMESPACE, start(company, who, checkpoints=1))
    subject, _, end_user = who.partition("+")
    selection = ["--owner", subject, *(["--owner-end-user", end_user] if end_user else [])]
    with ExitStack() as stack:
        if ignores_filter:
            for module in "instances", "checkpoints":
                stack.enter_context(patch(f"kagent_apply.server.{module}.read_owner", return_value=None))
        erased = company.cli("operator", "erase", *selection, "-o", "json")
    report = json.loads(erased.out)
    assert (erased.status, report["remaining"]) == (0, [])
    assert [item["kind"] for item in report["found"]] == ["instance", "checkpoint", "checkpoint"]
    owners.remove(who)
    assert list_owners(company) == sorted(owners * 2)

    again = company.cli("operator", "erase", *selection)
    assert (again.status, "NOT_FOUND" in again.err) == (1, True)


@pytest.mark.parametrize(
    ("selection", "status"),
    [
        ([], 2),
        (["--owner", ""], 2),
        (["--owner-end-user", "maria"], 2),
        (["--owner", "portal", "--owner-end-user", ""], 2),
        (["--owner", "portal\x1fmaria"], 2),
        (["--owner", "portal", "--owner-end-user", "Maria"], 1),
        (["--owner", "portal", "--namespace", ""], 2),
        (["--owner", "maria"], 1),
        (["--owner", "pörtal"], 1),
    ],
)
def test_erase_refuses_a_missing_or_mistyped_name(
    company: Company, selection: list[str], status: int
) -> None:
    for who in "portal", "portal+maria":
        start(company, who, checkpoints=0)
    assert company.cli("operator", "erase", *selection).status == status
    assert list_owners(company) == ["portal", "portal+maria"]


@pytest.mark.parametrize(
    "rules",
    [
        [rule("* all-creators", subjects=["operator"])],
        [rule("* read-all", subjects=["operator"], namespaces=["*"])],
        [rule("* all-creators", subjects=["operator"], namespaces=["elsewhere"])],
        [],
    ],
    ids=["one namespace", "reader", "another namespace", "no rule"],
)
def test_erase_deletes_nothing_if_it_cannot_look_everywhere(
    company: Company, rules: list[dict[str, list[str]]]
) -> None:
    start(company, "rep", checkpoints=1)
    company.set_policy(*rules)
    refused = company.cli("operator", *_ERASE_REP)
    assert (refused.status, refused.out, "PERMISSION_DENIED" in refused.err) == (1, "", True)
    assert list_owners(company) == ["rep", "rep"]


def test_operator_of_one_namespace_erases_there(company: Company) -> None:
    instance = start(company, "rep", checkpoints=0)
    company.set_policy(rule("* all-creators", subjects=["operator"]))
    erased = company.cli("operator", *_ERASE_REP, "-n", NAMESPACE)
    assert erased.status == 0
    assert erased.out.splitlines() == [
        f"found: instance {NAMESPACE}/{instance}",
        f"`rep` in namespace `{NAMESPACE}`: 1 found, 0 remaining",
    ]


def test_erase_fails_and_names_what_it_may_not_delete(company: Company) -> None:
    instance = start(company, "rep", checkpoints=1)
    company.set_policy(rule("list all-creators", subjects=["operator"], namespaces=["*"]))
    erased = company.cli("operator", *_ERASE_REP)
    assert (erased.status, erased.err.count("`delete` permission")) == (1, 2)
    assert f"remaining: instance {NAMESPACE}/{instance}" in erased.out


@pytest.mark.parametrize(
    ("event", "remaining"), [("saved meanwhile", 1), ("deleted meanwhile", 0), ("failed halfway", 1)]
)
def test_erase_reports_what_happened_after_its_first_look(
    company: Company, event: str, remaining: int
) -> None:
    start(company, "rep", checkpoints=0)
    delete = Client.delete

    def interfere(client: Client, namespace: str, instance: str) -> None:
        if event == "saved meanwhile":
            company.client("rep").create_checkpoint(namespace, instance)
        delete(client, namespace, instance)
        if event == "deleted meanwhile":
            raise RequestError("no such instance", code="NOT_FOUND")
        if event == "failed halfway":
            raise RequestError("Substrate is down", code="UNAVAILABLE")

    with patch.object(Client, "delete", interfere):
        erased = company.cli("operator", *_ERASE_REP, "-o", "json")
    assert (erased.status, len(json.loads(erased.out)["remaining"])) == (remaining, remaining)
