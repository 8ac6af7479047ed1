"""Tests for parsing, locating, merging and checking `spec.config`."""

from __future__ import annotations

import copy
import json
import re
import textwrap
from functools import reduce
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from syrupy.assertion import SnapshotAssertion

from kagent_render.agentplugin.config import (
    check_configs,
    config_line,
    config_position,
    equality_key,
    merge_configs,
    read_config,
)
from kagent_render.agentplugin.model import PluginConfig
from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.yaml_reader import EagerLocator, YAMLInvalidError, read_first_value
from kagent_render.manifests.hub import AgentPlugin
from tests.render.agentplugin.configured import (
    CONFIG_LINE,
    HEAD,
    parse_plugins,
    plugin_with_config,
    plugin_with_field,
)
from tests.render.sources.yaml_texts import TextMaker

if TYPE_CHECKING:
    from kagent_render.common.diagnostics.model import FieldPath


LONG = "platforms: {a: &a " + "x" * 1000 + ", b: ["


A: FieldPath = ("platforms", "a")
INNER = "platforms:\n  # c\n  a: 1\n"

MANAGED = "platforms: {google_chat: {enabled: false}, slack: {enabled: false}}"


LEAVES = st.sampled_from([None, True, False, 0, 1, 1.0, 1.5, "", "1", "true", "a"])
NAMES = st.sampled_from("abc")

BASE: dict[str, Any] = {
    "approvals": {"cron_mode": "approve"},
    "platforms": {"google_chat": {"enabled": False}, "slack": {"enabled": False, "extra": {"rich": True}}},
}
FRONT_DOOR = {"platform": {"platform_toolsets": {"slack": ["gke", "memory"]}}}


CANARY = "canary-5e1f"


def platforms(value: str) -> Any:
    """Parse `value` as an entry under `platforms`."""
    config = read_config(f"platforms:\n  v: {value}\n")
    assert not config.problem, config
    return config.values["platforms"]["v"]


@pytest.mark.parametrize(
    "text",
    [
        "",
        "  \n\t\n",
        "\u00a0",
        "# c\n",
        "~",
        "null",
        "---\n",
        "---\n---\napprovals: {}\n",
        "{}",
        "%YAML 1.1\n---\n",
    ],
)
def test_empty_config(text: str) -> None:
    assert read_config(text) == PluginConfig()


@pytest.mark.parametrize(
    ("text", "issue_text"),
    [
        ("platforms: {a: 1", "line 1: missing `,` or `}` in a mapping"),
        ("a: b: c\n", "line 1: a second `:` is not allowed here"),
        (
            "platforms:\n\ta: 1\n",
            "line 2: a tab is used for indentation",
        ),
        ("- a", "line 1: the root is a list, not a mapping"),
        ("text", "line 1: the root is a text, not a mapping"),
        ("5", "line 1: the root is a number, not a mapping"),
        ("0.5", "line 1: the root is a number, not a mapping"),
        ("on", "line 1: the root is a boolean, not a mapping"),
        ("platforms: {~: 1}", "line 1: a mapping key must not be null"),
        ("logging:\n  null: 1", "line 2: a mapping key must not be null"),
        ("platforms: {a: .inf}", "line 1: infinity and NaN cannot be represented in JSON"),
        ("logging: [-.inf]", "line 1: infinity and NaN cannot be represented in JSON"),
        ("a: 1\nplatforms: {a: .nan}", "line 2: infinity and NaN cannot be represented in JSON"),
        ("platforms: *a", "line 1: an alias references an undefined anchor"),
        ("platforms: &a [*a]", "line 1: an alias references a node that contains it"),
    ],
)
def test_invalid_or_non_mapping_config_is_ignored(text: str, issue_text: str) -> None:
    config = read_config(text)
    assert (config.values, config.dropped) == ({}, ())
    assert f"line {config.line}: {config.problem}" == issue_text


