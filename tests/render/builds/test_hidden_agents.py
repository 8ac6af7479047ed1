"""Test that a change cannot hide from the locks when kagent's controller runs the source manifests."""

from __future__ import annotations

import json
from typing import Any

import pytest
import yaml

from tests.render.repository import AGENTS, OVERLAY, Repository, config, flux, overlay, patch

pytestmark = pytest.mark.oracle

AGENT = AGENTS.split("---\n")[2].replace("clerk", "hidden")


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
    result = repo.run("check")
    assert result.status == 1
    assert "BuildUnsupported" in {diagnostic["reason"] for diagnostic in result.json["diagnostics"]}


@pytest.mark.parametrize("key", ["!!merge other", "!<!!merge> other", "!<!!merge> <<"])
def test_merge_that_only_kustomize_would_apply_is_rejected(repo: Repository, key: str) -> None:
    repo.write({"new.yaml": f"{key}: {json.dumps(yaml.safe_load(AGENT))}"})
    assert repo.findings() == [("YAMLInvalid", "new.yaml")]


@pytest.mark.parametrize(
    "wrapper",
    [
        {"kind": "List"},
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}},
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "a"}},
        {"apiVersion": "api.kagent.dev/v1alpha3", "kind": "AgentList"},
    ],
)
def test_agent_in_anything_that_kubectl_reads_as_a_list_is_locked(
    repo: Repository, wrapper: dict[str, Any]
) -> None:
    agent = yaml.safe_load(AGENT)
    if wrapper["kind"] == "AgentList":
        del agent["apiVersion"], agent["kind"]
    repo.write({"kagent-render.yaml": config(target="kagent/v1")})
    repo.commit()
    repo.write({"new.json": json.dumps({**wrapper, "items": [agent]})})
    assert "name: hidden" in repo.render()


@pytest.mark.parametrize(
    "files",
    [
        {"base/new.yaml": AGENT.replace("kind: Agent", "kind: ${kind:=Agent}")},
        {"base/templates/new.yaml": AGENT, "base/templates/_helpers.tpl": ""},
        {"base/.kagent/new.yaml": AGENT},
    ],
    ids=["variable kind", "false chart", "hidden directory"],
)
def test_agent_that_flux_finds_is_locked(repo: Repository, files: dict[str, str]) -> None:
    repo.write({"kagent-render.yaml": config(target="kagent/v1"), "base/kustomization.yaml": None})
    repo.write({"flux.yaml": flux(postBuild={"substitute": {"a": "b"}}), **files})
    assert "name: hidden" in repo.render()
