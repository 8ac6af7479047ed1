"""Test that `delete` and the guide's `erase.sh` erase what they were asked to, and say what remains."""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.apply.revisions.harness import NAMESPACE
from tests.apply.server.auth.company import Company, rule
from tests.docs.markdown import code_blocks, read_page
from tests.support import find_program

RULES = (
    rule("*", subjects=["rep", "portal"]),
    rule("*", subjects=["portal"], endUsers=["*"]),
    rule("* all-creators", subjects=["operator"]),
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


@pytest.mark.server
@pytest.mark.parametrize(
    ("variables", "succeeds", "remaining"),
    [
        ({"CALLER": "portal"}, False, ["", "maria", "noah"]),
        ({"END_USER": "maria"}, False, ["", "maria", "noah"]),
        ({"CALLER": "portal", "END_USER": "maria"}, True, ["", "noah"]),
        ({"CALLER": "portal", "END_USER": ""}, True, ["maria", "noah"]),
    ],
    ids=["no end user", "no caller", "one user", "the application itself"],
)
def test_script_erases_at_most_one_owner(
    company: Company, variables: dict[str, str], succeeds: bool, remaining: list[str]
) -> None:
    for who in "portal", "portal+maria", "portal+noah":
        start(company, who, checkpoints=1)
    (script,) = (
        block for block in code_blocks(read_page("docs/guides/operating.md")) if block.path == "erase.sh"
    )
    directories = [str(Path(find_program(name)).parent) for name in ("kagent-apply", "jq", "sh")]
    _, address, _, token_file = company.flags("operator")
    shell = {
        "PATH": os.pathsep.join(directories),
        "KAGENT_APPLY_SERVER": address,
        "KAGENT_APPLY_TOKEN_FILE": token_file,
    }
    done = subprocess.run(["sh", "-c", script.text], env=shell | variables, capture_output=True, text=True)
    assert (done.returncode == 0) is succeeds, done.stderr

    operator = company.client("operator")
    instances = operator.list_instances(NAMESPACE, all_creators=True).agent_instances
    checkpoints = operator.list_checkpoints(NAMESPACE, all_creators=True).checkpoints
    assert sorted(instance.end_user for instance in instances) == remaining
    assert sorted(checkpoint.end_user for checkpoint in checkpoints) == remaining
