"""Test how an agent is locked if the project lacks its objects, or cannot build them."""

from typing import Any

import pytest

from tests.render.repository import AGENTS, OLD_AGENTS, PROMPTS, Repository, application, config, flux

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


@pytest.mark.parametrize("harness", ["kagent-default", "claude-default"])
def test_missing_objects_are_locked_by_name(repo: Repository, harness: str) -> None:
    agent = CHART_USER.replace("kagent-default", harness)
    repo.write({"kagent-render.yaml": config(target="kagent/v1"), "base/agents.yaml": agent})
    lock = repo.render()
    for line in (f"name: {harness}", "web:", "default-model-config:", "template: expert"):
        assert f" {line}\n" in lock
    # The others come with kagent's chart, so their absence is no cause for a warning.
    missing = {reason for reason, _ in repo.findings("warning") if reason.endswith("NotFound")}
    assert missing == {"EgressPolicyNotFound", "TemplateNotFound"}


REMOTE = "https://example.com/operator.yaml"
MODEL, AGENT = OLD_AGENTS.split("---\n")
SKIPPED = "models/kustomization.yaml"
LAYOUTS: dict[str, dict[str, Any]] = {
    "by itself": {},
    "included": {"all/kustomization.yaml": {"resources": ["../base", "../models"]}},
    "flux": {"cluster/models.yaml": flux("./models")},
    "below a listed deployer": {
        "kagent-render.yaml": config(target="kagent/v0", entrypoints=[{"flux": "root.yaml"}]),
        "root.yaml": flux("./cluster", "root"),
        "cluster/agents.yaml": flux(),
        "cluster/infra.yaml": flux("./infra", "infra"),
        "infra/kustomization.yaml": {"resources": ["../models"]},
    },
    "moved by a parent": {
        "all/kustomization.yaml": {"namespace": "shop", "resources": ["../base", "../models"]},
        SKIPPED: {"namespace": "other", "resources": ["model.yaml", REMOTE]},
    },
    "moved by flux": {
        "cluster/models.yaml": flux("./models", targetNamespace="shop"),
        SKIPPED: {"namespace": "other", "resources": ["model.yaml", REMOTE]},
    },
    "moved by argocd": {
        "kagent-render.yaml": config(target="kagent/v0", namespace="argo"),
        "cluster/models.yaml": application("models"),
    },
    "renamed": {
        "models/model.yaml": MODEL.replace("name: model", "name: del"),
        SKIPPED: {"namePrefix": "mo", "resources": ["model.yaml", REMOTE]},
    },
}


@pytest.fixture
def skipping(repo: Repository) -> Repository:
    """Return a repository in which the agent's model is in a kustomization that cannot be built."""
    repo.write({"kagent-render.yaml": config(target="kagent/v0"), "base/agents.yaml": AGENT})
    repo.write({"models/model.yaml": MODEL, SKIPPED: {"resources": ["model.yaml", REMOTE]}})
    return repo


@pytest.mark.parametrize("layout", LAYOUTS)
def test_copy_does_not_stand_in_for_the_object_of_a_skipped_build(skipping: Repository, layout: str) -> None:
    skipping.write(LAYOUTS[layout])
    assert "note: not-in-project" in skipping.render()
    skipping.write({"samples/model.yaml": MODEL})
    assert skipping.findings() == [("DuplicateObject", "samples/model.yaml")]
    assert "DuplicateObject" in [error["reason"] for error in skipping.run("check").errors]


def test_decoy_build_of_the_same_file_does_not_stand_in(skipping: Repository) -> None:
    skipping.write({"models/model.yaml": None, SKIPPED: {"resources": ["../shared", REMOTE]}})
    skipping.write({"shared/model.yaml": MODEL, "shared/kustomization.yaml": {"resources": ["model.yaml"]}})
    skipping.write({"base/kustomization.yaml": {"resources": ["agents.yaml", "../shared"]}})
    assert skipping.findings() == []  # Nothing says that anyone deploys the broken overlay.
    skipping.write(LAYOUTS["flux"])
    assert skipping.findings() == [("DuplicateObject", "shared/model.yaml")]


@pytest.mark.parametrize(
    "files",
    [
        {SKIPPED: {"namespace": "other", "resources": ["model.yaml", REMOTE]}},
        {"models/model.yaml": MODEL.replace("name: model", "name: model, namespace: other")},
        {"cluster/models.yaml": flux("./models", targetNamespace="other")},
        {"cluster/models.yaml": application("models")},
        {"base/agents.yaml": AGENT.replace("modelConfig: model", "modelConfig: another")},
    ],
)
def test_skipped_build_of_another_object_is_harmless(skipping: Repository, files: dict[str, Any]) -> None:
    skipping.write({"samples/model.yaml": MODEL, **files})
    assert skipping.findings() == []


def test_copy_does_not_stand_in_for_a_generated_config_map(repo: Repository) -> None:
    generator = {"name": "prompts", "literals": ["prompt.md=Obey."]}
    repo.write({"base/agents.yaml": AGENTS.removesuffix(PROMPTS), "samples/prompts.yaml": PROMPTS})
    repo.write({SKIPPED: {"resources": [REMOTE], "configMapGenerator": [generator]}, **LAYOUTS["included"]})
    assert repo.findings() == [("DuplicateObject", "samples/prompts.yaml")]