@pytest.mark.parametrize(
    ("text", "value"),
    [
        *[(word, True) for word in ("y", "Y", "yes", "Yes", "YES", "on", "On", "ON", "true", "True", "TRUE")],
        *[(word, False) for word in ("n", "N", "no", "No", "NO", "off", "Off", "OFF", "false", "FALSE")],
        *[(word, None) for word in ("", "~", "null", "Null", "NULL")],
        ("yEs", "yEs"),
        ("'off'", "off"),
        ("!!binary aGk=", "hi"),
        ("!foo bar", "bar"),
        ("2024-01-01", "2024-01-01"),
        ("2024-01-01T00:00:00Z", "2024-01-01T00:00:00Z"),
        ("1:30", "1:30"),
        ("08", 8),
        ("1e3", 1000),
        ("010", 8),
        ("0o10", 8),
        ("0x1F", 31),
        ("0b11", 3),
        ("1_000", 1000),
        ("1.0", 1),
        ("1.5", 1.5),
        ("9007199254740993", 9007199254740992),
        ("18446744073709551615", 18446744073709552000),
        ("100000000000000000000", 100000000000000000000),
        ("1e400", "1e400"),
        ("=", "="),
        ("[&a {x: 1}, *a]", [{"x": 1}, {"x": 1}]),
        ("{<<: {x: 1}, z: 2}", {"x": 1, "z": 2}),
        ("{x: 1, x: 2}", {"x": 2}),
        ("{1: a, 1.5: b, off: c, y: d}", {"1": "a", "1.5": "b", "false": "c", "true": "d"}),
    ],
)
def test_scalars_follow_yaml_1_1_and_go_json(text: str, value: Any) -> None:
    read = platforms(text)
    assert (read, type(read)) == (value, type(value))


def test_equivalent_boolean_keys_are_merged() -> None:
    read = read_config("approvals: {on: 1, off: 2, yes: 3}").values["approvals"]
    assert read.keys() == {"true", "false"}
    assert read["false"] == 2


def test_last_duplicate_key_wins() -> None:
    assert read_config("platforms: {a: 1}\nplatforms: {b: 2}") == PluginConfig({"platforms": {"b": 2}})


@pytest.mark.parametrize("rest", ["platforms: {b: 2}", "{", "\tx", "- a\n b: c", "%TAG x", "*a", "- !<"])
def test_only_first_document_is_parsed(rest: str) -> None:
    assert read_config(f"platforms: {{a: 1}}\n---\n{rest}") == PluginConfig({"platforms": {"a": 1}})


@pytest.mark.parametrize(
    ("text", "kept", "dropped"),
    [
        ("Platforms: {a: 1}", [], ("Platforms",)),
        ("on: [x]", [], ("true",)),
        ('"": 3\nagent: {}\nplugins: {}', [], ("", "agent", "plugins")),
        ("plugins: 1\nagent: 2", [], ("agent", "plugins")),
        ("é: 1\nz: 2\nZ: 3\n😀: 4\n\uffee: 5", [], ("Z", "z", "é", "\uffee", "😀")),
        ("approvals: 1\nplatforms: a\nplatform_toolsets: []", list("123"), ()),
        ("agent: {a: 1}\napprovals: {b: 2}", ["approvals"], ("agent",)),
        ("platform-toolsets: {}", [], ("platform-toolsets",)),
    ],
)
def test_unknown_keys_are_dropped_and_sorted(text: str, kept: list[str], dropped: tuple[str, ...]) -> None:
    config = read_config(text)
    assert len(config.values) == len(kept)
    assert config.dropped == dropped


def test_aliases_are_copied() -> None:
    values = read_config("platforms: &a {x: [1]}\napprovals: *a").values
    assert values["platforms"] == values["approvals"]
    assert values["platforms"] is not values["approvals"]
    assert values["platforms"]["x"] is not values["approvals"]["x"]


@pytest.mark.parametrize(
    "text",
    [
        "platforms: " + "[" * 200 + "]" * 200,
        "%TAG !a! tag:a\n" * 200 + "---\nplatforms: 1",
        "a0: &a0 [x]\n" + "".join(f"a{n}: &a{n} [{', '.join([f'*a{n - 1}'] * 9)}]\n" for n in range(1, 9)),
    ],
    ids=["nesting", "directives", "aliases"],
)
def test_resource_exhaustion_is_rejected(text: str) -> None:
    assert read_config(text).problem


