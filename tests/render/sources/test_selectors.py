"""Compare the evaluation of patch targets with kustomize."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest

from kagent_render.sources.builds.planning.selectors import may_select
from kagent_render.sources.builds.running.stream import parse_built
from tests.support import find_program

_MANIFEST = """\
apiVersion: api.kagent.dev/v1alpha3
kind: Harness
metadata: {name: runtime, namespace: shop, labels: {tier: web, env: prod}, annotations: {owner: ops}}
spec: {applied: []}
"""
_CONDITIONS = {
    "group": ["api.kagent.dev", "kagent.dev"],
    "kind": ["Harness|Agent", "Agent"],
    "namespace": ["shop", "other"],
    "name": ["runtime", "run", "run.*", "go-.*", "(eu|us)-.*", "(uk|us)-.*", "[[:alpha:]]+"],
    "annotationSelector": ["owner=ops", "owner=dev"],
    "labelSelector": [
        "tier",
        "!tier",
        "canary",
        "!canary",
        "tier == web",
        "tier=db",
        "tier!=web",
        "canary!=yes",
        "tier=web,env=dev",
        "env in (dev, prod), tier",
        "env in (dev)",
        "env notin (dev,prod)",
    ],
}


@pytest.mark.oracle
def test_selects_the_same_objects_as_kustomize(tmp_path: Path) -> None:
    targets = [{key: value} for key, values in _CONDITIONS.items() for value in values]
    patches = [
        {"target": target, "patch": json.dumps([{"op": "add", "path": "/spec/applied/-", "value": target}])}
        for target in targets
    ]
    (tmp_path / "base").mkdir()
    (tmp_path / "base/harness.yaml").write_text(_MANIFEST)
    (tmp_path / "base/kustomization.yaml").write_text("resources: [harness.yaml]\nnamePrefix: eu-\n")
    overlay = {"resources": ["base"], "namePrefix": "prod-", "patches": patches}
    (tmp_path / "kustomization.yaml").write_text(json.dumps(overlay))
    output = subprocess.check_output([find_program("kustomize"), "build", tmp_path], text=True)
    (written,), (built,) = (parse_built(text, "harness.yaml") for text in (_MANIFEST, output))
    assert [target for target in targets if may_select(target, written, [built])] == built.value["spec"][
        "applied"
    ]


def test_pattern_that_could_take_exponential_time_counts_as_a_match() -> None:
    (written,) = parse_built(_MANIFEST, "harness.yaml")
    assert may_select({"name": "(.*)*x"}, written, [])
