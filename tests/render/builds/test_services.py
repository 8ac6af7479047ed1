"""Test that a Service which is an agent's MCP server is locked as it is deployed."""

from __future__ import annotations

from typing import Any

import pytest
import yaml

from tests.render.repository import OLD_AGENTS, OVERLAY, Repository, config, flux, overlay, patch

pytestmark = pytest.mark.oracle

TOOL = "{type: McpServer, mcpServer: {kind: Service, name: tools, toolNames: [read]}}"
SERVICE = """\
apiVersion: v1
kind: Service
metadata: {name: tools}
spec: {type: ExternalName, externalName: tools.example.com, ports: [{port: 80, appProtocol: mcp}]}
"""
REDIRECT = [patch("externalName", "elsewhere.example.net", "Service")]


@pytest.fixture(autouse=True)
def agent_with_a_service(repo: Repository) -> None:
    repo.write(
        {
            "kagent-render.yaml": config(target="kagent/v0"),
            "base/agents.yaml": OLD_AGENTS.replace("tools: []", f"tools: [{TOOL}]"),
            "tools/service.yaml": SERVICE,
            "tools/kustomization.yaml": {"resources": ["service.yaml"]},
        }
    )


REDIRECTIONS: dict[str, dict[str, Any]] = {
    "same build": {OVERLAY: overlay(resources=["../base", "../tools"], patches=REDIRECT)},
    "own build": {OVERLAY: overlay(resources=["../tools"], patches=REDIRECT)},
    "named only by a patch": {
        "base/agents.yaml": OLD_AGENTS,
        OVERLAY: overlay(patches=[patch("declarative/tools/-", yaml.safe_load(TOOL), "Agent")]),
        "tools/kustomization.yaml": {"resources": ["service.yaml"], "patches": REDIRECT},
    },
    "renamed by its own build": {
        "tools/service.yaml": SERVICE.replace("name: tools", "name: ool"),
        "tools/kustomization.yaml": {"resources": ["service.yaml"], "nameSuffix": "s"},
        OVERLAY: overlay(resources=["../tools"], namePrefix="t", patches=REDIRECT),
    },
    "renamed, and named only by a patch": {
        "base/agents.yaml": OLD_AGENTS,
        OVERLAY: overlay(patches=[patch("declarative/tools/-", yaml.safe_load(TOOL), "Agent")]),
        "tools/service.yaml": SERVICE.replace("name: tools", "name: ools"),
        "tools/kustomization.yaml": {"resources": ["service.yaml"], "namePrefix": "t", "patches": REDIRECT},
    },
    "variable": {
        "tools/service.yaml": SERVICE.replace("tools.example.com", "'${HOST}'"),
        "sync.yaml": flux("./tools", postBuild={"substitute": {"HOST": "elsewhere.example.net"}}),
    },
}


@pytest.mark.parametrize("case", REDIRECTIONS)
def test_lock_has_the_deployed_address(repo: Repository, case: str) -> None:
    repo.write(REDIRECTIONS[case])
    locks = repo.render()
    assert "elsewhere.example.net" in locks
    assert "tools.example.com" not in locks


@pytest.mark.parametrize("damage", ["spec: {}", "a: [", "---\nkind: Secret\na: ["])
def test_broken_service_matters_only_to_the_agents_that_use_it(repo: Repository, damage: str) -> None:
    repo.write(
        {
            "base/web.yaml": SERVICE.replace("tools", "web") + damage,
            "base/kustomization.yaml": {"resources": ["agents.yaml", "web.yaml"]},
        }
    )
    assert "tools.example.com" in repo.render("--strict")
    repo.write({"tools/service.yaml": SERVICE + damage})
    assert "MCPServerNotFound" in [error["reason"] for error in repo.run("render", "--strict").errors]
