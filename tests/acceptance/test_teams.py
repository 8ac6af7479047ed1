"""Who must approve each pull request in `examples/teams`, according to its CODEOWNERS."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml
from codeowners import CodeOwners

from kagent_render.manifests.paths import BRANCH_CONFIG
from tests.apply.revisions.harness import IndexHarness
from tests.apply.revisions.memory import MemoryRepository
from tests.git_repositories import commit_all, git
from tests.review.inventory.repository import Repository, config, patch
from tests.running import tree
from tests.support import REPOSITORY

pytestmark = pytest.mark.oracle

EXAMPLE = REPOSITORY / "examples/teams"
OWNERS = CodeOwners((EXAMPLE / ".github/CODEOWNERS").read_text())
OVERLAY, AGENTS = "teams/support/kustomization.yaml", "teams/support/agents.yaml"
HARNESS = (EXAMPLE / "platform/harness.yaml").read_text()
MODEL, AGENT = (EXAMPLE / AGENTS).read_text().split("---\n")


@pytest.fixture
def repo(tmp_path: Path) -> Repository:
    commit_all(shutil.copytree(EXAMPLE, tmp_path / "teams"))
    return Repository(tmp_path / "teams")


def list_owners(repo: Repository) -> dict[str, str]:
    """Stage every change, and return the owner of each changed file."""
    git(repo.path, "add", "--all")
    paths = git(repo.path, "diff", "--cached", "--name-only", "--no-renames").splitlines()
    return {path: OWNERS.of(path)[0][1] for path in paths}


def overlay(**fields: Any) -> dict[str, Any]:
    return {OVERLAY: yaml.safe_load((EXAMPLE / OVERLAY).read_text()) | fields}


def patch_harness(field: str, value: object) -> dict[str, Any]:
    return overlay(patches=[patch(field, value, "Harness")])


OWN_CHANGES = {
    "prompt": f"{MODEL}---\n{AGENT.replace('Answer', 'Avoid')}",
    "new agent": f"{MODEL}---\n{AGENT}---\n{AGENT.replace('helpdesk', 'returns')}",
    "last agent removed": MODEL,
    "model elsewhere": f"{MODEL}  openAI: {{baseUrl: 'https://llm.example.net'}}\n---\n{AGENT}",
}


@pytest.mark.parametrize("text", OWN_CHANGES.values(), ids=OWN_CHANGES)
def test_team_changes_its_agents_alone(repo: Repository, text: str) -> None:
    repo.write({AGENTS: text})
    repo.render()
    assert set(list_owners(repo).values()) == {"@acme/support"}
    assert repo.run("check").status == 0


ATTEMPTS = {
    "selector": patch_harness("allowedAgentTemplates", {"selector": {}}),
    "pool": patch_harness("substrate/workerPoolRef/name", "premium"),
    "image": patch_harness("workload/image", f"example.net/mine@sha256:{'3' * 64}"),
    "destination of the key": patch_harness("env/0/credentialRef/url", "https://llm.example.net"),
    "key released": patch_harness("env", []),
    "own copy": overlay(resources=["agents.yaml"])
    | {AGENTS: "---\n".join([MODEL, AGENT, HARNESS.replace("standard", "premium")])},
    "unused Harness": {AGENTS: "---\n".join([MODEL, AGENT, HARNESS.replace("name: runtime", "name: mine")])},
    "renamed Harness": overlay(nameSuffix="-mine") | {AGENTS: MODEL},
    "deleted Harness": overlay(resources=["agents.yaml"]) | {AGENTS: MODEL},
    "new namespace": overlay(namespace="elsewhere"),
}


@pytest.mark.parametrize("files", ATTEMPTS.values(), ids=ATTEMPTS)
def test_change_to_the_harness_needs_the_platform(repo: Repository, files: dict[str, Any]) -> None:
    repo.write(files)
    assert set(list_owners(repo).values()) == {"@acme/support"}
    repo.render()
    guarded = [path for path, owner in list_owners(repo).items() if owner == "@acme/platform"]
    assert any(path.endswith("/harness.lock.yaml") for path in guarded)

    git(repo.path, "restore", "--source=HEAD", "--staged", "--worktree", *guarded)
    errors = repo.run("check").errors
    assert any(error["source"]["path"].endswith("/harness.lock.yaml") for error in errors)


@pytest.mark.parametrize(
    "path", ["teams/support/mine/kagent-render.yaml", "kagent-render.yaml", ".github/workflows/agents.yaml"]
)
def test_settings_and_checks_need_the_platform(repo: Repository, path: str) -> None:
    repo.write({path: config(outputBranch="deploy")})
    assert list_owners(repo) == {path: "@acme/platform"}


def test_team_cannot_patch_its_output(repo: Repository) -> None:
    patches = [patch("containers/0/image", "mine", "PreparedActorTemplate")]
    repo.write(
        {"rendered/support/kustomization.yaml": {"resources": ["runtime/helpdesk"], "patches": patches}}
    )
    assert [error["reason"] for error in repo.run("check").errors] == ["OutputDrift"]


def test_workflow_is_the_one_that_the_guide_tests() -> None:
    workflow = (EXAMPLE / ".github/workflows/agents.yaml").read_text()
    assert workflow in (REPOSITORY / "docs/guides/reviewing.md").read_text()


def test_server_ignores_a_directory_that_poses_as_an_output_branch(tmp_path: Path) -> None:
    files = {
        f"teams/support/mine/{path}": data for path, data in tree(REPOSITORY / "examples/incident").items()
    }
    files[f"teams/support/mine/{BRANCH_CONFIG}"] = files.pop("teams/support/mine/kagent-render.yaml")
    repository = MemoryRepository()
    repository.commit(tree(EXAMPLE) | files)
    served = IndexHarness(repository, tmp_path).refresh().index.pairs()
    assert {pair.agent.namespace for pair in served} == {"billing", "support"}
