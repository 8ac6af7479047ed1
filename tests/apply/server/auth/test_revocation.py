"""Test each way of taking access away that docs/guides/access-control.md describes, on a running server.

An invalid file would leave the old access in force. The tests therefore edit the files as text, as an
operator does, which leaves keys without a value behind.
"""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest
import yaml

from kagent_apply import RequestError
from tests.apply.revisions.harness import NAMESPACE
from tests.apply.server.auth.company import Company
from tests.apply.server.auth.helpers import replace_file
from tests.apply.server.auth.jwts import jwk, key_set

HEAD = "apiVersion: apply.kagent.dev/v1alpha1\nkind: AccessPolicy\nspec:\n"
REP = f"""\
  - subjects:
    - rep
    namespaces:
    - {NAMESPACE}
    agents:
    - incident-reviewer
    verbs:
    - list
"""
PORTAL = f"""\
  - groups:
    - support
    endUsers:
    - maria
    namespaces: [{NAMESPACE}]
    verbs: [list]
"""
OPERATOR = f"""\
  - subjects: [operator]
    namespaces: [{NAMESPACE}]
    agents:
    - "*"
    verbs: [list, all-creators]
"""
LEADS = f"""\
  - groups: [leads, "oidc:leads"]
    namespaces: [{NAMESPACE}]
    verbs:
    - list
    - approve
"""
REQUIREMENT = f"  requireApprover: [{{namespaces: [{NAMESPACE}]}}]\n"


@pytest.fixture(autouse=True)
def _restore_files(company: Company) -> Iterator[None]:
    originals = {name: (company.directory / name).read_text() for name in ("tokens", "keys")}
    yield
    for name, text in originals.items():
        load(company, name, text)


def load(company: Company, name: str, text: str) -> None:
    replace_file(company.directory / name, text)
    company.server.reload()


def try_to_list(company: Company, who: str) -> str:
    """Return `OK`, or the status with which the server refuses to list the caller's instances."""
    try:
        company.client(who).list_instances(NAMESPACE)
    except RequestError as error:
        return error.code
    return "OK"


REMOVALS = {
    "one rule": ("rep", REP + OPERATOR, REP),
    "last rule": ("rep", REP, REP),
    "last rule and its key": ("rep", REP, f"  rules:\n{REP}"),
    "last subject": ("rep", REP, "    - rep\n"),
    "last namespace": ("rep", REP, f"    - {NAMESPACE}\n"),
    "last agent": ("rep", REP, "    - incident-reviewer\n"),
    "last agent of an operator": ("operator", OPERATOR, '    - "*"\n'),
    "last verb": ("rep", REP, "    - list\n"),
    "last group": ("portal+maria", PORTAL, "    - support\n"),
    "last end user": ("portal+maria", PORTAL, "    - maria\n"),
    "rule of the last approvers": ("lead", LEADS + REQUIREMENT, LEADS),
    "rule of an OIDC user": ("oidc:ann", LEADS + REQUIREMENT, LEADS),
}
"""Who loses access, the policy's text below `rules`, and the text that is removed."""


@pytest.mark.parametrize(("who", "rules", "removed"), REMOVALS.values(), ids=REMOVALS)
def test_removal_from_the_policy_ends_the_access(
    company: Company, who: str, rules: str, removed: str
) -> None:
    policy = f"{HEAD}  rules:\n{rules}"
    load(company, "policy", policy)
    assert try_to_list(company, who) == "OK"
    load(company, "policy", policy.replace(removed, ""))
    assert try_to_list(company, who) == "PERMISSION_DENIED"
    # Without its last end user, a rule must not admit the application itself.
    assert try_to_list(company, who.partition("+")[0]) == "PERMISSION_DENIED"


def test_requirement_can_be_removed_after_its_approvers(company: Company) -> None:
    creator = f"  - {{subjects: [rep], namespaces: [{NAMESPACE}], verbs: ['*']}}\n"
    policy = f"{HEAD}  rules:\n{creator}{LEADS}{REQUIREMENT}"
    load(company, "policy", policy)
    instance = company.start("rep", "call refund").context_id
    answer = ("send", instance, "approve", "--message-id", "answer")
    assert company.cli("lead", "approvals").status == 0

    policy = policy.replace("    - approve\n", "")
    load(company, "policy", policy)
    assert "PERMISSION_DENIED" in company.cli("lead", "approvals").err
    assert "PERMISSION_DENIED" in company.cli("rep", *answer).err

    load(company, "policy", policy.replace(REQUIREMENT, ""))
    assert company.cli("rep", *answer).out == "refund=True\n"


@pytest.mark.parametrize("spec", ["tokens:", "tokens: []", "", "{}"])
def test_removing_the_last_token_revokes_it(company: Company, spec: str) -> None:
    load(company, "policy", f"{HEAD}  rules:\n{REP}")
    assert try_to_list(company, "rep") == "OK"
    load(company, "tokens", f"{HEAD.replace('AccessPolicy', 'TokenList')}  {spec}\n")
    assert try_to_list(company, "rep") == "UNAUTHENTICATED"


def test_removing_one_token_revokes_only_that_one(company: Company) -> None:
    load(company, "policy", f"{HEAD}  rules:\n{REP}{OPERATOR}")
    assert try_to_list(company, "rep") == "OK"
    document = json.loads((company.directory / "tokens").read_text())
    document["spec"]["tokens"] = [entry for entry in document["spec"]["tokens"] if entry["subject"] != "rep"]
    load(company, "tokens", yaml.safe_dump(document))
    assert (try_to_list(company, "rep"), try_to_list(company, "operator")) == ("UNAUTHENTICATED", "OK")


def test_removing_the_last_group_of_a_token_ends_its_access(company: Company) -> None:
    load(company, "policy", f"{HEAD}  rules:\n{PORTAL}")
    assert try_to_list(company, "portal+maria") == "OK"
    tokens = yaml.safe_dump(json.loads((company.directory / "tokens").read_text()))
    load(company, "tokens", tokens.replace("    - support\n", ""))
    assert try_to_list(company, "portal+maria") == "PERMISSION_DENIED"


def test_replacing_a_signing_key_revokes_its_tokens(company: Company) -> None:
    load(company, "policy", f"{HEAD}  rules:\n{LEADS}{REQUIREMENT}")
    assert try_to_list(company, "oidc:ann") == "OK"
    load(company, "keys", key_set(jwk("ES256", number=1)).decode())
    assert try_to_list(company, "oidc:ann") == "UNAUTHENTICATED"
