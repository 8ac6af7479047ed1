"""Test the commands and the review gate on a project whose base lies outside the project."""

from __future__ import annotations

import shutil
from typing import Any

import pytest

from kagent_render import Project, RenderError
from tests.git_repositories import git
from tests.render.repository import (
    AGENTS,
    OVERLAY,
    Repository,
    config,
    flux,
    overlay,
    patch,
)
from tests.running import run, tree

pytestmark = pytest.mark.oracle

NEW_SECRET = [patch("apiKeySecret", "admin")]


@pytest.fixture(autouse=True)
def _rendered(repo: Repository) -> None:
    repo.write(
        {
            "kagent-render.yaml": None,
            "prod/kagent-render.yaml": config(target="kagent/v1"),
            OVERLAY: overlay(namespace="prod"),
        }
    )
    repo.render()
    repo.commit()


def is_risky(repo: Repository, files: dict[str, Any], *args: str) -> bool:
    """Commit a change together with its output, and return whether it fails the gate."""
    repo.write(files)
    repo.render()
    repo.commit()
    result = repo.run("diff", "HEAD~", "HEAD", "--fail-on", "risk", *args)
    assert not result.errors
    return result.status == 1


def test_index_and_commit_are_built_from_their_own_files(repo: Repository) -> None:
    repo.write({"base/agents.yaml": AGENTS.replace("Help.", "Staged.")})
    git(repo.path, "add", "base")
    repo.write({"base/agents.yaml": None})
    assert repo.run("check", "--rev", "HEAD").status == 0
    assert "Staged." in repo.render("--staged", root="prod")


def test_argocd_plugin_finds_the_base_without_git(repo: Repository) -> None:
    repo.write({"prod/kagent-render.yaml": config()})
    repo.render()
    shutil.rmtree(repo.path / ".git")
    assert run("generate", "--argocd", cwd=repo.path / "prod").status == 1
    assert (
        "clerk"
        in run("generate", "--argocd", cwd=repo.path / "prod", env={"ARGOCD_APP_SOURCE_PATH": "prod"}).out
    )


def test_review_compares_the_built_objects(repo: Repository) -> None:
    assert not is_risky(repo, {OVERLAY: overlay(namespace="prod", patches=[patch("model", "large")])})
    assert is_risky(repo, {OVERLAY: overlay(namespace="prod", patches=NEW_SECRET)})


def test_decoy_cannot_hide_a_change_to_the_deployed_overlay(repo: Repository) -> None:
    decoy = flux("./prod", patches=[patch("apiKeySecret", "openai")])
    before = tree(repo.path / "prod/rendered")
    repo.write({OVERLAY: overlay(namespace="prod", patches=NEW_SECRET), "prod/decoy.yaml": decoy})
    assert repo.findings() == [("EntryPointMissing", "prod/decoy.yaml")]
    # If the author lists the decoy, the locks do not change, but the gate stops the pull request.
    listed = config(target="kagent/v1", entrypoints=[{"flux": "decoy.yaml"}])
    assert is_risky(repo, {"prod/kagent-render.yaml": listed})
    assert tree(repo.path / "prod/rendered") == before


def test_overlay_of_another_project_is_left_to_that_project(repo: Repository) -> None:
    files = {"test/kagent-render.yaml": config(), "test/kustomization.yaml": overlay(patches=NEW_SECRET)}
    assert not is_risky(repo, files, "--path", "prod")


def test_component_in_a_nested_project_cannot_hide_a_change(repo: Repository) -> None:
    component = {"apiVersion": "kustomize.config.k8s.io/v1alpha1", "kind": "Component", "patches": NEW_SECRET}
    repo.write({"prod/team/kagent-render.yaml": config(), "prod/team/extra/kustomization.yaml": component})
    repo.commit()
    assert is_risky(repo, {OVERLAY: overlay(namespace="prod", components=["team/extra"])})
    assert not is_risky(repo, {"base/agents.yaml": AGENTS.replace("Help.", "Assist.")})


def test_hint_names_the_projects_elsewhere_in_the_repository(
    repo: Repository, monkeypatch: pytest.MonkeyPatch
) -> None:
    for path in list(repo.path.rglob("kagent-render.yaml")):
        path.unlink()
    assert "kagent-render init" in run("render", cwd=repo.path / "base").err
    repo.write({"prod/kagent-render.yaml": config(), "test/kagent-render.yaml": config()})
    repo.commit()
    for command in (["render"], ["check", "--staged"], ["diff"]):
        assert "`../prod`, `../test`" in run(*command, cwd=repo.path / "base").err
    monkeypatch.chdir(repo.path)
    with pytest.raises(RenderError) as raised:
        Project.open("base")
    assert "`prod`, `test`" in str(raised.value.hint)
