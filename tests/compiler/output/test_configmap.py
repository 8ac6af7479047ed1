"""Tests for packaging a pair in a ConfigMap."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.formats.yaml_reader import read_yaml
from kagent_render.common.formats.yaml_writer import dump_yaml
from kagent_render.compiler.output.configmap import (
    PairConfigMap,
    config_map_name,
)
from tests.compiler.output.hostile import contents, documents

if TYPE_CHECKING:
    from collections.abc import Mapping


PAIR = PairRef("team", "py", "planner")
DNS_SUBDOMAIN = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
LABEL_VALUE = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?")
NAMES = st.from_regex(
    r"[a-z0-9]([-a-z0-9]{0,30}[a-z0-9])?(\.[a-z0-9]([-a-z0-9]{0,30}[a-z0-9])?){0,3}", fullmatch=True
)


def package_pair(pair: PairRef, lock: bytes, manifests: Mapping[str, bytes]) -> PairConfigMap:
    files = {f"actortemplates/{name}.yaml": content for name, content in manifests.items()}
    return PairConfigMap(pair, {"revision.lock.yaml": lock, **files})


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
    first, second = (package_pair(PAIR, lock, {name: b"a"}) for lock, name in ((b"1", "x-1"), (b"2", "x-2")))
    assert first.document["metadata"] == second.document["metadata"]
    assert first.document["data"] != second.document["data"]


@pytest.mark.parametrize("length", [1, 63, 64, 253])
def test_long_names_are_omitted_from_labels(length: int) -> None:
    pair = PairRef("team", "h" * length, "t" * length)
    metadata = package_pair(pair, b"", {}).document["metadata"]
    assert all(LABEL_VALUE.fullmatch(value) for value in metadata["labels"].values())
    assert metadata["labels"]["app.kubernetes.io/managed-by"] == "kagent"
    assert metadata["labels"]["render.kagent.dev/carries"] == "actortemplates"
    assert (metadata["labels"].get("kagent.dev/harness") == pair.harness) is (length <= 63)
    assert (metadata["labels"].get("kagent.dev/agent-template") == pair.template) is (length <= 63)
    assert metadata["annotations"]["render.kagent.dev/pair"] == str(pair)


def test_server_side_apply_is_enabled() -> None:
    annotations = package_pair(PAIR, b"", {}).document["metadata"]["annotations"]
    assert annotations["argocd.argoproj.io/sync-options"] == "ServerSideApply=true"


@pytest.mark.parametrize(
    ("texts", "kept"), [(["a"], False), (["a", "${b}"], True), (["$", "{b}"], False), (["$(b) $b"], False)]
)
def test_flux_substitution_is_disabled_when_needed(texts: list[str], kept: bool) -> None:
    result = package_pair(
        PAIR, texts[0].encode(), {str(i): text.encode() for i, text in enumerate(texts[1:])}
    )
    annotation = result.document["metadata"]["annotations"].get("kustomize.toolkit.fluxcd.io/substitute")
    assert annotation == ("disabled" if kept else None)


@given(contents(), contents())
def test_data_preserves_file_bytes(lock: bytes, current: bytes) -> None:
    result = package_pair(PAIR, lock, {"x-2": current})
    expected = {"revision.lock.yaml": lock, "x-2.yaml": current}
    for document in (yaml.load(result.text, yaml.CSafeLoader), read_yaml(result.text)[0].value):
        assert {key: text.encode() for key, text in document["data"].items()} == expected
        assert document == result.document


@given(documents())
def test_packaged_yaml_round_trip(value: object) -> None:
    result = package_pair(PAIR, dump_yaml(value).encode(), {})
    assert read_yaml(data_of(result)["revision.lock.yaml"].encode())[0].value == value
