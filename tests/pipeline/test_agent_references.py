"""Test the check of Secret keys that plugins reference."""

from __future__ import annotations

from pathlib import Path

import pytest

from kagent_render.diagnostics.reasons import Reason
from tests.running import run

AGENT = """\
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: PlatformAgent
metadata: {name: ops, namespace: team}
spec: {harness: {clusterName: c, location: l, projectId: p}}
---
apiVersion: v1
kind: Secret
metadata: {name: slack, namespace: team}
stringData: {token: never-shown}
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {name: triage, namespace: team}
spec:
  agentRef: ops
  image: "registry.example.com/triage@sha256:%s"
  env:
  - name: TOKEN
    valueFrom:
      secretKeyRef: {name: %s}
"""


@pytest.mark.parametrize(
    ("reference", "warns"),
    [
        ("slack, key: token", False),
        ("slack, key: tokn", True),
        ("slack, key: tokn, optional: true", False),
        ("elsewhere, key: tokn", False),
    ],
)
def test_warns_if_committed_secret_lacks_plugin_key(tmp_path: Path, reference: str, warns: bool) -> None:
    (tmp_path / "kagent-render.yaml").write_text(
        'apiVersion: render.kagent.dev/v1alpha1\nkind: RenderConfig\nspec: {kubeVersion: "1.35"}\n'
    )
    (tmp_path / "agent.yaml").write_text(AGENT % ("a" * 64, reference))
    result = run("render", "--offline", "-o", "json", cwd=tmp_path)
    warnings = [
        item for item in result.json["diagnostics"] if item["reason"] == Reason.CREDENTIAL_KEYS_UNKNOWN
    ]
    assert [item["field"] for item in warnings] == ["spec.env[0].valueFrom.secretKeyRef.key"] * warns
    assert [item["source"]["line"] for item in warnings] == [20] * warns
    assert "never-shown" not in result.out + result.err
