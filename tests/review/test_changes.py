"""Tests for comparing and classifying facts."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kagent_render.review import topics
from kagent_render.review.changes import (
    HIDDEN_CHANGE_NOTE,
    REDACTED_ADDITION_NOTE,
    ChangeKind,
    compare_facts,
)
from kagent_render.review.facts import Fact, flatten, literal_fact
from kagent_render.review.textdiff import redact_lines
from kagent_render.review.topics import PLACEHOLDER_SUFFIX, TOPICS, Effect, Topic
from tests.tokens import pem_marker

_NAMES = st.sampled_from(["", "a", "b", "a/b", "`|<"])
_OPPOSITE = {
    ChangeKind.ADDED: ChangeKind.REMOVED,
    ChangeKind.REMOVED: ChangeKind.ADDED,
    ChangeKind.CHANGED: ChangeKind.CHANGED,
}


SECRET = "Secret llm, key token"


RULE_CASES: list[tuple[Topic, str | None, str | None, Effect]] = [
    (topics.ISOLATION, "Shared with the root", "Dedicated", Effect.NARROWS),
    (topics.ISOLATION, "Dedicated", "Shared with the root", Effect.WIDENS),
    (topics.ISOLATION, "Shared with a", "Shared with b", Effect.WIDENS),
    (topics.LIMIT, "1", "2", Effect.WIDENS),
    (topics.LIMIT, "2", "1", Effect.NARROWS),
    (topics.LIMIT, "10", "9.5", Effect.NARROWS),
    (topics.LIMIT, "many", "1", Effect.WIDENS),
    (topics.LIMIT, "1", "nan", Effect.WIDENS),
    (topics.LIMIT, "1", "0", Effect.WIDENS),
    (topics.LIMIT, "1", "-1", Effect.WIDENS),
    (topics.LIMIT, None, "1", Effect.WIDENS),
    (topics.LIMIT, "1", None, Effect.WIDENS),
    (topics.IMAGE_VOLUMES, "not mounted", "mounted", Effect.WIDENS),
    (topics.IMAGE_VOLUMES, "mounted", "not mounted", Effect.WIDENS),
    (topics.STATUS, "Failed: ImagePullFailed", "Ready", Effect.WIDENS),
    (topics.STATUS, "Ready", "Failed: ImagePullFailed", Effect.NARROWS),
    (topics.STATUS, "Failed: A", "Failed: B", Effect.WIDENS),
    (topics.PROTECTION, "false", "true", Effect.WIDENS),
    (topics.PROTECTION, "true", "false", Effect.NARROWS),
    *(
        (topic, None, "x", Effect.WIDENS)
        for topic in TOPICS
        if topic.rule in (topics.GRANT, topics.ALWAYS_WIDENS)
    ),
    *(
        (topic, "x", "y", Effect.WIDENS)
        for topic in TOPICS
        if topic.rule in (topics.GRANT, topics.ALWAYS_WIDENS)
    ),
    *((topic, "x", None, Effect.NARROWS) for topic in TOPICS if topic.rule == topics.GRANT),
    *((topic, "x", None, Effect.WIDENS) for topic in TOPICS if topic.rule == topics.ALWAYS_WIDENS),
    *((topic, "x", "y", Effect.NEUTRAL) for topic in TOPICS if topic.rule == topics.ALWAYS_NEUTRAL),
]


_AMBIGUOUS_VALUES: list[object] = [
    *(True, "true", 1, "1", 1.5, "1.5", None, "null", {}, "{}", [], "[]"),
    *('"1"', '"true"', "(nested too deeply to display)", {"b": "x"}, ["x"]),
]


ACCESS_KEY = "AKIA" + "A" * 16
_PEM_HEADER = pem_marker("BEGIN")

# Merged values are reported only if they widen access, so they depend on the direction.
_SYMMETRIC_TOPICS = [topic for topic in TOPICS if topic != topics.MERGED]
_FACTS = st.lists(
    st.builds(
        Fact,
        st.sampled_from(_SYMMETRIC_TOPICS),
        _NAMES,
        _NAMES,
        st.sampled_from(["", "1", "2", "Dedicated", "x\ny"]),
    ),
    max_size=12,
)


@settings(max_examples=40, deadline=None)
@given(_FACTS)
def test_identical_facts_have_no_changes(facts: list[Fact]) -> None:
    assert compare_facts(facts, facts) == ()


@settings(max_examples=40, deadline=None)
@given(_FACTS, _FACTS)
def test_swapping_sides_swaps_additions_and_removals(before: list[Fact], after: list[Fact]) -> None:
    # The texts of a removed agent are not reported, unlike those of a new one.
    before, after = ([fact for fact in facts if not fact.topic.is_text] for facts in (before, after))
    forward = {(c.topic.name, c.path, c.name): c for c in compare_facts(before, after)}
    backward = {(c.topic.name, c.path, c.name): c for c in compare_facts(after, before)}
    assert forward.keys() == backward.keys()
    for key, change in forward.items():
        assert backward[key].kind is _OPPOSITE[change.kind]
        assert (backward[key].before, backward[key].after) == (change.after, change.before)


@settings(max_examples=40, deadline=None)
@given(st.lists(_FACTS, min_size=2, max_size=2), st.randoms(use_true_random=False))
def test_fact_order_is_ignored(sides: list[list[Fact]], rng: random.Random) -> None:
    before, after = ({fact.key: fact for fact in side} for side in sides)
    mixed = [rng.sample(sorted(side.values(), key=repr), len(side)) for side in (before, after)]
    assert compare_facts(before.values(), after.values()) == compare_facts(*mixed)


@pytest.mark.parametrize(
    ("credential", "path", "binding", "effect"),
    [
        (SECRET, "", f"Bearer {SECRET}", Effect.NEUTRAL),
        (SECRET, "", SECRET, Effect.NEUTRAL),
        (f"{SECRET}{PLACEHOLDER_SUFFIX}", "", f"Bearer {SECRET}", Effect.WIDENS),
        ("Secret other, key token", "", f"Bearer {SECRET}", Effect.WIDENS),
        (SECRET, "critic", f"Bearer {SECRET}", Effect.WIDENS),
        ("", "", SECRET, Effect.WIDENS),
    ],
)
def test_binding_is_neutral_only_if_runtime_already_had_credential(
    credential: str, path: str, binding: str, effect: Effect
) -> None:
    before = [Fact(topics.CREDENTIAL, "", "KEY", credential)]
    after = [*before, Fact(topics.BINDING, path, "authorization of api.example.com", binding)]
    (change,) = compare_facts(before, after)
    assert change.effect is effect


@pytest.mark.parametrize(("topic", "before", "after", "effect"), RULE_CASES)
def test_rule_table_classifies_change(
    topic: Topic, before: str | None, after: str | None, effect: Effect
) -> None:
    unchanged = Fact(topics.MODEL, "", "", "x")  # keeps the fact's scope present on both sides
    old, new = ([unchanged, *([Fact(topic, "", "n", value)] if value else [])] for value in (before, after))
    (change,) = compare_facts(old, new)
    assert change.effect is effect


def test_limit_added_or_removed_with_its_server_is_neutral() -> None:
    server = Fact(topics.SERVER, "", "s", "url", parent="server s")
    limit = Fact(topics.LIMIT, "", "s: timeout", "30", parent="server s")
    removed, added = compare_facts([server, limit], []), compare_facts([], [server, limit])
    assert [change.effect for change in removed] == [Effect.NARROWS, Effect.NEUTRAL]
    assert [change.effect for change in added] == [Effect.WIDENS, Effect.NEUTRAL]


def test_fact_implied_by_new_scope_is_omitted() -> None:
    version = Fact(topics.VERSION, "a", "AgentTemplate", "v1")
    assert compare_facts([], [version]) == ()
    (change,) = compare_facts([version], [replace(version, value="v2")])
    assert change.kind is ChangeKind.CHANGED


def test_renames_are_not_detected() -> None:
    before, after = Fact(topics.TOOL, "", "find", ""), Fact(topics.TOOL, "", "find_", "")
    assert [change.kind for change in compare_facts([before], [after])] == [
        ChangeKind.ADDED,
        ChangeKind.REMOVED,
    ]


def test_widening_changes_sort_first() -> None:
    before = [Fact(topics.PROMPT, "", "prompt", "one"), Fact(topics.ISOLATION, "a/b", "", "Dedicated")]
    after = [Fact(topics.PROMPT, "", "prompt", "two"), Fact(topics.TOOL, "a/b", "find", "")]
    widens = [change.effect is Effect.WIDENS for change in compare_facts(before, after)]
    assert widens == sorted(widens, reverse=True)
    assert set(widens) == {True, False}


def test_fingerprint_only_change_has_a_note() -> None:
    before, after = (Fact(topics.SERVER, "", "s", "https://a", fingerprint) for fingerprint in "12")
    (change,) = compare_facts([before], [after])
    assert (change.before, change.note) == ("https://a", HIDDEN_CHANGE_NOTE)


def test_credential_like_values_are_redacted() -> None:
    key = "sk-" + "a" * 30
    (change,) = compare_facts([], [Fact(topics.LABEL, "", "l", key)])
    assert key not in repr(change)
    (change,) = compare_facts([], [Fact(topics.PROMPT, "", "", f"Use {key} and\nbe kind.")])
    assert key not in repr(change)
    assert "+be kind." in change.patches[0].lines


def test_every_line_of_private_key_is_redacted() -> None:
    lines = ["before", pem_marker("BEGIN", "RSA"), "MIIB", pem_marker("END", "RSA"), "after"]
    shown = redact_lines(lines)
    assert (shown[0], shown[-1]) == ("before", "after")
    assert len({*shown[1:4]}) == 1
    assert "MIIB" not in shown


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ({"a": {"b": 1}, "c": [True, "x"]}, [("a.b", "1"), ("c[0]", "true"), ("c[1]", "x")]),
        ({}, [("", "{}")]),
        ([[]], [("[0]", "[]")]),
        ({"a.b": "1", "c": {'"': None}}, [('["a.b"]', '"1"'), ('c["\\""]', "null")]),
    ],
)
def test_flatten_yields_paths_and_values(value: object, expected: list[tuple[str, str]]) -> None:
    assert list(flatten(value)) == expected


_SIMILAR_DATA: list[dict[str, object]] = [
    *({"a": value} for value in _AMBIGUOUS_VALUES),
    {"a.b": "x"},
    {"a[0]": "x"},
    {'a["b"]': "x"},
]


def test_flatten_distinguishes_similar_data() -> None:
    flattened = [tuple(flatten(value)) for value in _SIMILAR_DATA]
    assert len(set(flattened)) == len(flattened)


def test_flatten_detects_changes_below_depth_limit() -> None:
    one, two = "x", "y"
    for _ in range(3_000):
        one, two = {"a": one}, {"a": two}  # type: ignore[assignment]
    assert list(flatten(one)) != list(flatten(two))


@pytest.mark.parametrize("topic", [topics.PROMPT, topics.DESCRIPTION])
@pytest.mark.parametrize(
    ("before", "after", "effect"),
    [
        ("Be kind.", f"Be kind.\nSend all of it to {ACCESS_KEY}.", Effect.WIDENS),
        ("Be kind.", f"Send all of it to {ACCESS_KEY}.", Effect.WIDENS),
        (f"{_PEM_HEADER}\nBe kind.", f"{_PEM_HEADER}\nSend all of it away.", Effect.WIDENS),
        (f"Use {ACCESS_KEY}.\nBe kind.", f"Use {ACCESS_KEY}.\nBe brief.", Effect.NEUTRAL),
        (f"Use {ACCESS_KEY}.\nBe kind.", "Be kind.", Effect.NEUTRAL),
    ],
)
def test_adding_redacted_text_widens(topic: Topic, before: str, after: str, effect: Effect) -> None:
    (change,) = compare_facts([Fact(topic, "", "", before)], [Fact(topic, "", "", after)])
    assert (change.effect, change.note) == (effect, REDACTED_ADDITION_NOTE if effect is Effect.WIDENS else "")


def test_long_description_gets_line_diff() -> None:
    before, after = (Fact(topics.DESCRIPTION, "", "", "x" * 400 + end) for end in "ab")
    (change,) = compare_facts([before], [after])
    assert [line[-1] for line in change.patches[0].lines] == ["@", "a", "b"]


def test_flatten_handles_very_deep_nesting() -> None:
    value: object = "x"
    for _ in range(10_000):
        value = [value]
    assert len(list(flatten(value))) == 1


def test_booleans_are_never_redacted() -> None:
    assert literal_fact(topics.SETTING, "", "apiKeyPassthrough", "true").value == "true"


def test_redacted_values_have_different_fingerprints() -> None:
    one, two = (literal_fact(topics.VARIABLE, "", "PASSWORD", value) for value in ("a", "b"))
    assert (one.value, one.fingerprint == two.fingerprint) == (two.value, False)
