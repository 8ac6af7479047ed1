"""Test policy parsing and rule matching."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from syrupy.assertion import SnapshotAssertion

from kagent_apply.server.auth.files import InvalidFileError, WatchedFile
from kagent_apply.server.auth.model import Caller, Verb
from kagent_apply.server.auth.policy import (
    WILDCARD_VERBS,
    AccessPolicy,
    PolicyFile,
    PolicyRule,
    default_policy,
    parse_policy,
)
from tests.apply.server.auth.helpers import FakeClock, WarningLog, replace_file

HEAD = "apiVersion: apply.kagent.dev/v1alpha1\nkind: AccessPolicy\nspec:\n  rules:\n"
RULES = """\
  - subjects: [alice]
    namespaces: [payments, billing]
    verbs: [create, get]
  - groups: [sre]
    namespaces: ["*"]
    verbs: ["*", all-creators]
  - subjects: ["*"]
    namespaces: [sandbox]
    verbs: ["*"]
  - subjects: [auditor]
    groups: [audit]
    namespaces: [payments]
    verbs: [list, all-creators]
  - groups: ["*"]
    namespaces: [teams]
    verbs: [get]
"""
ALICE, BOB = Caller("alice"), Caller("bob", ("dev", "sre"))
EVE = Caller("eve", ("srex",))


NAMES = st.sampled_from(["a", "b", "c"])
PATTERNS = st.frozensets(st.sampled_from(["a", "b", "*"]), max_size=2)


@pytest.mark.parametrize(
    ("caller", "verb", "namespace", "allowed"),
    [
        (ALICE, "create", "payments", True),
        (ALICE, "get", "billing", True),
        (ALICE, "delete", "payments", False),
        (ALICE, "create", "payment", False),
        (ALICE, "delete", "sandbox", True),
        (ALICE, "all-creators", "sandbox", False),
        (BOB, "delete", "payments", True),
        (BOB, "all-creators", "anything", True),
        (EVE, "get", "payments", False),
        (EVE, "list", "sandbox", True),
        (Caller("auditor"), "list", "payments", True),
        (Caller("x", ("audit",)), "all-creators", "payments", True),
        (Caller("auditor"), "get", "payments", False),
        (EVE, "get", "teams", True),
        (ALICE, "get", "teams", False),
        (ALICE, "get", "", False),
        (ALICE, "get", "*", False),
        (Caller("*"), "get", "payments", False),
        (Caller("Alice"), "get", "payments", False),
        (Caller("sre"), "get", "billing", False),
        (Caller("x", ("alice",)), "get", "payments", False),
        (Caller("x", ("*",)), "get", "payments", False),
    ],
)
def test_rule_matching(caller: Caller, verb: str, namespace: str, allowed: bool) -> None:
    assert parse_policy("policy", (HEAD + RULES).encode()).allows(caller, Verb(verb), namespace) is allowed


APPLICATIONS = """\
  - {subjects: [portal, bot], groups: [apps], endUsers: ["*"], namespaces: [billing], verbs: [get]}
  - {subjects: ["*"], groups: [support], namespaces: ["*"], verbs: ["*"]}
  - {subjects: [bot], namespaces: [billing], verbs: [list]}
"""


@pytest.mark.parametrize(
    ("caller", "verb", "namespace", "allowed"),
    [
        (Caller("portal", end_user="maria"), "get", "billing", True),
        (Caller("portal", end_user="maria"), "list", "billing", False),
        (Caller("portal", end_user="maria"), "get", "shop", False),
        (Caller("portal", ("support",)), "get", "billing", False),
        (Caller("portal", ("support",)), "create", "billing", False),
        (Caller("portal"), "get", "shop", False),
        (Caller("kiosk", ("apps",)), "get", "shop", True),
        (Caller("kiosk", ("apps",)), "get", "billing", False),
        (Caller("*", ("apps",)), "get", "billing", False),
        (Caller("bot"), "list", "billing", True),
        (Caller("bot"), "get", "billing", False),
        (Caller("rep", ("support",)), "get", "billing", True),
        (Caller("rep", ("support",), end_user="maria"), "get", "billing", False),
    ],
)
def test_application_without_an_end_user_gets_only_the_rules_that_name_it(
    caller: Caller, verb: str, namespace: str, allowed: bool
) -> None:
    policy = parse_policy("policy", (HEAD + APPLICATIONS).encode())
    assert policy.allows(caller, Verb(verb), namespace) is allowed


@pytest.mark.parametrize(
    ("namespace", "tool", "is_needed"),
    [
        ("billing", "refund", True),
        ("billing", "email", False),
        ("billing", "Email", True),
        ("billing", "search", True),
        ("shop", "search", False),
        ("shop", "refund", True),
    ],
)
def test_call_needs_an_approver_unless_every_matching_entry_excepts_it(
    namespace: str, tool: str, is_needed: bool
) -> None:
    requirements = """\
  requireApprover:
  - {namespaces: [billing], exceptTools: [email]}
  - {namespaces: ["*"], exceptTools: [email, search]}
