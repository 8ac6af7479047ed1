"""Test that ResourceLists survive a round trip and that invalid input is rejected."""

from __future__ import annotations

from typing import Any

import pytest
import yaml
from hypothesis import assume, given
from hypothesis import strategies as st

from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.gitops.resource_list import ResourceListError, make_item, read_resource_list

HEAD = "apiVersion: config.kubernetes.io/v1\nkind: ResourceList\n"


def round_trip(text: str) -> str:
    """Parse a ResourceList and serialize it again."""
    resources = read_resource_list(text.encode())
    return resources.dump(resources.items, []).decode()


SCALARS = [
    "yes",
    "1.10",
    "1e3",
    "0o17",
    "0x1F",
    "1_000",
    "12:30:45",
    "~",
    "2001-01-01",
    "'1e3'",
    '"yes"',
    "=",
    "!custom x",
    '"\\e[31m"',
    "a" * 3000,
    "word " * 400 + "end",
]


@pytest.mark.parametrize("scalar", SCALARS)
def test_scalar_text_is_preserved(scalar: str) -> None:
    text = f"{HEAD}items:\n- apiVersion: v1\n  kind: X\n  value: {scalar}\n"
    if scalar == '"\\e[31m"':
        assert "\\e[31m" in round_trip(text)
    else:
        assert round_trip(text) == text


BLOCKS = ["|\n    two\n    lines\n", "|-\n    two\n\n    lines\n", "|+\n    kept\n\n", "|2\n      indented\n"]


@pytest.mark.parametrize("block", BLOCKS)
def test_literal_block_is_preserved(block: str) -> None:
    text = f"{HEAD}items:\n- text: {block}"
    assert "text: |" in round_trip(text)
    assert read_yaml(round_trip(text).encode())[0].value == read_yaml(text.encode())[0].value


_TEXTS = st.text(st.characters(codec="utf-8"), max_size=20) | st.text("a b\n\t:#-'\"|>%&*!", max_size=15)
_VALUES: st.SearchStrategy[Any] = st.recursive(
    _TEXTS | st.integers() | st.booleans() | st.none(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(_TEXTS, inner, max_size=3),
    max_leaves=6,
)
_STYLES = st.sampled_from(["|", ">", "'", '"', None])


@given(_VALUES, _STYLES, st.booleans())
def test_values_survive_in_every_style(value: object, style: str | None, flow: bool) -> None:
    document = {"apiVersion": "config.kubernetes.io/v1", "kind": "ResourceList", "items": [value]}
    text = yaml.dump(
        document,
        Dumper=yaml.CSafeDumper,
        default_style=style,
        default_flow_style=flow,
        allow_unicode=True,
        width=20,
    )
    try:
        before = read_yaml(text.encode())[0].value
    except YAMLInvalidError:
        assume(False)
    assert read_yaml(round_trip(text).encode())[0].value == before


@given(_TEXTS)
def test_new_strings_are_unambiguous_for_other_parsers(text: str) -> None:
    out = read_resource_list(HEAD.encode()).dump([make_item({"text": text})], [])
    assert read_yaml(out)[0].value["items"] == [{"text": text}]
    assert yaml.safe_load(out)["items"] == [{"text": text}]


def test_aliases_across_items_survive() -> None:
    text = f"{HEAD}items:\n- a: &x {{b: c}}\n- d: *x\n"
    assert read_yaml(round_trip(text).encode())[0].value["items"] == [
        {"a": {"b": "c"}},
        {"d": {"b": "c"}},
    ]


@pytest.mark.parametrize("version", ["v1", "v1beta1", "v1alpha1"])
def test_api_version_is_preserved(version: str) -> None:
    text = f"apiVersion: config.kubernetes.io/{version}\nkind: ResourceList\nitems: []\n"
    assert round_trip(text) == text


def test_json_input_is_accepted() -> None:
    text = '{"apiVersion":"config.kubernetes.io/v1","kind":"ResourceList","items":[{"kind":"X"}]}'
    assert read_yaml(round_trip(text).encode())[0].value == read_yaml(text.encode())[0].value


INVALID_INPUTS = {
    "empty": b"",
    "wrong kind": b"apiVersion: v1\nkind: List\nitems: []\n",
    "wrong version": b"apiVersion: config.kubernetes.io/v9\nkind: ResourceList\n",
    "a list": b"- kind: ResourceList\n",
    "two documents": f"{HEAD}---\n{HEAD}".encode(),
    "items is a mapping": f"{HEAD}items: {{a: b}}\n".encode(),
    "binary": b"\xff\xfe\x00",
    "infinity": f"{HEAD}items: [.inf]\n".encode(),
    "NUL character": f"{HEAD}items: ['\0']".encode(),
    "an open bracket": f"{HEAD}items: [".encode(),
    "a hundred thousand brackets": f"{HEAD}items: {'[' * 100_000}".encode(),
    "nested mappings": (HEAD + "items:\n- " + "{a: " * 50_000).encode(),
    "billion laughs": (
        HEAD
        + "a: &a [x,x,x,x,x,x,x,x,x,x]\n"
        + "".join(f"{chr(98 + n)}: &{chr(98 + n)} [{','.join([f'*{chr(97 + n)}'] * 10)}]\n" for n in range(9))
    ).encode(),
    "items from merge key": f"{HEAD}<<: {{items: [{{kind: X}}]}}\n".encode(),
    "functionConfig from merge key": f"{HEAD}<<: {{functionConfig: {{kind: X}}}}\n".encode(),
    "too many bytes": b"#" * (32 * 1024 * 1024 + 1),
}


@pytest.mark.parametrize("data", INVALID_INPUTS.values(), ids=INVALID_INPUTS)
def test_invalid_input_is_rejected(data: bytes) -> None:
    with pytest.raises(ResourceListError) as raised:
        read_resource_list(data)
    assert len(str(raised.value)) < 300
