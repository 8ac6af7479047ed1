"""Hold our predictions to what the operator of kube-agents 0.71 did in each of `recorded_statuses.yaml`."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.render.agentplugin.platform import OPERATOR_CONFIG, render

TABLE = yaml.safe_load(Path(__file__).with_name("recorded_statuses.yaml").read_text())
SCENARIOS: dict[str, Any] = TABLE["scenarios"]
HARNESS = {"clusterName": "cluster-a", "location": "europe-west1", "projectId": "example-project"}
IMAGE = f"registry.example.com/plugin:1@sha256:{'7' * 64}"


def build_manifest(kind: str, name: str, fields: dict[str, Any]) -> dict[str, Any]:
    spec = dict(fields)
    metadata = {"namespace": "kubeagents-system", "name": name, **spec.pop("metadata", {})}
    if kind == "PlatformAgent":
        spec["harness"] = HARNESS | spec.get("harness", {})
    else:
        spec = {"agentRef": "platform-agent", "image": IMAGE, **spec}
    return {"apiVersion": "kubeagents.x-k8s.io/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec}


def write_scenario(root: Path, scenario: dict[str, Any]) -> None:
    agents = {"platform-agent": scenario.get("agent", {}), **scenario.get("otherAgents", {})}
    manifests = [build_manifest("PlatformAgent", name, fields) for name, fields in agents.items()]
    for name, fields in scenario.get("plugins", {"tickets": {}}).items():
        manifests.append(build_manifest("AgentPlugin", name, fields))
    (root / "agents.yaml").write_text("\n---\n".join(map(json.dumps, manifests)))
    (root / "kagent-render.yaml").write_text(OPERATOR_CONFIG.replace("1.35", "1.34"))


@pytest.mark.parametrize("scenario", SCENARIOS.values(), ids=SCENARIOS)
def test_prediction(tmp_path: Path, scenario: dict[str, Any]) -> None:
    write_scenario(tmp_path, scenario)
    result = render(tmp_path, "--strict")
    assert sorted({error["reason"] for error in result.errors}) == scenario.get("ours", [])

    has_failed = "operator" in scenario or "degraded" in scenario
    agrees = bool(result.errors) == has_failed
    assert agrees == ("differs" not in scenario)

    # The operator's own reason for a plugin is ours too.
    for reason in scenario.get("degraded", {}).values():
        assert reason in scenario["ours"]


def test_each_difference_has_a_stated_reason() -> None:
    named = {scenario["differs"] for scenario in SCENARIOS.values() if "differs" in scenario}
    assert named == TABLE["differences"].keys()
