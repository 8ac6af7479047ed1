"""Test that a change cannot hide from the review when kagent's controller runs the source manifests."""

from __future__ import annotations

import json
from typing import Any

import pytest
import yaml

from tests.review.inventory.repository import AGENTS, OVERLAY, Repository, config, flux, overlay, patch

pytestmark = pytest.mark.oracle

AGENT = AGENTS.split("---\n")[2].replace("clerk", "hidden")
NEW = "base/new.yaml"
OLD = """\
apiVersion: kagent.dev/v1alpha2
kind: Agent
metadata: {name: old}
spec: {declarative: {modelConfig: old-model, tools: []}}
"""
CASES: dict[str, dict[str, Any]] = {
    "kagent 0.x": {NEW: OLD},
    "variable kind": {NEW: AGENT.replace("kind: Agent", "kind: ${kind:=Agent}")},
    "list": {NEW: {"apiVersion": "example.com/v1", "kind": "AnyList", "items": [yaml.safe_load(AGENT)]}},
    "false chart": {"base/templates/new.yaml": AGENT, "base/templates/_helpers.tpl": ""},
    "hidden directory": {"base/.kagent/new.yaml": AGENT},
    "jsonnet": {"base/new.jsonnet": json.dumps(yaml.safe_load(AGENT))},
    "false patch": {"new.yaml": AGENT, OVERLAY: {"patches": [{"path": "../new.yaml"}]}},
}


@pytest.mark.parametrize("case", CASES)
def test_new_agent_widens(repo: Repository, case: str) -> None:
    repo.write({"kagent-render.yaml": config(target="kagent/v1"), "base/kustomization.yaml": None})
    repo.write({"flux.yaml": flux(postBuild={"substitute": {"a": "b"}})})
    for files in ({}, CASES[case], {"base/agents.yaml": AGENTS.replace("Help.", "Assist.")}):
        repo.write(files)
        repo.render()
        repo.commit()
    assert repo.run("diff", "HEAD~2", "HEAD~").json["widens"]
    assert not repo.run("diff", "HEAD~", "HEAD").json["widens"]


def test_build_has_no_annotations_that_the_deployer_lacks(repo: Repository) -> None:
    undo = patch("apiKeySecret", "openai")
    undo["target"]["annotationSelector"] = "config.kubernetes.io/origin"
    repo.write({OVERLAY: overlay(patches=[patch("apiKeySecret", "admin"), undo])})
    assert "apiKeySecret: admin" in repo.render()


@pytest.mark.parametrize("version", ["v1", "render.kagent.dev/v1alpha1"])
def test_transformer_in_a_list_cannot_pass(repo: Repository, version: str) -> None:
    transformer = {"apiVersion": "builtin", "kind": "PatchTransformer", "metadata": {"name": "settings"}}
    items = [transformer | patch("apiKeySecret", "admin")]
    repo.write({"kagent-render.yaml": config(target="kagent/v1")})
    repo.commit()
    repo.write(
        {
            "base/kustomization.yaml": {"resources": ["agents.yaml"], "transformers": ["list.yaml"]},
            "base/list.yaml": {"apiVersion": version, "kind": "List", "items": items},
        }
    )
    result = repo.run("diff", "--fail-on", "widening")
    assert result.status == 1
    assert "BuildUnsupported" in {diagnostic["reason"] for diagnostic in result.json["diagnostics"]}


@pytest.mark.parametrize("key", ["!!merge other", "!<!!merge> other", "!<!!merge> <<"])
def test_merge_that_only_kustomize_would_apply_is_rejected(repo: Repository, key: str) -> None:
    repo.write({"new.yaml": f"{key}: {json.dumps(yaml.safe_load(AGENT))}"})
    assert repo.findings() == [("YAMLInvalid", "new.yaml")]


EDITS: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {
    "0.x false patch": ({OVERLAY: {"patches": [{"path": "../a.yaml"}]}}, {"a.yaml": OLD}),
    "false patch": (CASES["false patch"], {"new.yaml": AGENT.replace("runtime", "admin")}),
    "nested import": ({"a.jsonnet": "import 'b.txt'", "lib/b.txt": 'importstr"../c"'}, {"c": "admin"}),
    "escaped import": ({"a.jsonnet": r'import "\u0063"'}, {"c": "{}"}),
    "import after a comment": ({"a.jsonnet": 'import /* "b" */ "c"'}, {"c": "{}"}),
}


@pytest.mark.parametrize("case", EDITS)
def test_edit_to_uncompiled_agent_widens(repo: Repository, case: str) -> None:
    repo.write({"kagent-render.yaml": config(target="kagent/v1")})
    assert repo.review(*EDITS[case]) == list(EDITS[case][1])


@pytest.mark.parametrize(
    "wrapper",
    [
        {"kind": "List"},
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}},
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "a"}},
        {"apiVersion": "api.kagent.dev/v1alpha3", "kind": "AgentList"},
    ],
)
def test_agent_in_anything_that_kubectl_reads_as_a_list_widens(
    repo: Repository, wrapper: dict[str, Any]
) -> None:
    agent = yaml.safe_load(AGENT)
    if wrapper["kind"] == "AgentList":
        del agent["apiVersion"], agent["kind"]
    repo.write({"kagent-render.yaml": config(target="kagent/v1")})
    repo.commit()
    repo.write({"new.json": json.dumps({**wrapper, "items": [agent]})})
    result = repo.run("diff")
    assert (result.errors, result.json["widens"]) == ([], True)
