"""Tests for packaging a pair in a ConfigMap."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from kagent_render.diagnostics.model import PairRef
from kagent_render.formats.yaml_reader import read_yaml
from kagent_render.formats.yaml_writer import dump_yaml
from kagent_render.output.configmap import (
    MAX_CONFIG_MAP_BYTES,
    PairConfigMap,
    config_map_name,
    package_pair,
    packaged_size,
)
from tests.output.hostile import contents, documents

if TYPE_CHECKING:
    from collections.abc import Mapping


PAIR = PairRef("team", "py", "planner")
DNS_SUBDOMAIN = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
LABEL_VALUE = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?")
NAMES = st.from_regex(
    r"[a-z0-9]([-a-z0-9]{0,30}[a-z0-9])?(\.[a-z0-9]([-a-z0-9]{0,30}[a-z0-9])?){0,3}", fullmatch=True
)


def data_of(result: PairConfigMap) -> dict[str, Any]:
    return yaml.load(result.text, yaml.CSafeLoader)["data"] or {}


@pytest.mark.parametrize(
    ("pair", "readable"),
    [
        (PAIR, "planner-py-"),
        (PairRef("team", "h", "a" * 60), "a" * 50 + "-"),
        (PairRef("team", "h" * 60, "t" * 48), "t" * 48 + "-h-"),
        (PairRef("team", "h" * 60, "t" * 49), "t" * 49 + "-"),
        (PairRef("team", "b.c", "t" * 47), "t" * 47 + "-b-"),
    ],
)
def test_name_is_truncated_prefix_plus_hash(pair: PairRef, readable: str) -> None:
    assert re.fullmatch(re.escape(readable) + "[0-9a-f]{12}", config_map_name(pair))


def test_name_hash_matches_sha256sum() -> None:
    """`printf '{"harness":"py","namespace":"team","template":"planner"}' | sha256sum | cut -c1-12`."""
    assert config_map_name(PAIR) == "planner-py-610b8c3cee50"


def test_pairs_with_same_prefix_get_different_names() -> None:
    same = [PairRef("team", "c", "a-b"), PairRef("team", "b-c", "a"), PairRef("other", "c", "a-b")]
    assert len({config_map_name(pair) for pair in same}) == 3
    assert len({config_map_name(pair).rpartition("-")[0] for pair in same}) == 1


@given(NAMES, NAMES)
def test_name_is_always_valid(harness: str, template: str) -> None:
    name = config_map_name(PairRef("team", harness, template))
    assert DNS_SUBDOMAIN.fullmatch(name)
    assert len(name) <= 63


def test_new_revision_changes_only_data() -> None:
    first, second = (
        package_pair(PAIR, lock, {name: b"a"}, {}) for lock, name in ((b"1", "x-1"), (b"2", "x-2"))
    )
    assert first.document["metadata"] == second.document["metadata"]
    assert first.document["data"] != second.document["data"]


@pytest.mark.parametrize("length", [1, 63, 64, 253])
def test_long_names_are_omitted_from_labels(length: int) -> None:
    pair = PairRef("team", "h" * length, "t" * length)
    metadata = package_pair(pair, b"", {}, {}).document["metadata"]
    assert all(LABEL_VALUE.fullmatch(value) for value in metadata["labels"].values())
    assert metadata["labels"]["app.kubernetes.io/managed-by"] == "kagent"
    assert metadata["labels"]["render.kagent.dev/carries"] == "actortemplates"
    assert (metadata["labels"].get("kagent.dev/harness") == pair.harness) is (length <= 63)
    assert (metadata["labels"].get("kagent.dev/agent-template") == pair.template) is (length <= 63)
    assert metadata["annotations"]["render.kagent.dev/pair"] == str(pair)


def test_server_side_apply_is_enabled() -> None:
    annotations = package_pair(PAIR, b"", {}, {}).document["metadata"]["annotations"]
    assert annotations["argocd.argoproj.io/sync-options"] == "ServerSideApply=true"


@pytest.mark.parametrize(
    ("texts", "kept"), [(["a"], False), (["a", "${b}"], True), (["$", "{b}"], False), (["$(b) $b"], False)]
)
def test_flux_substitution_is_disabled_when_needed(texts: list[str], kept: bool) -> None:
    result = package_pair(
        PAIR, texts[0].encode(), {str(i): text.encode() for i, text in enumerate(texts[1:])}, {}
    )
    annotation = result.document["metadata"]["annotations"].get("kustomize.toolkit.fluxcd.io/substitute")
    assert annotation == ("disabled" if kept else None)


def test_omitted_manifest_does_not_affect_flux_annotation() -> None:
    retained = {"x-1": b"${b}"}
    assert "disabled" in package_pair(PAIR, b"", {}, retained).document["metadata"]["annotations"].values()
    other_target = package_pair(PAIR, b"", {}, retained, {"x-1"})
    assert "disabled" not in other_target.document["metadata"]["annotations"].values()


@given(contents(), contents(), contents())
def test_data_preserves_file_bytes(lock: bytes, current: bytes, earlier: bytes) -> None:
    result = package_pair(PAIR, lock, {"x-2": current}, {"x-1": earlier})
    expected = {"revision.lock.yaml": lock, "x-2.yaml": current, "x-1.yaml": earlier}
    for document in (yaml.load(result.text, yaml.CSafeLoader), read_yaml(result.text)[0].value):
        assert {key: text.encode() for key, text in document["data"].items()} == expected
        assert document == result.document


@given(documents())
def test_packaged_yaml_round_trip(value: object) -> None:
    result = package_pair(PAIR, dump_yaml(value).encode(), {}, {})
    assert read_yaml(data_of(result)["revision.lock.yaml"].encode())[0].value == value


KEPT: dict[str, tuple[int, dict[str, bytes], list[str]]] = {
    "all fit": (10, {"n": b"22", "o": b"333"}, ["n", "o"]),
    "to the last byte": (MAX_CONFIG_MAP_BYTES - 5, {"n": b"22", "o": b"333"}, ["n", "o"]),
    "the oldest goes first": (MAX_CONFIG_MAP_BYTES - 4, {"n": b"22", "o": b"333"}, ["n"]),
    "an older one that still fits stays": (MAX_CONFIG_MAP_BYTES - 4, {"n": b"55555", "o": b"333"}, ["o"]),
    "no room": (MAX_CONFIG_MAP_BYTES, {"n": b"2", "o": b""}, ["o"]),
    "too large already": (MAX_CONFIG_MAP_BYTES + 1, {"n": b"2", "o": b""}, []),
}


@pytest.mark.parametrize(("size", "retained", "kept"), KEPT.values(), ids=KEPT)
def test_retained_manifests_fill_remaining_space(
    size: int, retained: dict[str, bytes], kept: list[str]
) -> None:
    result = package_pair(PAIR, b"l" * 7, {"x": b"m" * (size - 7)}, retained)
    packaged = [path.removeprefix("actortemplates/").removesuffix(".yaml") for path in result.files]
    assert sorted(packaged) == sorted(["x", "revision.lock", *kept])


@given(
    st.dictionaries(
        st.sampled_from("abcdefg"), st.integers(0, MAX_CONFIG_MAP_BYTES).map(lambda n: b"x" * n), max_size=7
    )
)
def test_retained_manifests_never_exceed_size_limit(retained: Mapping[str, bytes]) -> None:
    result = package_pair(PAIR, b"lock", {"x": b"y" * 1000}, retained)
    assert sum(map(len, result.files.values())) <= MAX_CONFIG_MAP_BYTES
    assert packaged_size(b"lock", {"x": b"y" * 1000}) == 1004


LEFT_OUT = {
    "different target": ({"x-1": b"a"}, {"x-1"}),
    "not UTF-8": ({"x-1": b"\xff"}, set[str]()),
    "name too long": ({"x" * 249: b"a"}, set[str]()),
    "also current": ({"x-2": b"other"}, set[str]()),
}


@pytest.mark.parametrize(("retained", "other_target"), LEFT_OUT.values(), ids=LEFT_OUT)
def test_unsuitable_retained_manifest_is_omitted(retained: dict[str, bytes], other_target: set[str]) -> None:
    result = package_pair(PAIR, b"l", {"x-2": b"current"}, retained, other_target)
    assert data_of(result) == {"revision.lock.yaml": "l", "x-2.yaml": "current"}


def test_longest_valid_key_is_accepted() -> None:
    assert list(data_of(package_pair(PAIR, None, {}, {"x" * 248: b"a"}))) == ["x" * 248 + ".yaml"]


def test_deleted_pair_packages_only_retained_manifests() -> None:
    assert data_of(package_pair(PAIR, None, {}, {"x-1": b"a"})) == {"x-1.yaml": "a"}
