"""The guide's entry points for a team's charts lock the values that are deployed."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import yaml

from tests.docs.markdown import apply_diff, code_blocks, read_page, sections
from tests.git_repositories import commit_all
from tests.render.repository import AGENTS, Repository, application, config
from tests.support import find_program

pytestmark = pytest.mark.oracle

PAGE = sections(read_page("docs/guides/existing-kagent.md"), 2)
SECTION = PAGE["Lock your own chart for each environment"]
APPROVAL = "requireApproval: [k8s_delete_resource]\n"
SERVER = """\
apiVersion: {}
kind: RemoteMCPServer
metadata: {{name: tools}}
spec: {{description: Tools, url: "http://tools.kagent.svc.cluster.local:8084/mcp"}}
---
"""
V0_TEMPLATE = (
    SERVER.format("kagent.dev/v1alpha2")
    + """\
apiVersion: kagent.dev/v1alpha2
kind: Agent
metadata: {name: medic}
spec:
  declarative:
    modelConfig: default-model-config
    systemMessage: Help.
    tools:
    - type: McpServer
      mcpServer:
        apiGroup: kagent.dev
        kind: RemoteMCPServer
        name: tools
        toolNames: [k8s_delete_resource]
        requireApproval: {{ toJson .Values.requireApproval }}
"""
)
V1_TOOLS = """\
      tools:
      - mcp:
          server: {kind: RemoteMCPServer, name: tools}
          tools: [k8s_delete_resource]
          requireApproval: {{ not (empty .Values.requireApproval) }}
"""
V1_TEMPLATE = SERVER.format("api.kagent.dev/v1alpha3") + AGENTS.replace(
    "    inline:\n", f"    inline:\n{V1_TOOLS}"
)


@pytest.mark.parametrize(
    ("target", "template"), [("kagent/v0", V0_TEMPLATE), ("kagent/v1", V1_TEMPLATE)], ids=["v0", "v1"]
)
def test_edit_of_productions_values_fails_the_review(tmp_path: Path, target: str, template: str) -> None:
    find_program("helm")
    settings, edit = (block.text for block in code_blocks(SECTION))
    settings = settings.replace("target: kagent/v0", f"target: {target}")
    repo = Repository(tmp_path)
    repo.write(
        {
            "charts/agents/Chart.yaml": {"apiVersion": "v2", "name": "agents", "version": "1.0.0"},
            "charts/agents/templates/all.yaml": template,
            "deploy/install.sh": 'helm upgrade --install agents charts/agents --values "envs/$1.yaml"\n',
            "envs/prod.yaml": APPROVAL,
            "envs/test.yaml": APPROVAL,
            "environments/prod/kagent-render.yaml": settings,
            "environments/test/kagent-render.yaml": settings.replace("../envs/prod", "../envs/test"),
        }
    )
    commit_all(tmp_path)
    repo.render()
    commit_all(tmp_path)
    assert repo.run("check", "--strict").errors == []

    repo.write({"envs/prod.yaml": apply_diff(tmp_path / "envs/prod.yaml", edit)})
    repo.render()
    review = repo.run("diff", "--fail-on", "risk")
    assert (review.status, [risk["rule"] for risk in review.json["risks"]]) == (1, ["ability"])

    commit_all(tmp_path)
    repo.write({"envs/eu.yaml": APPROVAL, "envs/test.yaml": f"# A comment.\n{APPROVAL}"})
    assert [risk["file"] for risk in repo.run("diff").json["risks"]] == ["envs/eu.yaml"]


def test_null_in_a_wrapper_chart_removes_a_default(tmp_path: Path) -> None:
    find_program("helm")
    section = PAGE["Lock the agents of kagent's chart"]
    [entrypoints] = [block.text for block in code_blocks(section) if block.text.startswith("entrypoints:")]
    [values] = re.findall(r"add `(values: .*?)` to the entry point", section)
    spec = yaml.safe_load(entrypoints)
    spec["entrypoints"][0]["helm"] |= yaml.safe_load(values)
    chart = {"apiVersion": "v2", "name": "kagent", "version": "1.0.0"}
    release = {"releaseName": "kagent", "namespace": "kagent", "valueFiles": ["values.yaml"]}
    repo = Repository(tmp_path)
    repo.write(
        {
            "kagent-render.yaml": config(target="kagent/v0", **spec),
            "application.yaml": application("platform", helm=release),
            "platform/Chart.yaml": chart | {"dependencies": [{"name": "kagent", "version": "1.0.0"}]},
            "platform/values.yaml": f"kagent:\n  prompt: null\n  {APPROVAL}",
            "platform/charts/kagent/Chart.yaml": chart,
            "platform/charts/kagent/values.yaml": "prompt: The default.\n",
            "platform/charts/kagent/templates/all.yaml": V0_TEMPLATE.replace(
                "Help.", '{{ .Values.prompt | default "Removed." }}'
            ),
        }
    )
    commit_all(tmp_path)
    assert "Removed." in repo.render()
    assert repo.run("check", "--strict").errors == []
