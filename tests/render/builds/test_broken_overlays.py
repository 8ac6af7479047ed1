"""Test that an overlay that stops including its agents cannot remove or change their output."""

from __future__ import annotations

import shutil
from typing import Any

import pytest
import yaml

from tests.render.repository import (
    AGENTS,
    OVERLAY,
    Repository,
    application,
    config,
    flux,
    overlay,
    patch,
)
from tests.running import tree

pytestmark = pytest.mark.oracle

BASE = "base/kustomization.yaml"
RENAME_FILE = {"base/agents.yaml": None, "base/all.yaml": AGENTS}
RENAME_DIRECTORY = {
    "base/agents.yaml": None,
    BASE: None,
    "moved/agents.yaml": AGENTS,
    "moved/kustomization.yaml": {"resources": ["agents.yaml"]},
}
REMOTE = {"resources": ["https://example.com/base"]}


def assert_blocked(repo: Repository, edit: dict[str, Any], path: str, root: str = ".") -> None:
    """Render, apply `edit`, and assert that every command reports `path` and keeps the output."""
    repo.render()
    repo.commit()
    before = tree(repo.path / root / "rendered")
    repo.write(edit)
    for command in (["render", "--allow-empty"], ["check"]):
        errors = [error for error in repo.run(*command).errors if error["reason"].startswith("Build")]
        assert [error["source"]["path"].rpartition("../")[2].removeprefix("prod/") for error in errors] == [
            path.removeprefix("prod/")
        ]
        assert tree(repo.path / root / "rendered") == before
    assert repo.run("diff", "--fail-on", "risk").status == 1
    assert repo.run("render", "--keep-going", "--allow-empty").status == 1
    locks = {name for name in before if name.endswith("revision.lock.yaml")}
    assert locks
    assert locks <= tree(repo.path / root / "rendered").keys()


@pytest.mark.parametrize(
    ("project", "edit", "path"),
    [
        ("top", RENAME_FILE, BASE),
        ("overlay", RENAME_FILE, BASE),
        ("top", RENAME_DIRECTORY, OVERLAY),
        ("listed", RENAME_DIRECTORY, OVERLAY),
        ("overlay", {BASE: None}, OVERLAY),
        ("listed", {BASE: {"resource": ["agents.yaml"]}}, BASE),
        ("top", {OVERLAY: {"namespace": "prod", "resource": ["../base"]}}, OVERLAY),
    ],
)
def test_agent_is_not_removed(repo: Repository, project: str, edit: dict[str, Any], path: str) -> None:
    repo.write({OVERLAY: overlay(namespace="prod")})
    if project != "top":
        settings = {"entrypoints": [{"kustomize": "."}]} if project == "listed" else {}
        repo.write({"kagent-render.yaml": None, "prod/kagent-render.yaml": config(**settings)})
    assert_blocked(repo, edit, path, "." if project == "top" else "prod")


def test_agent_is_not_removed_after_the_mistake_is_committed(repo: Repository) -> None:
    repo.write({OVERLAY: overlay(namespace="prod")})
    repo.render()
    repo.write(RENAME_DIRECTORY)
    repo.commit()
    assert repo.findings() == [("BuildFailed", OVERLAY)]


@pytest.mark.parametrize(
    ("fields", "edit", "path"),
    [
        ({"commonLabels": {"a": "b"}}, RENAME_FILE, BASE),
        ({"patches": [patch("model", "large")]}, RENAME_DIRECTORY, OVERLAY),
        (
            {"configMapGenerator": [{"name": "prompts", "behavior": "merge", "literals": ["prompt.md=Hi"]}]},
            RENAME_DIRECTORY,
            OVERLAY,
        ),
    ],
    ids=["labels", "patch", "generator"],
)
def test_base_is_not_compiled_without_its_overlay(
    repo: Repository, fields: dict[str, Any], edit: dict[str, Any], path: str
) -> None:
    repo.write({OVERLAY: overlay(**fields)})
    assert_blocked(repo, edit, path)


@pytest.mark.parametrize(
    "deployer",
    [flux(targetNamespace="prod", sourceRef={"kind": "GitRepository", "name": "flux-system"}), application()],
    ids=["flux", "argocd"],
)
def test_path_of_a_deployer_is_renamed(repo: Repository, deployer: dict[str, Any]) -> None:
    web = {"web.yaml": application("web"), "web/a.yaml": "kind: Service\n"}
    repo.write({"deployer.yaml": deployer, **web})
    assert_blocked(repo, RENAME_DIRECTORY, "deployer.yaml")