"""
    policy = parse_policy("policy", (HEAD + RULES + requirements).encode())
    assert policy.needs_approver(namespace, tool) is is_needed


def test_default_policy_accepts_no_end_user() -> None:
    assert not default_policy().allows(Caller("portal", end_user="maria"), Verb.GET, "billing")


@pytest.mark.parametrize("verb", list(Verb))
def test_default_policy_denies_only_the_verbs_for_the_instances_of_others(verb: Verb) -> None:
    is_for_others = verb in (Verb.ALL_CREATORS, Verb.APPROVE, Verb.READ_ALL)
    assert default_policy().allows(Caller("anybody"), verb, "anywhere") is not is_for_others


@pytest.mark.parametrize(
    ("rule", "line"),
    [
        ("- {subjects: [a], namespaces: [b], verbs: [get], verb: [list]}", 5),
        ("- subjects: [a]\n    namespace: [b]\n    verbs: [get]", 6),
        ("- {namespaces: [b], verbs: [get]}", 5),
        ("- {subjects: [a], verbs: [get]}", 5),
        ("- {subjects: [a], namespaces: [b]}", 5),
        ("- {subjects: [a], namespaces: [b], verbs: [suspend]}", 5),
        ("- {subjects: [a], namespaces: [pay-*], verbs: [get]}", 5),
        ("- {subjects: a, namespaces: [b], verbs: [get]}", 5),
        ("- {subjects: [7], namespaces: [b], verbs: [get], 7: x}", 5),
        ("- sre", 5),
        ("  a: b", 4),
        ("- {groups: [' a'], namespaces: [b], verbs: [get]}", 5),
        ("- {subjects: [a], namespaces: [b], verbs: [get], agents: [help*]}", 5),
        ("- {subjects: [a], namespaces: [b], verbs: [all-creators], agents: [c]}", 5),
        ("- {subjects: [a], namespaces: [b], verbs: [get], endUsers: [a b]}", 5),
        ("- verbs: [*]", 5),
        ("- verbs: [get]\n  groups: [a]\n    namespaces: [b]", 7),
        ("  []\n  rules: []", 6),
        ("- verbs: [get]\n\tgroups: [a]", 6),
        ("  []\n  requireApprover:", 6),
        ("  []\n  requireApprover:\n  - namespaces:", 7),
        ("  []\n  requireApprover: [{namespaces: []}]", 6),
        ("  []\n  requireApprover: [{namespaces: [a], exceptTool: [b]}]", 6),
        ("  []\n  requireApprover: [{namespaces: [a], exceptTools: ['*']}]", 6),
    ],
)
def test_invalid_policy_reports_line(rule: str, line: int, snapshot: SnapshotAssertion) -> None:
    with pytest.raises(InvalidFileError) as caught:
        parse_policy("policy.yaml", f"{HEAD}  {rule}\n".encode())
    assert caught.value.problems[-1].line == line
    assert str(caught.value) == snapshot


def write_approvers(namespaces: str, verbs: str, required: str) -> bytes:
    text = f"{HEAD}  - groups: [sre]\n    namespaces: [{namespaces}]\n    verbs: [{verbs}]\n"
    if required:
        text += f"  requireApprover:\n  - namespaces: [{required}]\n"
    return text.encode()


@pytest.mark.parametrize(
    ("namespaces", "verbs", "required"),
    [
        ("billing", "approve", "biling"),
        ("billing", "get, approve", ""),
        ("billing, shop", "approve", "shop, other"),
        ("'*'", "'*', all-creators, approve", "agent-team"),
    ],
)
def test_approve_is_refused_where_no_approver_is_required(
    namespaces: str, verbs: str, required: str, snapshot: SnapshotAssertion
) -> None:
    with pytest.raises(InvalidFileError) as caught:
        parse_policy("policy.yaml", write_approvers(namespaces, verbs, required))
    (problem,) = caught.value.problems
    assert problem.line == 6
    assert str(problem) == snapshot

    (entry,) = re.findall(r"add `\{namespaces: \[(.*?)\]\}`", problem.hint)
    edited = write_approvers(namespaces, verbs, f"{entry}, {required}")
    assert parse_policy("policy.yaml", edited).needs_approver("billing", "refund")


@pytest.mark.parametrize(
    ("namespaces", "verbs", "required"),
    [
        ("billing", "approve", "billing, shop"),
        ("billing", "approve", "'*'"),
        ("'*'", "approve", "'*'"),
        ("'*'", "'*'", "billing"),
        ("", "approve", "billing"),
    ],
)
def test_requirement_may_reach_further_than_its_approvers(namespaces: str, verbs: str, required: str) -> None:
    policy = parse_policy("policy.yaml", write_approvers(namespaces, verbs, required))
    assert policy.needs_approver("billing", "refund")


def test_each_rule_that_approves_too_much_is_reported() -> None:
    rules = ""
    for namespace in "billing", "shop", "lab", "ops":
        rules += f"  - {{groups: [sre], namespaces: [{namespace}], verbs: [approve]}}\n"
    requirements = "  requireApprover: [{namespaces: [billing]}, {namespaces: [lab]}]\n"
    with pytest.raises(InvalidFileError) as caught:
        parse_policy("policy.yaml", (HEAD + rules + requirements).encode())
    assert [problem.line for problem in caught.value.problems] == [6, 8]


@pytest.mark.parametrize("empty", ["[]", "null"])
@pytest.mark.parametrize("field", ["subjects", "namespaces", "verbs", "agents", "endUsers"])
def test_rule_with_an_emptied_list_grants_nothing(field: str, empty: str) -> None:
    fields = {"subjects": "[alice]", "namespaces": "[billing]", "verbs": "['*', all-creators]", field: empty}
    rule = ", ".join(f"{name}: {value}" for name, value in fields.items())
    policy = parse_policy("policy.yaml", f"{HEAD}  - {{{rule}}}\n".encode())
    for caller in ALICE, Caller("alice", end_user="maria"):
        assert not any(policy.allows(caller, verb, "billing") for verb in Verb)


def test_emptied_end_users_still_demand_the_header() -> None:
    emptied = APPLICATIONS.replace('endUsers: ["*"]', "endUsers: []")
    policy = parse_policy("policy.yaml", (HEAD + emptied).encode())
    assert not policy.allows(Caller("portal", ("support",)), Verb.GET, "billing")


def test_reports_all_errors_at_once() -> None:
    with pytest.raises(InvalidFileError) as caught:
        parse_policy("policy.yaml", b"apiVersion: v1\nkind: Policy\nspec:\n  rule: []\n")
    assert [problem.line for problem in caught.value.problems] == [1, 2, 4]


def test_reports_the_first_twenty_errors() -> None:
    with pytest.raises(InvalidFileError) as caught:
        parse_policy("policy.yaml", (HEAD + "  - sre\n" * 30).encode())
    assert [problem.line for problem in caught.value.problems] == list(range(5, 25))


def test_policy_is_one_document() -> None:
    assert parse_policy("policy.yaml", f"---\n{HEAD}{RULES}---\n".encode()).rules
    with pytest.raises(InvalidFileError, match="exactly one"):
        parse_policy("policy.yaml", f"{HEAD}{RULES}---\n{HEAD}{RULES}".encode())


def test_empty_policy_denies_everything() -> None:
    policy = parse_policy("policy", f"{HEAD.rstrip()} []\n".encode())
    assert not any(policy.allows(BOB, verb, "payments") for verb in Verb)


def test_invalid_reload_keeps_previous_policy(tmp_path: Path) -> None:
    clock, warnings = FakeClock(), WarningLog()
    path = replace_file(tmp_path / "policy", HEAD + RULES, 0o644)
    policy = PolicyFile(WatchedFile(str(path), parse_policy, warnings, clock, private=False))
    assert policy.allows(ALICE, Verb.GET, "payments")
    replace_file(path, "rules: []\n", 0o644)
    clock.now += 1
    assert policy.allows(ALICE, Verb.GET, "payments")
    assert len(warnings.lines) == 1
    replace_file(path, f"{HEAD.rstrip()} []\n", 0o644)
    clock.now += 1
    assert not policy.allows(ALICE, Verb.GET, "payments")


RULE = st.builds(PolicyRule, PATTERNS, PATTERNS, PATTERNS, st.frozensets(st.sampled_from(list(Verb))))
CALLER = st.builds(Caller, NAMES, st.lists(NAMES, max_size=2).map(tuple))


@given(
    rules=st.lists(RULE, max_size=4),
    more=RULE,
    caller=CALLER,
    verb=st.sampled_from(list(Verb)),
    namespace=NAMES,
)
def test_rules_are_additive_and_unordered(
    rules: list[PolicyRule], more: PolicyRule, caller: Caller, verb: Verb, namespace: str
) -> None:
    before = AccessPolicy(tuple(rules)).allows(caller, verb, namespace)
    after = AccessPolicy((more, *rules)).allows(caller, verb, namespace)
    assert after == (before or AccessPolicy((more,)).allows(caller, verb, namespace))
    assert AccessPolicy(tuple(reversed(rules))).allows(caller, verb, namespace) == before


@settings(max_examples=60)
@given(rules=st.lists(RULE, max_size=4), caller=CALLER, verb=st.sampled_from(list(Verb)), namespace=NAMES)
def test_unlisted_verb_is_denied(rules: list[PolicyRule], caller: Caller, verb: Verb, namespace: str) -> None:
    policy = AccessPolicy(
        tuple(PolicyRule(rule.subjects, rule.groups, rule.namespaces, rule.verbs - {verb}) for rule in rules)
    )
    assert not policy.allows(caller, verb, namespace)
    assert not AccessPolicy(()).allows(caller, verb, namespace)


def test_wildcard_excludes_the_verbs_for_the_instances_of_others() -> None:
    assert set(Verb) - WILDCARD_VERBS == {Verb.ALL_CREATORS, Verb.APPROVE, Verb.READ_ALL}
