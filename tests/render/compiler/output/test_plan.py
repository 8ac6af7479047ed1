"""Tests for planning the contents of the output directory."""

from __future__ import annotations

import pytest
import yaml

from kagent_render.common.diagnostics.model import PairRef
from kagent_render.compiler.output.plan import HEADER, plan_output
from tests.render.compiler.output.outputs import (
    BEFORE,
    manifest_paths,
    pair_output,
    plan_of,
)


def resources(text: bytes) -> list[str]:
    listed: list[str] = yaml.safe_load(text)["resources"]
    return listed


def test_plan_contains_pair_files_and_parent_kustomizations() -> None:
    plan = plan_of(("team", "py", "planner", "v1"))
    manifests = manifest_paths(plan)
    assert list(plan.files) == [
        ".gitattributes",
        "kustomization.yaml",
        "team/kustomization.yaml",
        *manifests,
        "team/py/planner/kustomization.yaml",
        "team/py/planner/revision.lock.yaml",
    ]
    assert len(manifests) == 2


def test_kustomizations_list_directories_down_to_the_manifests() -> None:
    files = BEFORE.files
    assert resources(files["kustomization.yaml"]) == ["a", "b"]
    assert resources(files["a/kustomization.yaml"]) == ["py/one", "py/two"]
    listed = resources(files["a/py/one/kustomization.yaml"])
    assert listed.pop() == "revision.lock.yaml"
    assert [f"a/py/one/{path}" for path in listed] == [
        path for path in manifest_paths(BEFORE) if "a/py/one" in path
    ]


def test_kustomization_text() -> None:
    assert BEFORE.files["a/kustomization.yaml"].decode() == (
        f"{HEADER}apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\n"
        "resources:\n  - py/one\n  - py/two\n"
    )


def test_kept_pair_is_listed_but_not_rewritten() -> None:
    kept = PairRef("a", "py", "old")
    plan = plan_of(("a", "py", "one", "v1"), kept=(kept,))
    assert resources(plan.files["a/kustomization.yaml"]) == ["py/old", "py/one"]
    assert not any(path.startswith("a/py/old/") for path in plan.files)


def test_plan_without_pairs_is_empty() -> None:
    assert plan_output([]).files == {}


def test_pair_order_does_not_affect_plan() -> None:
    pairs = [pair_output("a", "py", name, "v1") for name in ("one", "two", "three")]
    assert plan_output(pairs).files == plan_output(reversed(pairs)).files


def test_unsafe_names_are_rejected() -> None:
    with pytest.raises(ValueError, match="directory path"):
        plan_output([(PairRef("a", "..", "one"), {})])