@pytest.mark.parametrize(
    ("text", "kept"),
    [
        pytest.param(LONG + "*a, " * 1040 + "]}", True, id="below 1 MiB"),
        pytest.param(LONG + "*a, " * 1050 + "]}", False, id="aliased string"),
        pytest.param("platforms: &a {k: " + "x" * 600_000 + "}\napprovals: *a", False, id="aliased mapping"),
        pytest.param("platforms: " + "x" * ((1 << 20) - 20), True, id="1 MiB"),
        pytest.param("platforms: " + "x" * ((1 << 20) + 1), False, id="more than 1 MiB"),
        pytest.param("agent: " + "x" * (2 << 20), True, id="dropped keys are not counted"),
    ],
)
def test_oversized_config_is_ignored(text: str, kept: bool) -> None:
    config = read_config(text)
    assert (config.problem == "") is kept
    if not kept:
        assert config.problem == "it exceeds the 1 MiB limit of a ConfigMap"
        assert config.values == {}


def relative_position(plugin: AgentPlugin, *paths: FieldPath) -> tuple[int, int]:
    """Return (line relative to `config:`, column)."""
    position = config_position(plugin, *paths)
    return position.line - CONFIG_LINE, position.column


@pytest.mark.parametrize(
    ("field", "found"),
    [
        ("config: |\n  platforms:\n    # c\n    a: 1\n", (3, 7)),
        ("config: |-\n  platforms:\n    a: 1\n", (2, 7)),
        ("config: |+\n  platforms:\n    a: 1\n\n\n", (2, 7)),
        ("config: |\n          platforms:\n            a: 1\n", (2, 15)),
        ("config: |\n\n\n  platforms:\n    a: 1\n", (4, 7)),
        ("config: |2\n   platforms:\n     a: 1\n", (2, 8)),
        ("config: |1-\n  platforms:\n   a: 1\n", (2, 6)),
        ("config: |-2\n\n   \n    platforms:\n     a: 1\n", (4, 8)),
        ("config:   |   # why\n  platforms:\n    a: 1\n", (2, 7)),
        ("config: !!str |\n  platforms:\n    a: 1\n", (2, 7)),
        ("config: &a |\n  platforms:\n    a: 1\n", (2, 7)),
        ("config: !!str &a  # | x\n  |\n  platforms:\n    a: 1\n", (3, 7)),
        ("config:\n  |\n  platforms:\n    a: 1\n", (3, 7)),
        ("config: |\n  # c\n  platforms: {b: 1,\n    a: 1}\n", (3, 7)),
        ("config: |\n  platforms:\n    \u00e9\u0301: {}\n    a: 1\n", (3, 7)),
        ("config: |\n  platforms: {\U0001f600: 1, a: 1}\n", (1, 23)),
        ('config: |\n  "platforms":\n    "a": 1\n', (2, 7)),
        ("? config\n: |\n  platforms:\n    a: 1\n", (3, 7)),
        ("config: |\r\n  platforms:\r\n    a: 1\r\n", (2, 7)),
        ("config: 'platforms: {a: 1}'\n", (0, 3)),
        ("config: \"platforms:\\n  a: 1\"\n", (0, 3)),
        ("config: \"platforms:\n  \\n  a: 1\"\n", (0, 3)),
        ("config: >\n  platforms:\n    a: 1\n", (0, 3)),
        ("config: |\n  # \u2028\n  platforms:\n    a: 1\n", (0, 3)),
        ("config: |\n  # \u0085  platforms:\n    a: 1\n", (0, 3)),
    ],
)  # fmt: skip
def test_keys_are_located_only_in_literal_blocks(field: str, found: tuple[int, int]) -> None:
    assert relative_position(plugin_with_field(field), A) == found


def test_earliest_key_is_located() -> None:
    plugin = plugin_with_config("platforms:\n  b: 1\n  a: 1\napprovals: 1\n")
    assert relative_position(plugin, ("approvals",), A, ("platforms", "b")) == (2, 7)


@pytest.mark.parametrize(
    ("path", "found"),
    [
        ((), (1, 5)),
        (("platforms", "absent"), (1, 5)),
        (("platforms", "a", "deeper"), (3, 7)),
        (("absent",), (1, 5)),
    ],
)
def test_missing_key_is_located_at_nearest_ancestor(path: FieldPath, found: tuple[int, int]) -> None:
    assert relative_position(plugin_with_config(INNER), path) == found


