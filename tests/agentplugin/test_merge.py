from __future__ import annotations

import copy
from functools import reduce
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kagent_render.agentplugin.config import equality_key, merge_configs, read_config
from kagent_render.formats.yaml_reader import read_first_value

MANAGED = "platforms: {google_chat: {enabled: false}, slack: {enabled: false}}"


@pytest.mark.parametrize(
    ("base", "extra", "merged"),
    [
        ("a: {b: {c: 1}}", "a: {b: {d: 2}}", "a: {b: {c: 1, d: 2}}"),
        ("l: [a, b]", "l: [b, c]", "l: [a, b, c]"),
        ("{}", "l: [b, b, a]", "l: [b, b, a]"),
        ("l: [b, b, a]", "l: [c, a, c, a, d]", "l: [b, b, a, c, d]"),
        ("l: [1, 'true']", "l: ['1', true, 1.0]", "l: [1, 'true', '1', true]"),
        ("l: [1.5]", "l: [1.50, '1.5']", "l: [1.5, '1.5']"),
        ("l: [0, null]", "l: [false, '', null]", "l: [0, null, false, '']"),
        ("l: [{one: 1}, {two: 2}]", "l: [{two: 2}, {three: 3}]", "l: [{one: 1}, {two: 2}, {three: 3}]"),
        ("l: [{a: {b: [1]}}]", "l: [{a: {b: [1.0]}}, {a: {b: [on]}}]", "l: [{a: {b: [1]}}, {a: {b: [on]}}]"),
        ("l: [[1]]", "l: [[1], [1, 1], []]", "l: [[1], [1, 1], []]"),
        ("a: 1", "a: 2", "a: 2"),
        ("a: [1]", "a: x", "a: x"),
        ("a: x", "a: [1]", "a: [1]"),
        ("a: {b: 1}", "a: [1]", "a: [1]"),
        ("a: [1]", "a: {b: 1}", "a: {b: 1}"),
        ("a: {b: 1}", "a:", "a:"),
        ("a:", "a: {b: 1}", "a: {b: 1}"),
        ("{}", "approvals: {}", "approvals: {}"),
        ("a: {b: 1}", "a: {}", "a: {b: 1}"),
        (MANAGED, "platforms:", "platforms:"),
        (MANAGED, "platforms: foo", "platforms: foo"),
        (MANAGED, "platforms: {slack: }", "platforms: {google_chat: {enabled: false}, slack: }"),
    ],
)
def test_merge_rules(base: str, extra: str, merged: str) -> None:
    assert same(merge_configs(parse(base), parse(extra)), parse(merged))


@pytest.mark.parametrize(
    ("configs", "merged"),
    [
        (["platforms:"], "platforms:"),
        (
            ["platforms: {slack: null, google_chat: {enabled: true}}"],
            "platforms: {slack: null, google_chat: {enabled: true}}",
        ),
        (["platforms: {slack: {enabled: true}}"], MANAGED.replace("k: {enabled: false", "k: {enabled: true")),
        (["platforms: {a: 1}\n---\nplatforms: {b: 2}"], MANAGED.replace("{g", "{a: 1, g")),
        (["# c"], MANAGED),
        (["~"], MANAGED),
        (["- a"], MANAGED),
        (["approvals:"], f"approvals:\n{MANAGED}"),
        (["approvals: {mode: x}", "approvals:"], f"approvals:\n{MANAGED}"),
        (["approvals: {mode: off}", "approvals: {mode: manual}"], f"approvals: {{mode: manual}}\n{MANAGED}"),
        (["approvals: [b, b, a]", "approvals: [c, a, c, a, d]"], f"approvals: [b, b, a, c, d]\n{MANAGED}"),
        (["approvals: {cli: [a]}", "approvals: {cli: a2}"], f"approvals: {{cli: a2}}\n{MANAGED}"),
        (["approvals: {cli: a2}", "approvals: {cli: [a]}"], f"approvals: {{cli: [a]}}\n{MANAGED}"),
        (
            ["approvals: [1, 1.0, '1', true]", "approvals: [1.0, 'true', {a: 1}, {a: 1.0}, [1], [1]]"],
            f"approvals: [1, 1, '1', true, 'true', {{a: 1}}, [1]]\n{MANAGED}",
        ),
    ],
)
def test_plugins_merge_over_operator_config_in_order(configs: list[str], merged: str) -> None:
    values = merge_configs(parse(MANAGED), *(read_config(config).values for config in configs))
    assert same(values, parse(merged))


