"""Test what the lock-only targets do with objects that agents use, but that the renderer does not compile."""

from __future__ import annotations

import pytest

from tests.inputs.repository import Repository, config
from tests.running import run

pytestmark = pytest.mark.oracle

CHART_USER = """\
apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata: {name: helper}
spec:
  harnessRef: {name: kagent-default}
  egressPolicyRefs: [{name: web}]
  template:
    inline:
      modelConfig: {name: default-model-config}
      systemPrompt: 'Help. {{ include "builtin/safety" }}'
      promptTemplate: {dataSources: [{name: kagent-builtin-prompts, alias: builtin}]}
      tools:
      - mcp: {server: {kind: RemoteMCPServer, name: kagent-tool-server}, tools: [get_pods]}
      - subAgent: {name: expert, description: Knows more., templateRef: {name: expert}}
"""


@pytest.fixture(autouse=True)
def _locks_only(repo: Repository) -> None:
    repo.write({"kagent-render.yaml": config(target="kagent/v1")})


@pytest.mark.parametrize("harness", ["kagent-default", "claude-default"])
def test_missing_objects_are_locked_by_name(repo: Repository, harness: str) -> None:
    agent = CHART_USER.replace("kagent-default", harness)
    repo.write({"base/agents.yaml": agent})
    lock = repo.render()
    assert all(f"name: {it}\n" in lock for it in (harness, "web", "default-model-config", "expert"))
    kinds = ("Harness", "EgressPolicy", "ModelConfig", "ConfigMap", "MCPServer", "Template")
    assert {it for it, _ in repo.findings("warning")} >= {f"{it}NotFound" for it in kinds}
    assert "kagent-tool-server" in run("show", cwd=repo.path).out
    repo.commit()
    repo.write({"base/agents.yaml": agent.replace("Help.", "Assist.")})
    repo.render()
    assert repo.run("diff", "--fail-on", "widening").status == 0
    repo.write({"base/agents.yaml": agent.replace("get_pods", "delete_pod")})
    repo.render()
    assert repo.run("diff").json["widens"] == (harness == "kagent-default")  # Claude ignores tool lists.
