"""The `kagent.dev` APIs can require approvals, and their hints lead to a render."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import yaml

from tests.running import run

OURS, STOCK = "r.example.com/runtime", "ghcr.io/kagent-dev/kagent/golang-adk"


def render(
    root: Path, version: str, binding: dict[str, Any], image: str = OURS, target: str = "ateapi/v1"
) -> list[str]:
    """Render an agent with one MCP binding, and return the hints of its errors."""
    harness = {
        "python" if version == "v1alpha2" else "kagent": {},
        "workload": {"image": f"{image}@sha256:{'ab' * 32}"},
        "substrate": {"workerPoolRef": {"name": "pool"}, "snapshotPolicy": {"location": "s3://snapshots/a"}},
        "allowedAgentTemplates": {"selector": {}},
    }
    template = {
        "modelConfig": {"name": "a"},
        "tools": [{"mcp": {"server": {"kind": "RemoteMCPServer", "name": "a"}, **binding}}],
        **({"harnesses": {"include": [{"name": "a"}]}} if version == "v1alpha2" else {}),
    }
    specs = {
        "Harness": harness,
        "AgentTemplate": template,
        "ModelConfig": {"provider": "OpenAI", "model": "a", "apiKeySecret": "a", "apiKeySecretKey": "a"},
        "RemoteMCPServer": {"description": "The till.", "url": "https://till.example/mcp"},
    }
    header = {"apiVersion": f"kagent.dev/{version}", "metadata": {"namespace": "shop", "name": "a"}}
    objects = [{**header, "kind": kind, "spec": spec} for kind, spec in specs.items()]
    (root / "a.yaml").write_text(yaml.safe_dump_all(objects))
    config = {"apiVersion": "render.kagent.dev/v1alpha1", "kind": "RenderConfig", "spec": {"target": target}}
    (root / "kagent-render.yaml").write_text(yaml.safe_dump(config))
    return [error["hint"] for error in run("render", "-o", "json", cwd=root).errors]


def test_v1alpha2_binding_can_require_approval(tmp_path: Path) -> None:
    assert render(tmp_path, "v1alpha2", {"tools": ["refund"], "requireApproval": True}) == []
    assert "a/refund: needs approval" in (tmp_path / "rendered/shop/a/a/revision.lock.yaml").read_text()


def test_v1alpha3_binding_needs_no_list_of_tools(tmp_path: Path) -> None:
    assert render(tmp_path, "v1alpha3", {}) == []
    assert "/*: allowed" in (tmp_path / "rendered/shop/a/a/revision.lock.yaml").read_text()


def test_targets_do_not_send_kagents_image_to_each_other(tmp_path: Path) -> None:
    (ours,) = render(tmp_path, "v1alpha3", {}, STOCK)
    theirs, *_ = render(tmp_path, "v1alpha3", {}, STOCK, "kagent/v1")
    assert "target" not in ours
    for hint in (ours, theirs):
        assert "a kagent-runtime image" in hint
        assert "`apiVersion: api.kagent.dev/v1alpha3`" in hint


def test_reviewed_tools_reach_the_sandbox_on_every_api(tmp_path: Path) -> None:
    pin = {"tools": [{"name": "refund", "description": "Reviewed.", "inputSchema": {"type": "object"}}]}
    (tmp_path / ".kagent/tools/shop").mkdir(parents=True)
    (tmp_path / ".kagent/tools/shop/a.yaml").write_text(
        yaml.safe_dump({"apiVersion": "render.kagent.dev/v1alpha1", "kind": "ToolPin", "spec": pin})
    )
    for version in "v1alpha2", "v1alpha3":
        assert render(tmp_path, version, {"tools": ["refund"]}) == []
        (template,) = tmp_path.glob("rendered/shop/a/a/actortemplates/*.yaml")
        assert '"pin":"sha256:' in template.read_text()
