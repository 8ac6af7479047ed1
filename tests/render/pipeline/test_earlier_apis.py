"""`kagent.dev/v1alpha2` has approvals and tool pins too, and `kagent.dev/v1alpha3` is refused."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_render.manifests.decoding import KIND_VERSIONS
from kagent_render.manifests.hub import KAGENT_V1, PROPOSAL_API
from kagent_render.revision.targets import TARGETS
from tests.render.shop import Shop
from tests.running import Run, run, tree

REFUSED = "kagent.dev/v1alpha3"
OURS, STOCK = "r.example.com/runtime", "ghcr.io/kagent-dev/kagent/golang-adk"


def render(root: Path, binding: dict[str, Any], image: str = OURS, target: str = "ateapi/v1") -> list[str]:
    """Render an agent with one MCP binding, and return the hints of its errors."""
    harness = {
        "python": {},
        "workload": {"image": f"{image}@sha256:{'ab' * 32}"},
        "substrate": {"workerPoolRef": {"name": "pool"}, "snapshotPolicy": {"location": "s3://snapshots/a"}},
        "allowedAgentTemplates": {"selector": {}},
    }
    template = {
        "modelConfig": {"name": "a"},
        "tools": [{"mcp": {"server": {"kind": "RemoteMCPServer", "name": "a"}, **binding}}],
        "harnesses": {"include": [{"name": "a"}]},
    }
    specs = {
        "Harness": harness,
        "AgentTemplate": template,
        "ModelConfig": {"provider": "OpenAI", "model": "a", "apiKeySecret": "a", "apiKeySecretKey": "a"},
        "RemoteMCPServer": {"description": "The till.", "url": "https://till.example/mcp"},
    }
    header = {"apiVersion": PROPOSAL_API, "metadata": {"namespace": "shop", "name": "a"}}
    objects = [{**header, "kind": kind, "spec": spec} for kind, spec in specs.items()]
    (root / "a.yaml").write_text(yaml.safe_dump_all(objects))
    config = {"apiVersion": "render.kagent.dev/v1alpha1", "kind": "RenderConfig", "spec": {"target": target}}
    (root / "kagent-render.yaml").write_text(yaml.safe_dump(config))
    return [error["hint"] for error in run("render", "-o", "json", cwd=root).errors]


def test_v1alpha2_binding_can_require_approval(tmp_path: Path) -> None:
    assert render(tmp_path, {"tools": ["refund"], "requireApproval": True}) == []
    assert "a/refund: needs approval" in (tmp_path / "rendered/shop/a/a/revision.lock.yaml").read_text()


def test_targets_do_not_send_kagents_image_to_each_other(tmp_path: Path) -> None:
    (ours,) = render(tmp_path, {"tools": ["refund"]}, STOCK)
    theirs, *_ = render(tmp_path, {"tools": ["refund"]}, STOCK, "kagent/v1")
    assert "target" not in ours
    for hint in (ours, theirs):
        assert "a kagent-runtime image" in hint
        assert "`apiVersion: api.kagent.dev/v1alpha3`" in hint


def test_reviewed_tools_reach_the_sandbox(tmp_path: Path) -> None:
    pin = {"tools": [{"name": "refund", "description": "Reviewed.", "inputSchema": {"type": "object"}}]}
    (tmp_path / ".kagent/tools/shop").mkdir(parents=True)
    (tmp_path / ".kagent/tools/shop/a.yaml").write_text(
        yaml.safe_dump({"apiVersion": "render.kagent.dev/v1alpha1", "kind": "ToolPin", "spec": pin})
    )
    assert render(tmp_path, {"tools": ["refund"]}) == []
    (template,) = tmp_path.glob("rendered/shop/a/a/actortemplates/*.yaml")
    assert '"pin":"sha256:' in template.read_text()


def list_refused(result: Run) -> list[tuple[str, int]]:
    """Return the file and line of each error about an API version, which must name the two that we read."""
    assert result.status == 1
    positions = []
    for error in result.errors:
        if error["reason"] == "UnsupportedVersion":
            assert f"`{PROPOSAL_API}` and `{KAGENT_V1}`" in error["message"]
            positions.append((error["source"]["path"], error["source"]["line"]))
    return sorted(positions)


@pytest.mark.parametrize("target", TARGETS)
def test_every_kind_in_v1alpha3_is_an_error_even_if_unused(tmp_path: Path, target: str) -> None:
    shop = Shop(tmp_path)
    shop.config["target"] = target
    kinds = {kind for api, kind in KIND_VERSIONS if "kagent.dev" in api} | {"SandboxAgent"}
    for kind in kinds:
        shop.add(kind, "old", REFUSED)
        # In a namespace of its own, no invalid agent might be using the object.
        shop.objects[f"{kind}-old"]["metadata"]["namespace"] = kind.lower()
    result = shop.run("render", "-o", "json")
    assert list_refused(result) == sorted((f"{kind}-old.yaml", 1) for kind in kinds)
    assert not (tmp_path / "rendered").exists()


@pytest.mark.parametrize("target", TARGETS)
@pytest.mark.parametrize("name", ["Agent-clerk", "Harness-runtime", "ModelConfig-model"])
def test_agent_that_needs_v1alpha3_keeps_its_output(tmp_path: Path, target: str, name: str) -> None:
    shop = Shop(tmp_path)
    shop.config["target"] = target
    if target == "kagent/v0":
        shop.add("ModelConfig", "model", PROPOSAL_API, **shop.model)
        shop.add("Agent", "clerk", PROPOSAL_API, declarative={"modelConfig": "model", "systemMessage": "Hi."})
    assert shop.run("render").status == 0
    before = tree(tmp_path / "rendered")

    shop.objects[name]["apiVersion"] = REFUSED
    result = shop.run("render", "--keep-going", "--allow-empty", "-o", "json")
    assert list_refused(result) == [(f"{name}.yaml", 1)]
    assert tree(tmp_path / "rendered") == before


def test_v1alpha3_template_keeps_its_output_although_it_names_no_harness(tmp_path: Path) -> None:
    shop = Shop(tmp_path)
    settings = {key: shop.harness[key] for key in ("workload", "substrate")}
    shop.add("Harness", "old", PROPOSAL_API, python={}, allowedAgentTemplates={"selector": {}}, **settings)
    shop.add_template("porter", PROPOSAL_API, harnesses={"include": [{"name": "old"}]})
    shop.lock()
    before = tree(tmp_path / "rendered/shop/old")
    assert before

    shop.add_template("porter", REFUSED)
    shop.inline["systemPrompt"] = "Greet customers."
    for command in ["check"], ["render"], ["render", "--keep-going"]:
        assert list_refused(shop.run(*command, "-o", "json")) == [("AgentTemplate-porter.yaml", 1)]
        assert tree(tmp_path / "rendered/shop/old") == before
    assert b"Greet customers." in b"".join(tree(tmp_path / "rendered/shop/runtime").values())