def test_base_is_not_compiled_without_the_inline_patch_of_its_deployer(repo: Repository) -> None:
    (model,) = (found for found in yaml.safe_load_all(AGENTS) if found and found["kind"] == "ModelConfig")
    # Without a `target`, only a line in the middle of the patch's text says which kind it is for.
    inline = {"patch": yaml.safe_dump({**model, "spec": {"model": "large"}})}
    source = {"kind": "GitRepository", "name": "flux-system"}
    repo.write({"deployer.yaml": flux(patches=[inline], sourceRef=source)})
    assert_blocked(repo, RENAME_DIRECTORY, "deployer.yaml")


@pytest.mark.parametrize(
    ("base", "reason"), [({"resources": ["missing.yaml"]}, "BuildFailed"), (REMOTE, "BuildUnsupported")]
)
def test_listed_entry_point_must_build(repo: Repository, base: dict[str, Any], reason: str) -> None:
    listed = config(entrypoints=[{"kustomize": "prod"}])
    repo.write({"kagent-render.yaml": listed, OVERLAY: overlay(), BASE: base, "base/agents.yaml": None})
    assert repo.findings() == [(reason, BASE)]


def test_unrelated_kustomizations_do_not_prevent_a_removal(repo: Repository) -> None:
    repo.write(
        {
            "remote/kustomization.yaml": REMOTE,
            "web/kustomization.yaml": {"namespace": "web", "resources": ["missing.yaml", "../missing"]},
            "env/kustomization.yaml": {"configMapGenerator": [{"name": "a", "envs": [".env"]}]},
            "other-repository.yaml": application("deploy", repoURL="https://example.com/other"),
        }
    )
    repo.render("--strict")
    repo.write({"base/agents.yaml": AGENTS.replace("gpt-5-mini", "large")})
    assert "large" in repo.render("--strict")
    # Only a missing path could hide the agent's manifest. The next test covers that.
    repo.write({"web/kustomization.yaml": None, "base/agents.yaml": AGENTS.replace("clerk", "guard")})
    assert "clerk" not in repo.render("--strict")


def test_deleting_the_output_confirms_a_removal(repo: Repository) -> None:
    repo.write({BASE: None})  # A project that lists its builds knows that `web` never had its agents.
    repo.render()
    repo.write({"web/kustomization.yaml": {"resources": ["missing.yaml"]}})
    repo.write({"base/agents.yaml": AGENTS.replace("clerk", "guard")})
    assert repo.findings() == [("BuildFailed", "web/kustomization.yaml")]
    (directory,) = repo.path.glob("rendered/*/*/clerk")
    shutil.rmtree(directory)
    assert "clerk" not in repo.render("--strict")


def test_invalid_kustomization_does_not_remove_an_agent(repo: Repository) -> None:
    repo.write({OVERLAY: overlay(), "kagent-render.yaml": None, "prod/kagent-render.yaml": config()})
    assert_blocked(repo, {**RENAME_FILE, BASE: "resources: [agents.yaml"}, BASE, "prod")


def test_unrelated_base_does_not_block_a_listed_entry_point(repo: Repository) -> None:
    repo.write(
        {
            "kagent-render.yaml": config(entrypoints=[{"kustomize": "prod"}]),
            OVERLAY: {"resources": ["../base", "../web"]},
            "web/kustomization.yaml": {"resources": ["link.yaml"]},
            "web/service.yaml": "kind: Service\n",
        }
    )
    (repo.path / "web/link.yaml").symlink_to("service.yaml")
    assert "clerk" in repo.render()


def test_agent_of_another_project_does_not_block_a_render(repo: Repository) -> None:
    target = {"group": "agent.k8s.elastic.co", "kind": "Agent"}
    patches = [{"target": target, "patch": "- {op: remove, path: /spec/a}"}]
    repo.write({"eck/kustomization.yaml": {"resources": ["../submodule"], "patches": patches}})
    assert "clerk" in repo.render()


def test_renamed_directory_of_a_nested_deployer_keeps_its_patches(repo: Repository) -> None:
    child = flux(patches=[patch("model", "large")])
    repo.write({"root.yaml": flux("./apps", "root"), "apps/agents.yaml": child, BASE: None})
    before = repo.render()
    repo.write({"base/agents.yaml": None, "moved/agents.yaml": AGENTS})
    assert repo.run("render", "--keep-going", "--allow-empty").status == 1
    assert b"".join(tree(repo.path / "rendered").values()).decode() == before