def test_position_defaults_to_config_field() -> None:
    assert relative_position(plugin_with_config(INNER)) == (0, 3)
    assert relative_position(plugin_with_field("other: 1\n")) == (0 - 3, 1)


def test_line_of_invalid_config_is_located() -> None:
    position = config_line(plugin_with_config("platforms:\n\ta: {\n"), 2)
    assert (position.line, position.column) == (CONFIG_LINE + 2, 5)
    position = config_line(plugin_with_field("config: '{'\n"), 1)
    assert (position.line, position.column) == (CONFIG_LINE, 3)


def test_keys_are_located_in_first_document() -> None:
    assert relative_position(
        plugin_with_config("platforms:\n  a: 1\n---\nplatforms:\n  a: 2\n--- {\n"), A
    ) == (2, 7)


def test_duplicate_key_is_located_at_last_occurrence() -> None:
    assert relative_position(plugin_with_config("platforms: {a: 1}\nplatforms:\n  a: 2\n"), A) == (3, 7)


def test_keys_are_located_in_each_list_item() -> None:
    items = [
        HEAD.format(name=f"p{n}") + f"  config: |\n    # {n}\n    platforms: {{a: {n}}}\n" for n in range(3)
    ]
    listed = "".join(f"- {textwrap.indent(item, '  ')[2:]}" for item in items)
    text = f"apiVersion: kubeagents.x-k8s.io/v1alpha1\nkind: AgentPluginList\nitems:\n{listed}"
    lines = text.split("\n")
    for number, plugin in enumerate(parse_plugins(text)):
        position = config_position(plugin, A)
        assert lines[position.line - 1][position.column - 1 :] == f"a: {number}}}"


def test_aliased_config_is_located_at_anchor() -> None:
    anchored = HEAD.format(name="one") + "  config: &c |\n    platforms:\n      a: 1\n"
    aliased = HEAD.format(name="two") + "  config: *c\n"
    listed = "".join(f"- {textwrap.indent(item, '  ')[2:]}" for item in (anchored, aliased))
    one, two = parse_plugins(f"apiVersion: v1\nkind: List\nitems:\n{listed}")
    assert config_position(one, A) == config_position(two, A)
    assert config_position(two).line > config_position(two, A).line


def test_locator_keeps_no_text_from_file_with_secret() -> None:
    secret = "---\napiVersion: v1\nkind: Secret\nstringData:\n  token: |\n    hidden\n"
    block = "  config: |\n" + textwrap.indent(INNER, "    ")
    plugin = parse_plugins(HEAD.format(name="one") + block + secret)[0]
    assert relative_position(plugin, A) == (3, 7)
    assert isinstance(plugin.document.locator, EagerLocator)
    assert not re.search("hidden|platforms", repr(plugin.document.locator))


@given(
    before=st.lists(
        st.sampled_from(["", "   ", "# c", "x: 1", "é: |\n    text\n\n  # no comment"]), max_size=4
    ),
    indentation=st.integers(1, 9),
    chomping=st.sampled_from(["", "-", "+"]),
    explicit=st.booleans(),
)
def test_key_is_located_for_any_block_header(
    before: list[str], indentation: int, chomping: str, explicit: bool
) -> None:
    # Without an indentation indicator, the first non-blank line sets the indentation.
    explicit = explicit or "   " in before
    lines = [*"\n".join(before).split("\n"), "platforms:", "   a: 1"]
    header = f"  config: |{indentation if explicit else ''}{chomping}\n"
    block = "".join(f"  {' ' * indentation}{line}\n" if line else "\n" for line in lines)
    manifest = HEAD.format(name="plugin") + header + block
    position = config_position(parse_plugins(manifest)[0], A)
    assert manifest.split("\n")[position.line - 1][position.column - 1 :] == "a: 1"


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


def check(*plugins: AgentPlugin, overlays: Any = FRONT_DOOR) -> list[Diagnostic]:
    configs = [(plugin, read_config(plugin.config)) for plugin in plugins]
    return list(check_configs(configs, BASE, overlays))


def reasons_and_lines(*plugins: AgentPlugin) -> list[tuple[str, int]]:
    """Return (reason, line relative to `config:`) for each diagnostic."""
    return [(diagnostic.reason.value, line_of(diagnostic)) for diagnostic in check(*plugins)]


