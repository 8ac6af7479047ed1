from __future__ import annotations

import dataclasses

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kagent_apply.controller.gc import (
    GracePeriod,
    find_obsolete_names,
    find_obsolete_objects,
    merge_names,
    revision_template_names,
)
from kagent_apply.model.instance import AgentName, PreparedMember, PreparedRevision
from tests.apply.controller.objects import live_template

AGENT = AgentName("agent-team", "runtime", "agent")
OTHER = AgentName("agent-team", "runtime", "other")


@pytest.mark.parametrize(
    ("fields", "referenced", "agents", "owned", "is_obsolete"),
    [
        ({}, {}, {AGENT}, (), True),
        ({}, {"agent-team": frozenset({"x"})}, {AGENT}, (), False),
        ({}, {"elsewhere": frozenset({"x"})}, {AGENT}, (), True),
        ({}, {"agent-team": frozenset({"y"})}, {AGENT}, (), True),
        ({"is_managed": False}, {}, {AGENT}, ("agent-team",), False),
        ({"deleting": True}, {}, {AGENT}, (), False),
        ({}, {}, {OTHER}, (), False),
        ({}, {}, set(), (), False),
        ({}, {}, set(), ("agent-team",), True),
        ({}, {}, set(), ("elsewhere",), False),
        ({}, {}, {dataclasses.replace(AGENT, namespace="elsewhere")}, (), False),
    ],
)
def test_object_is_obsolete_if_managed_and_unreferenced(
    fields: dict[str, bool],
    referenced: dict[str, frozenset[str]],
    agents: set[AgentName],
    owned: tuple[str, ...],
    is_obsolete: bool,
) -> None:
    obsolete = find_obsolete_objects([live_template("x", **fields)], referenced, agents, owned)  # type: ignore[arg-type]
    assert bool(obsolete) is is_obsolete


_HASH = "0123456789ab"


@pytest.mark.parametrize(
    ("name", "is_obsolete"),
    [
        (f"agent-runtime-{_HASH}", True),
        (f"agent-runtime-reviewer-{_HASH}", True),
        (f"agent-runtime-kept-{_HASH}", False),
        ("agent-runtime", False),
        (f"agent-runtime{_HASH}", False),
        (f"agent-runtime-{_HASH[:-1]}", False),
        (f"agent-runtime-{_HASH[:-1]}g", False),
        (f"agent-runtime-{_HASH.upper()}", False),
        (f"other-runtime-{_HASH}", False),
        (f"x-agent-runtime-{_HASH}", False),
        (_HASH, False),
        ("", False),
    ],
)
def test_substrate_template_is_obsolete_only_if_name_matches_known_agent(
    name: str, is_obsolete: bool
) -> None:
    referenced = {"agent-team": frozenset({f"agent-runtime-kept-{_HASH}"})}
    assert bool(find_obsolete_names("agent-team", [name], referenced, [AGENT])) is is_obsolete
    assert not find_obsolete_names("elsewhere", [name], referenced, [AGENT])


def test_recognises_truncated_and_dotted_names() -> None:
    long = AgentName("n", "r" * 30, "a.b" + "t" * 40)
    name = f"{'a-b' + 't' * 40}-{'r' * 6}-{_HASH}"
    assert find_obsolete_names("n", [name], {}, [long]) == [name]


def test_merges_references_from_all_sources() -> None:
    member = PreparedMember("", "served", "sha256:0", b"")
    revision = PreparedRevision(AGENT, "sha256:1", "ate.dev/v1alpha1", {}, (member,))
    referenced = merge_names(
        {"agent-team": ["a"], "b": ["c"]}, {"agent-team": {"d"}}, revision_template_names([revision])
    )
    assert referenced == {"agent-team": frozenset({"a", "d", "served"}), "b": frozenset({"c"})}


_NAMES = st.sets(st.sampled_from("abcdefgh"))
_NAMES_BY_NAMESPACE = st.dictionaries(st.sampled_from(["n", "m"]), _NAMES)


@settings(max_examples=50, deadline=None)
@given(
    live=st.lists(st.tuples(st.sampled_from(["n", "m"]), st.sampled_from("abcdefgh"), st.booleans())),
    sources=st.lists(_NAMES_BY_NAMESPACE, max_size=3),
    owned=st.sets(st.sampled_from(["n", "m"])),
    known=st.booleans(),
)
def test_referenced_or_unmanaged_objects_are_never_obsolete(
    live: list[tuple[str, str, bool]], sources: list[dict[str, set[str]]], owned: set[str], known: bool
) -> None:
    templates = [live_template(name, namespace, is_managed=managed) for namespace, name, managed in live]
    agents = {AgentName("n", "runtime", "agent")} if known else set()
    obsolete = find_obsolete_objects(templates, merge_names(*sources), agents, owned)
    for template in obsolete:
        assert template.is_managed
        space = template.identity.namespace
        assert all(template.identity.name not in source.get(space, ()) for source in sources)
        assert space in owned or (known and space == "n")


def test_key_expires_after_grace_period() -> None:
    grace = GracePeriod(10.0)
    assert grace.expired(["a"], 0.0) == []
    assert grace.expired(["a", "b"], 9.9) == []
    assert grace.expired(["a", "b"], 10.0) == ["a"]
    assert grace.expired(["b", "a"], 20.0) == ["a", "b"]


@pytest.mark.parametrize("how", ["needed again", "unknown"])
def test_interruption_restarts_grace_period(how: str) -> None:
    grace = GracePeriod(10.0)
    grace.expired(["a"], 0.0)
    if how == "needed again":
        grace.expired([], 5.0)
    else:
        grace.restart()
    assert grace.expired(["a"], 10.0) == []
    assert grace.expired(["a"], 20.0) == ["a"]


@settings(max_examples=50, deadline=None)
@given(
    rounds=st.lists(st.tuples(st.integers(0, 5), st.sets(st.sampled_from("abc"))), max_size=12),
)
def test_key_needed_within_grace_period_never_expires(rounds: list[tuple[int, set[str]]]) -> None:
    grace, now, needed_at = GracePeriod(7.0), 0.0, dict.fromkeys("abc", 0.0)
    for step, obsolete in rounds:
        now += step
        for key in set("abc") - obsolete:
            needed_at[key] = now
        for key in grace.expired(sorted(obsolete), now):
            assert key in obsolete
            assert now - needed_at[key] >= 7.0
