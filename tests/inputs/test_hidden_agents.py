"""Test that a change cannot hide from the review when kagent's controller runs the source manifests."""

from __future__ import annotations

import json
from typing import Any

import pytest
import yaml

from tests.inputs.repository import AGENTS, OVERLAY, Repository, config, flux, overlay, patch
from tests.support import find_program

pytestmark = pytest.mark.oracle

AGENT = AGENTS.split("---\n")[2].replace("clerk", "hidden")
NEW = "base/new.yaml"
CASES: dict[str, dict[str, Any]] = {
    "kagent 0.x": {NEW: AGENT.replace("api.kagent.dev/v1alpha3", "kagent.dev/v1alpha2")},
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


def test_patch_that_only_the_renderer_would_apply_is_rejected(repo: Repository) -> None:
    undo = patch("apiKeySecret", "openai")
    undo["target"]["annotationSelector"] = "config.kubernetes.io/origin"
    repo.write({OVERLAY: overlay(patches=[patch("apiKeySecret", "admin"), undo])})
    assert repo.findings() == [("BuildUnsupported", OVERLAY)]


@pytest.mark.parametrize(
    ("condition", "widens"),
    [
        ('lookup "v1" "Namespace" "" "default"', True),
        ('.Capabilities.APIVersions.Has "example.com/v1"', True),
        ("gt .Release.Revision 1", True),
        (".Values.enabled", False),
    ],
)
def test_template_that_depends_on_cluster_widens(repo: Repository, condition: str, widens: bool) -> None:
    find_program("helm")
    entry = {"helm": {"chart": "chart", "namespace": "shop"}}
    repo.write(
        {
            "kagent-render.yaml": config(target="kagent/v1", entrypoints=[entry]),
            "chart/Chart.yaml": {"apiVersion": "v2", "name": "agents", "version": "1.0.0"},
            "chart/templates/agents.yaml": AGENTS,
        }
    )
    repo.render()
    repo.commit()
    repo.write({"chart/templates/new.yaml": "{{ if " + condition + " }}\n" + AGENT + "{{ end }}\n"})
    assert repo.run("diff").json["widens"] is widens