def line_of(diagnostic: Diagnostic) -> int:
    assert diagnostic.source is not None
    return diagnostic.source.line - CONFIG_LINE


@pytest.mark.parametrize(
    "config",
    [
        "platforms:\n  pubsub: {enabled: true}\napprovals: {cron_mode: approve}\n",
        "platform_toolsets:\n  slack: [a, b]\n  chat: [a, 1, true]\n",
        "platforms: {slack: {enabled: true}}\n",
        "platforms: {pubsub: {routes: [{a: 1}]}}\n",
        "approvals: {}\nplatforms: {}\n",
        "approvals: {mode: off}\n",
        "# c\n",
    ],
)
def test_valid_config_has_no_diagnostics(config: str) -> None:
    assert check(plugin_with_config(config), plugin_with_config(config, "second", "platform")) == []


@pytest.mark.parametrize(
    ("config", "reason", "line"),
    [
        ("platforms:\n  a: [\n", "PluginConfigInvalid", 3),
        ("platforms:\n\ta: 1\n", "PluginConfigInvalid", 2),
        ("# c\n- a\n", "PluginConfigInvalid", 1),
        ("platforms:\n  a: .inf\n", "PluginConfigInvalid", 2),
        ("platforms:\n  a: " + "x" * (1 << 20), "PluginConfigInvalid", 0),
        ("platforms: {}\nz: 1\nagent: 2\n", "PluginConfigDropped", 2),
        ("platforms: {}\nPlatforms: 1\n", "PluginConfigDropped", 2),
        ("approvals: {}\nplatforms:\n", "PluginConfigErases", 2),
        ("platforms:\n  slack: null\n", "PluginConfigErases", 2),
        ("platforms:\n  slack: [a]\n", "PluginConfigErases", 2),
        ("platforms:\n  slack: {extra: x}\n", "PluginConfigErases", 2),
        ("platforms: x\n", "PluginConfigErases", 1),
        ("approvals:\n  rules:\n  - {a: 1}\n", "PluginConfigUnmergeable", 2),
        ("platform_toolsets:\n  slack:\n    a: 1\n    b: [[x]]\n", "PluginConfigUnmergeable", 4),
        ("approvals: [1, [2]]\n", "PluginConfigUnmergeable", 1),
        ("approvals:\n  cron_mode: deny\n", "PluginNotServed", 2),
        ("approvals:\n", "PluginConfigErases", 1),
        ("platforms:\n  slack:\n    sign: '='\n", "PluginConfigUnmergeable", 3),
        ("platform_toolsets: {cli: [a, '<<', '=']}\n", "PluginConfigUnmergeable", 1),
        ("approvals:\n  '<<': x\n", "PluginConfigUnmergeable", 2),
        ("platform_toolsets:\n  slack: [a]\n  cli: null\n", "PluginConfigErases", 3),
        ("approvals: {deep: {er: ~}}\n", "PluginConfigErases", 1),
    ],
)
def test_problem_is_reported_at_its_line(config: str, reason: str, line: int) -> None:
    assert reasons_and_lines(plugin_with_config(config)) == [(reason, line)]


def test_equals_sign_is_allowed_as_key() -> None:
    assert reasons_and_lines(plugin_with_config("approvals: {'=': x}\n")) == []


