"""Tests for serializing YAML like the operator's Go library."""

from __future__ import annotations

import textwrap
from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from kagent_render.agentplugin.goyaml import marshal_yaml, natural_order
from kagent_render.common.formats.yaml_reader import read_first_value
from tests.render.agentplugin.config_values import ValueMaker


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (None, "null"),
        (True, "true"),
        (1, "1"),
        (-0.0, "0"),
        (1.0, "1"),
        (1.5, "1.5"),
        (0.0001, "0.0001"),
        (0.00001, "1e-05"),
        (2.0**-24, "5.960464477539063e-08"),
        (123456.5, "123456.5"),
        (1234567.5, "1.2345675e+06"),
        (12345678, "12345678"),
        (2**53 + 1, "9007199254740992"),
        (2**63, "9223372036854776000"),
        (2**64, "1.8446744073709552e+19"),
        (1e20, "1e+20"),
        (-1e20, "-1e+20"),
        (1e300, "1e+300"),
        ({}, "{}"),
        ([], "[]"),
        ("", '""'),
        ("plain text", "plain text"),
        ("Thinking...", "Thinking..."),
        ("a\n...\n", "|\n  a\n  ..."),
        ("a: b", "'a: b'"),
        ("it's", "it's"),
        ("'", "''''"),
        ("- a", "'- a'"),
        ("Kage is thinking…", "Kage is thinking…"),
        ("😀", '"\\U0001F600"'),
        ("a\tb", '"a\\tb"'),
        ("a\nb", "|-\n  a\n  b"),
        ("a\nb\n", "|\n  a\n  b"),
        ("a\n\n", "|+\n  a\n"),
        (" a\nb", "|2-\n   a\n  b"),
        ("a \nb", '"a \\nb"'),
        ("http://litellm.ns.svc.cluster.local/v1", "http://litellm.ns.svc.cluster.local/v1"),
        *[(word, f'"{word}"') for word in ("off", "y", "1", "1.0", "1e3", "0x1F", "010", "~", "null")],
        *[(word, f'"{word}"') for word in ("2024-01-01", "1:30", "1:30:00.5", ".5", ".inf", "-1", "1_0")],
        *[(word, word) for word in ("1e400", "08:60", "yEs", "2024-13-01", "v1", "=", "<<", "?a", "-a")],
    ],
)
def test_scalar_styles(value: Any, text: str) -> None:
    assert marshal_yaml({"k": value}) == f"k: {text}\n"


def test_lists_are_not_indented_and_keys_are_sorted() -> None:
    value = {"platform_toolsets": {"slack": ["a", ["b"], {"y": 1, "x": []}]}, "approvals": {}}
    assert marshal_yaml(value) == textwrap.dedent(
        """\
        approvals: {}
        platform_toolsets:
          slack:
          - a
          - - b
          - x: []
            "y": 1
        """
    )


def test_long_text_is_folded_near_column_80() -> None:
    assert marshal_yaml({"k": "word " * 20 + "end", "q": "off: " * 20 + "end"}) == (
        f"k: {'word ' * 15}word\n  word word word word end\n"
        f"q: '{'off: ' * 15}off:\n  off: off: off: off: end'\n"
    )


@pytest.mark.parametrize("text", ["a\n\n", "a\n\n\n", "\n"])
def test_trailing_newlines_add_no_end_marker(text: str) -> None:
    written = marshal_yaml({"k": text})
    assert not written.endswith("...\n")
    assert read_first_value(written.encode()) == {"k": text}


@pytest.mark.parametrize(
    "keys",
    [
        ["9", "10"],
        ["a2", "a10"],
        ["_x", "A", "Z", "a", "b", "é"],
        ["-", "a"],
        ["a", "a1", "a1b", "ab"],
        ["a1", "a01", "a001", "a2"],
        ["a10", "a12", "a100", "a101", "a1002"],
        ["", "1", "a"],
        ["a-1", "a_1", "a1"],
        ["9223372036854775808", "1", "9223372036854775807"],
    ],
)
def test_keys_are_in_natural_order(keys: list[str]) -> None:
    assert natural_order(keys) == keys
    assert natural_order(reversed(keys)) == keys


@given(keys=st.lists(st.text("ab019-_é٣", max_size=6), unique=True))
def test_key_comparison_is_antisymmetric(keys: list[str]) -> None:
    for one in keys:
        for other in keys:
            assert natural_order([one, other]) == natural_order([other, one])


TEXTS = st.text(st.characters(exclude_categories=["Cs"], exclude_characters="\x7f\x85\ufeff"), max_size=120)
KEYS = TEXTS.filter(lambda key: key != "<<")
VALUES: st.SearchStrategy[Any] = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**53), 2**53) | st.floats(-1e15, 1e15) | TEXTS,
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(KEYS, inner, max_size=4),
)


@given(value=st.dictionaries(KEYS, VALUES, max_size=4))
def test_round_trip(value: dict[str, Any]) -> None:
    assert read_first_value(marshal_yaml(value).encode()) == value


@pytest.mark.parametrize("seed", range(20))
def test_pyyaml_reads_the_same_strings(seed: int) -> None:
    value = only_texts(ValueMaker(seed).config())
    assert yaml.safe_load(marshal_yaml(value)) == value


def only_texts(value: Any) -> Any:
    """Remove the values that PyYAML parses differently: numbers, `=` and `<<`."""
    if isinstance(value, dict):
        return {key: only_texts(entry) for key, entry in value.items() if key not in ("=", "<<")}
    if isinstance(value, list):
        return [only_texts(item) for item in value]
    return value if isinstance(value, str | bool) and value not in ("=", "<<") else None