def parse(text: str) -> Any:
    return read_first_value(text.encode())


LEAVES = st.sampled_from([None, True, False, 0, 1, 1.0, 1.5, "", "1", "true", "a"])
NAMES = st.sampled_from("abc")
VALUES: st.SearchStrategy[Any] = st.recursive(
    LEAVES,
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(NAMES, inner),
    max_leaves=10,
)
CONFIGS = st.dictionaries(NAMES, VALUES)
TREES_OF_SETS: st.SearchStrategy[Any] = st.recursive(
    st.lists(LEAVES, max_size=4, unique_by=equality_key),
    lambda inner: st.dictionaries(NAMES, inner),
    max_leaves=10,
)
SETS = st.dictionaries(NAMES, TREES_OF_SETS)


def same(one: Any, other: Any) -> bool:
    return equality_key(one) == equality_key(other)


@given(base=CONFIGS, extra=CONFIGS)
def test_merge_copies_its_arguments(base: Any, extra: Any) -> None:
    before = copy.deepcopy((base, extra))
    merged = merge_configs(base, extra)
    collections = {id(part) for part in nested_collections(base)} | {
        id(part) for part in nested_collections(extra)
    }
    assert not collections & {id(part) for part in nested_collections(merged)}
    clear_collections(merged)
    assert (base, extra) == before


@given(base=CONFIGS, extra=CONFIGS)
def test_merge_is_idempotent(base: Any, extra: Any) -> None:
    assert same(merge_configs(base, extra, extra), merge_configs(base, extra))


@given(config=CONFIGS)
def test_empty_config_is_merge_identity(config: Any) -> None:
    assert merge_configs({}, config) == merge_configs(config, {}) == config


@given(base=st.lists(VALUES), extra=st.lists(VALUES))
def test_list_merge_appends_new_items_in_order(base: Any, extra: Any) -> None:
    united = merge_configs({"l": base}, {"l": extra})["l"]
    assert united[: len(base)] == base
    added = [equality_key(item) for item in united[len(base) :]]
    assert added == [
        key for key in dict.fromkeys(map(equality_key, extra)) if key not in set(map(equality_key, base))
    ]


@given(one=SETS, two=SETS, three=SETS)
def test_merge_is_associative_for_compatible_types(one: Any, two: Any, three: Any) -> None:
    if (
        not has_type_conflict(one, two)
        and not has_type_conflict(merge_configs(one, two), three)
        and not has_type_conflict(two, three)
    ):
        assert same(
            merge_configs(merge_configs(one, two), three), merge_configs(one, merge_configs(two, three))
        )


@given(values=st.lists(LEAVES, min_size=1))
def test_last_scalar_wins(values: list[Any]) -> None:
    assert same(merge_configs({}, *({"a": {"b": value}} for value in values)), {"a": {"b": values[-1]}})


def test_deep_values_merge() -> None:
    deep: Any = {}
    for _ in range(100):
        deep = {"a": deep, "l": [deep]} if not deep else {"a": deep}
    assert merge_configs(deep, deep) == deep


def test_long_list_merges_in_linear_time() -> None:
    items = [{"n": number} for number in range(50_000)]
    assert len(merge_configs({"l": items}, {"l": items[::-1]})["l"]) == len(items)


def test_many_configs_merge_in_linear_time() -> None:
    extras = [{"p": {f"k{number}": number, "l": [number]}} for number in range(20_000)]
    merged = merge_configs({}, *extras)
    assert merged["p"]["l"] == list(range(len(extras)))
    assert len(merged["p"]) == len(extras) + 1


@given(base=CONFIGS, extras=st.lists(CONFIGS, max_size=5))
def test_merging_many_equals_merging_one_at_a_time(base: Any, extras: list[Any]) -> None:
    assert same(merge_configs(base, *extras), reduce(merge_configs, extras, base))


def nested_collections(value: Any) -> list[Any]:
    if not isinstance(value, dict | list):
        return []
    inner = value.values() if isinstance(value, dict) else value
    return [value, *(part for child in inner for part in nested_collections(child))]


def clear_collections(value: Any) -> None:
    for part in nested_collections(value):
        part.clear()


def has_type_conflict(base: Any, extra: Any) -> bool:
    if isinstance(base, dict) and isinstance(extra, dict):
        return any(has_type_conflict(base[key], extra[key]) for key in base.keys() & extra.keys())
    return type(base) is not type(extra)