def test_null_over_managed_value_has_two_warnings() -> None:
    actual = reasons_and_lines(plugin_with_config("approvals:\n  cron_mode:\n"))
    assert sorted(actual) == [("PluginConfigErases", 2), ("PluginNotServed", 2)]


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        ("approvals: {mode: a}", "approvals:\n  mode: b", [("PluginConflict", 2)]),
        ("approvals: {mode: a}", "approvals:\n  mode: a", []),
        ("approvals: {k: 1}", "approvals: {k: 1.0}", []),
        ("approvals: {k: 1}", "approvals: {k: true}", [("PluginConflict", 1)]),
        ("approvals: {k: 1}", "approvals: {k: '1'}", [("PluginConflict", 1)]),
        ("approvals: {k: 1}", "approvals: {k: [1]}", [("PluginConflict", 1)]),
        ("approvals: {k: [1]}", "approvals: {k: 1}", [("PluginConfigErases", 1)]),
        ("approvals: {k: [1]}", "approvals: {k: [2]}", []),
        ("approvals: {k: {a: 1}}", "approvals: {k: {b: 1}}", []),
        ("approvals: {k: {a: 1}}", "approvals:", [("PluginConfigErases", 1)]),
        ("approvals:", "approvals: {k: 1}", [("PluginConfigErases", 1), ("PluginConflict", 1)]),
        ("approvals: {k: {}}", "approvals: {k: 1}", [("PluginConflict", 1)]),
        ("platforms: {p: {a: 1}}", "platforms: {p: {a: 2}}", [("PluginConflict", 1)]),
        ("platforms: {slack: {enabled: true}}", "platforms: {slack: {enabled: true}}", []),
        (
            "platforms: {slack: {enabled: true}}",
            "platforms: {slack: {enabled: false}}",
            [("PluginConflict", 1)],
        ),
        ("agent: {a: 1}", "agent: {a: 2}", [("PluginConfigDropped", 1)] * 2),
        ("{", "approvals: {mode: a}", [("PluginConfigInvalid", 2)]),
    ],
)
def test_conflict_is_reported_at_later_plugin(
    first: str, second: str, expected: list[tuple[str, int]]
) -> None:
    assert (
        reasons_and_lines(plugin_with_config(second, "second"), plugin_with_config(first, "first"))
        == expected
    )


@pytest.mark.parametrize(
    ("config", "other", "expected"),
    [
        ("approvals: {mode: a}", "approvals: {mode: b}", []),
        ("platform_toolsets: {x: [a]}", "platform_toolsets:", ["PluginConfigErases"]),
        ("platforms: {p: 1}", "platforms: {p: 2}", ["PluginConflict"]),
    ],
)
def test_different_profiles_conflict_only_on_platforms(config: str, other: str, expected: list[str]) -> None:
    diagnostics = check(plugin_with_config(config, "a", "one"), plugin_with_config(other, "b", "two"))
    assert [diagnostic.reason.value for diagnostic in diagnostics] == expected


def test_erasing_operator_overlay_is_reported() -> None:
    config = "platform_toolsets: {slack: x}"
    (diagnostic,) = check(plugin_with_config(config, "plugin", "platform"))
    assert diagnostic.reason is Reason.PLUGIN_CONFIG_ERASES
    assert "`platform_toolsets.slack`" in diagnostic.message
    assert check(plugin_with_config(config)) == []


@pytest.mark.parametrize(
    ("configs", "severity"),
    [
        (["platforms: [\n"], Severity.ERROR),
        (["- a\n"], Severity.ERROR),
        (["platforms: {a: &a [], b: *c}\n"], Severity.ERROR),
        (["platforms: {a: &a " + "x" * (1 << 19) + ", b: *a}\n"], Severity.ERROR),
        (["agent: 1\nlogging: 2\n"], Severity.ERROR),
        (["platform-toolsets: {}\n"], Severity.ERROR),
        (["platforms: {p: 1}", "platforms:\n"], Severity.WARNING),
        (["platforms: {slack: , google_chat: 1}"], Severity.WARNING),
        (["approvals: {m: 1}", "approvals: {m: 2}"], Severity.WARNING),
        (["approvals: {m: 1}", "approvals: {k: 1}", "approvals: {m: 2, k: 2}"], Severity.WARNING),
        (["platform_toolsets: {cli: [{a: 1}]}"], Severity.WARNING),
        (["approvals: {cron_mode: deny}"], Severity.WARNING),
    ],
)
def test_messages(configs: list[str], severity: Severity, snapshot: SnapshotAssertion) -> None:
    (diagnostic,) = check(
        *(plugin_with_config(config, name) for config, name in zip(configs, "abc", strict=False))
    )
    assert diagnostic.severity is severity
    assert (diagnostic.message, diagnostic.hint) == snapshot
    assert (diagnostic.field, str(diagnostic.object)) == (
        "spec.config",
        f"AgentPlugin/{'abc'[len(configs) - 1]}",
    )


