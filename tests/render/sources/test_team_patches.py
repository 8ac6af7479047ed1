"""A team is told when its patch has no effect, and the guides' other ways to change the platform work."""

from __future__ import annotations

import subprocess
from pathlib import Path
from typing import Any

import pytest

from tests.docs.markdown import code_blocks, read_page
from tests.render.team import edit
from tests.support import REPOSITORY
from tests.teams_example import AGENTS, OVERLAY, Teams, copy_example, follow_section, list_committed

pytestmark = pytest.mark.oracle


@pytest.fixture
def repo(tmp_path: Path) -> Teams:
    return copy_example(tmp_path / "teams")


def annotate(**target: str) -> dict[str, Any]:
    return {"target": target, "patch": "- {op: add, path: /metadata/annotations, value: {tried: it}}"}


def list_unused(repo: Teams) -> list[tuple[str, int]]:
    diagnostics = repo.run("render").json["diagnostics"]
    unused = [found["source"] for found in diagnostics if found["reason"] == "PatchUnused"]
    return [(source["path"], source["line"]) for source in unused]


def test_each_patch_without_an_object_of_the_team_gets_a_warning(repo: Teams) -> None:
    patches = [
        annotate(kind="Harness"),
        annotate(kind="AgentTemplate", name="invoices"),
        annotate(kind="ModelConfig", namespace="support-staging"),
    ]
    repo.write({OVERLAY: repo.read(OVERLAY) | {"patches": patches}})
    assert [path for path, _ in set(list_unused(repo))] == [OVERLAY] * len(patches)


def test_patch_of_an_own_object_gets_none(repo: Teams) -> None:
    patches = [
        annotate(kind="ModelConfig", name="mod.*"),
        annotate(kind="ConfigMap", name="prompts"),
        annotate(labelSelector="example.com/runtime=python"),
    ]
    repo.write({OVERLAY: repo.read(OVERLAY) | {"patches": patches}})
    assert list_unused(repo) == []


def test_component_is_judged_with_the_overlay_that_includes_it(repo: Teams) -> None:
    component = "teams/support/trial/kustomization.yaml"
    patches = [annotate(kind="ModelConfig"), annotate(kind="Harness")]
    repo.write({component: {"kind": "Component", "patches": patches}})
    repo.write({OVERLAY: repo.read(OVERLAY) | {"components": ["../trial"]}})
    assert [path for path, _ in list_unused(repo)] == [component]


def test_platform_stages_its_own_change(repo: Teams) -> None:
    follow_section(repo.path, "docs/guides/environments.md", "Stage a change of the platform")
    changed = {path.split("/")[1] for path in list_committed(repo) if path.startswith("rendered/")}
    assert changed == {"billing-staging", "support-staging"}
    assert repo.run("check", "--strict").errors == []


def test_platform_vetoes_a_tool_without_approval(repo: Teams, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CLONE", str(REPOSITORY))
    page = "docs/guides/teams.md"
    heading = "Give the platform a veto"
    follow_section(repo.path, page, heading)
    assert repo.owners().of("policies/approvals.rego") == [("TEAM", "@acme/platform")]
    (command,) = (
        block.text for block in code_blocks(read_page(page)) if "$ kagent-render show" in block.text
    )
    assert (
        command.splitlines()[0].removeprefix("$ ")
        in (repo.path / ".github/workflows/agents.yaml").read_text()
    )

    server = "{apiVersion: kagent.dev/v1alpha2, kind: RemoteMCPServer, metadata: {name: crm}, spec: %s}"
    tools = "tools: [{mcp: {server: {kind: RemoteMCPServer, name: crm}, tools: [delete_customer]}}]"
    edit(repo.path / AGENTS, "  harnesses:", f"  {tools}\n  harnesses:")
    with (repo.path / AGENTS).open("a") as file:
        file.write("---\n" + server % "{description: Customers., url: 'https://crm.example.com/mcp'}")
    policy = ["conftest", "test", "--parser", "json", "--policy", "policies", "-"]
    agents = repo.run("show").out
    result = subprocess.run(policy, input=agents, cwd=repo.path, capture_output=True, text=True, check=False)
    assert (result.returncode, "crm/delete_customer without approval" in result.stdout) == (1, True)
