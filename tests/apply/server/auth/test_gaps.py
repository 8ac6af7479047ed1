"""Test that nothing which covers other users' instances skips a namespace in silence."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from kagent_apply import Client
from kagent_apply.api.gitops.v1alpha1.revisions_pb2 import ListNamespacesResponse
from kagent_apply.store.sql import SqlStore
from tests.apply.revisions.harness import NAMESPACE
from tests.apply.server.auth.company import Company, open_company, rule
from tests.docs.markdown import code_blocks, read_page, sections
from tests.support import find_program

EVERYWHERE = rule("* all-creators", subjects=["lead"], namespaces=["*"])
OPERATOR_OF_OTHER = rule("* all-creators", subjects=["lead"], namespaces=["other"])
LEFT_OUT = f"namespace `{NAMESPACE}` is left out"
MAY_HIDE = "the access policy may hide some namespaces"

PARTIAL_POLICIES = {
    "operator of one": ([OPERATOR_OF_OTHER, rule("*", subjects=["lead"], namespaces=["*"])], LEFT_OUT),
    "member of one": ([OPERATOR_OF_OTHER], MAY_HIDE),
}
LISTS = [("list", "--all-creators"), ("checkpoint", "list", "--all-creators"), ("list", "--owner", "rep")]
CHANGES = [("update", "--outdated", "--all-creators"), ("erase", "--owner", "rep")]


@pytest.fixture(scope="module")
def company(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Company]:
    """A server that also has the namespace `other`."""
    list_templates = SqlStore.actor_templates
    with (
        patch.object(SqlStore, "actor_templates", lambda store: {**list_templates(store), "other": []}),
        open_company(tmp_path_factory.mktemp("company")) as running,
    ):
        yield running


@pytest.fixture(scope="module", autouse=True)
def instances(company: Company) -> dict[str, str]:
    """The ID of an instance for each of two callers."""
    company.set_policy(rule("*", subjects=["rep", "lead"]))
    return {who: company.start(who).context_id for who in ("rep", "lead")}


@pytest.mark.parametrize("command", [*LISTS, CHANGES[0]], ids=" ".join)
def test_operator_of_every_namespace_gets_no_warning(company: Company, command: tuple[str, ...]) -> None:
    company.set_policy(EVERYWHERE)
    done = company.cli("lead", *command, "-o", "json")
    assert (done.status, done.err) == (0, "")


@pytest.mark.parametrize("policy", PARTIAL_POLICIES)
def test_lists_warn_and_changes_fail_if_they_cannot_look_everywhere(company: Company, policy: str) -> None:
    rules, message = PARTIAL_POLICIES[policy]
    company.set_policy(*rules)
    for command in LISTS:
        listed = company.cli("lead", *command, "-o", "json")
        assert (listed.status, listed.err.count("warning"), message in listed.err) == (0, 1, True), command
        assert company.cli("lead", *command, "-o", "json", "-n", "other").err == "", command
    for command in CHANGES:
        refused = company.cli("lead", *command)
        assert (refused.status, refused.out, message in refused.err) == (1, "", True), command


def test_list_still_has_own_instances_where_the_caller_is_no_operator(
    company: Company, instances: dict[str, str], caplog: pytest.LogCaptureFixture
) -> None:
    company.set_policy(*PARTIAL_POLICIES["operator of one"][0])
    listed = company.client("lead").list_instances(all_creators=True)
    assert [instance.id for instance in listed.agent_instances] == [instances["lead"]]
    assert LEFT_OUT in caplog.text


@pytest.mark.parametrize(
    "rules",
    [[], [rule("*", subjects=["lead"], namespaces=["*"])], [{**OPERATOR_OF_OTHER, "namespaces": ["typo"]}]],
    ids=["no rule", "no operator", "mistyped namespace"],
)
def test_all_fail_if_they_cover_no_namespace(company: Company, rules: list[dict[str, list[str]]]) -> None:
    company.set_policy(*rules)
    for command in *LISTS, *CHANGES:
        refused = company.cli("lead", *command)
        assert (refused.status, refused.out, "PERMISSION_DENIED" in refused.err) == (1, "", True), command


def test_erase_notices_a_namespace_that_a_rule_for_all_of_them_does_not_reach(company: Company) -> None:
    # A rule with `endUsers` takes the rules of a group away in its namespace.
    for_end_users = rule("*", groups=["leads"], endUsers=["*"])
    company.set_policy(rule("* all-creators", groups=["leads"], namespaces=["*"]), for_end_users)
    assert MAY_HIDE in company.cli("lead", "erase", "--owner", "rep").err


def test_server_that_does_not_report_hidden_namespaces_is_not_believed(company: Company) -> None:
    company.set_policy(OPERATOR_OF_OTHER)

    call = Client._call

    def drop_the_field(client: Client, *arguments: Any) -> Any:
        response = call(client, *arguments)
        if isinstance(response, ListNamespacesResponse):
            response.ClearField("may_hide_namespaces")
        return response

    with patch.object(Client, "_call", drop_the_field):
        assert MAY_HIDE in company.cli("lead", "erase", "--owner", "rep").err


@pytest.mark.server
@pytest.mark.parametrize("policy", ["operator of one", "member of one", "none"])
def test_script_for_uninstalling_stops_if_it_cannot_look_everywhere(company: Company, policy: str) -> None:
    rules, message = PARTIAL_POLICIES.get(policy, ([], "PERMISSION_DENIED"))
    company.set_policy(*rules)
    (script,) = code_blocks(
        sections(read_page("docs/guides/uninstalling.md"), 2)["2. Erase the conversations"]
    )
    directories = [str(Path(find_program(name)).parent) for name in ("kagent-apply", "jq", "sh")]
    done = subprocess.run(
        ["sh", "-c", script.text, "sh", *company.flags("lead")],
        env={"PATH": os.pathsep.join(directories)},
        capture_output=True,
        text=True,
    )
    assert (done.returncode, done.stdout, message in done.stderr) == (1, "", True)