def test_diagnostics_are_sorted_and_unique_per_reason() -> None:
    config = "x: 1\ny: 2\nplatforms:\napprovals: {cron_mode: a, l: [[]]}\n"
    diagnostics = check(*(plugin_with_config(config, name) for name in ("b", "a")))
    locations = [(str(diagnostic.object), diagnostic.reason.value) for diagnostic in diagnostics]
    assert locations == sorted(locations, key=lambda place: place[0])
    assert len(set(locations)) == len(locations) == 7


@pytest.mark.parametrize(
    "config",
    [
        f"platforms: {CANARY}\n",
        f"agent: {{token: {CANARY}}}\n",
        f"approvals: {{cron_mode: {CANARY}}}\n",
        f"approvals: [[{CANARY}]]\n",
        f"platforms: {{a: '{CANARY}\n",
        f"platforms: {{? [{CANARY}] : 1}}\n",
        f"platforms: {{a: *{CANARY}}}\n",
        f"platforms: {{a: !!int {CANARY}}}\n",
        f"- {CANARY}\n",
        f"{CANARY}\n",
    ],
)
@pytest.mark.parametrize("field", ["config: |\n  {}", "config: >\n  {}"])
def test_diagnostics_do_not_leak_values(config: str, field: str) -> None:
    plugin = plugin_with_field(field.format(config.replace("\n", "\n  ")))
    diagnostics = check(plugin_with_config("approvals: {cron_mode: other}\nplatforms: 1\n", "aaa"), plugin)
    assert all(diagnostic.sensitive for diagnostic in diagnostics)
    assert CANARY not in "".join(f"{diagnostic.message}{diagnostic.hint}" for diagnostic in diagnostics)
    assert any(str(diagnostic.object) == "AgentPlugin/plugin" for diagnostic in diagnostics)


def test_long_key_lists_are_truncated() -> None:
    (diagnostic,) = check(plugin_with_config("\n".join(f"k{number}: 1" for number in range(1000, 3000))))
    assert "ignores `k1000`, `k1001`, `k1002`, `k1003`, `k1004` and 1,995 more" in diagnostic.message
    (diagnostic,) = check(
        plugin_with_config("approvals:\n" + "\n".join(f"  k{number}: [[]]" for number in range(8)))
    )
    assert "`approvals.k4` and 3 more" in diagnostic.message


@pytest.mark.parametrize(
    "config",
    [
        "\n".join(f"key{number}: 1" for number in range(5000)),
        "\n".join(f"{'k' * 900}{number}: 1" for number in range(50)),
        "platforms:\n" + "\n".join(f"  key{number}: [1]" for number in range(5000)),
        "approvals:\n" + "\n".join(f"  {'k' * 900}{number}: [[]]" for number in range(50)),
        "approvals:\n" + "\n".join(f"{'  ' * depth}{'k' * 900}:" for depth in range(1, 60)) + " [[]]",
    ],
)
def test_message_length_is_limited(config: str) -> None:
    nulls = plugin_with_config(config.replace("[1]", "1").replace(": 1", ": 2"), "b")
    diagnostics = check(plugin_with_config(config, "a"), nulls, plugin_with_config("platforms: null", "c"))
    assert diagnostics
    assert max(len(diagnostic.message) for diagnostic in diagnostics) < 2000


def test_quoted_config_is_reported_at_config_field() -> None:
    plugin = plugin_with_field("config: '{agent: 1, platforms: }'\n")
    assert [(diagnostic.reason.value, line_of(diagnostic)) for diagnostic in check(plugin)] == [
        ("PluginConfigDropped", 0),
        ("PluginConfigErases", 0),
    ]


@pytest.mark.parametrize("seed", range(4))
def test_random_configs_give_positions_inside_the_file(seed: int) -> None:
    maker = TextMaker(seed)
    for _ in range(150):
        text = maker.text()
        manifest = "config: " + json.dumps(f"approvals: {text}")
        block = f"config: |2\n{textwrap.indent(text, '  ', lambda line: True)}"
        for field in (manifest, block):
            try:
                plugin = plugin_with_field(field)
            except YAMLInvalidError:
                continue
            last = len(re.split("\r\n?|\n", field)) + CONFIG_LINE
            for diagnostic in check(plugin):
                assert 0 <= line_of(diagnostic) <= last
