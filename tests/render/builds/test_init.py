"""Test the entry points and the target that `init` proposes."""

from __future__ import annotations

from typing import Any

import pytest
import yaml
from syrupy.assertion import SnapshotAssertion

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
from tests.running import run, tree
from tests.support import find_program

pytestmark = pytest.mark.oracle


@pytest.fixture(autouse=True)
def _without_project(repo: Repository) -> None:
    repo.write({"kagent-render.yaml": None})


def init(repo: Repository, directory: str = ".", *flags: str) -> Any:
    """Run `init`, and return the `spec` that it writes."""
    result = run("init", directory, *flags, cwd=repo.path)
    assert result.status == 0, result.err
    return yaml.safe_load((repo.path / directory / "kagent-render.yaml").read_text())["spec"]


def refuse(repo: Repository, directory: str) -> str:
    before = tree(repo.path)
    result = run("init", directory, cwd=repo.path)
    assert (result.status, tree(repo.path)) == (2, before)
    return result.err


@pytest.mark.parametrize(
    ("deployer", "directory"), [(flux(), "base"), (application(), "base"), (flux("./"), "base/new")]
)
def test_does_not_write_where_a_deployer_applies_every_file(
    repo: Repository, deployer: object, directory: str
) -> None:
    repo.write({"cluster/agents.yaml": deployer, "base/kustomization.yaml": None})
    assert "cluster/agents.yaml" in refuse(repo, directory)
    repo.write({"base/kustomization.yaml": {"resources": ["agents.yaml"]}})
    init(repo, directory)


def test_lists_the_flux_kustomization_that_deploys_the_directory(repo: Repository) -> None:
    files = {
        "base/agents.yaml": AGENTS.replace("gpt-5-mini", "${MODEL}"),
        "cluster/agents.yaml": flux(targetNamespace="prod", postBuild={"substitute": {"MODEL": "large"}}),
        "cluster/root.yaml": flux("./cluster", "root"),
        "cluster/team.yaml": flux("./team", "team"),
        "team/agents.yaml": AGENTS,
    }
    repo.write(files)
    assert init(repo, "base", "--target=ateapi/v1")["entrypoints"] == [{"flux": "../cluster/agents.yaml"}]
    assert "large" in repo.render(root="base")
    assert (repo.path / "base/rendered/prod").is_dir()


def test_lists_a_parent_that_patches_the_deployer(repo: Repository) -> None:
    parent = flux("./apps", "root", patches=[patch("targetNamespace", "prod", "Kustomization")])
    repo.write({"apps/agents.yaml": flux(), "cluster/root.yaml": parent})
    assert init(repo, "base")["entrypoints"] == [{"flux": "../cluster/root.yaml"}]
    repo.render()
    assert (repo.path / "base/rendered/prod").is_dir()


def test_keeps_other_entry_points_and_ignores_other_overlays_of_the_base(repo: Repository) -> None:
    repo.write(
        {
            "team/prod/kustomization.yaml": {"resources": ["../../base"]},
            "team/test/kustomization.yaml": {"resources": ["../../base"], "namespace": "test"},
            "apps/prod.yaml": application("team/prod"),
            "apps/other.yaml": application("prod"),
            OVERLAY: overlay(patches=[patch("model", "large")]),
        }
    )
    assert init(repo, "team")["entrypoints"] == [{"argocd": "../apps/prod.yaml"}, {"kustomize": "test"}]


def test_names_conflicting_deployers_of_the_directory(repo: Repository, snapshot: SnapshotAssertion) -> None:
    repo.write({f"{name}/agents.yaml": flux(patches=[patch("model", name)]) for name in ("prod", "test")})
    assert refuse(repo, "base") == snapshot
    assert run("init", cwd=repo.path).status == 0
    assert repo.run("render").errors == []


def test_environments_in_one_file_must_be_split(repo: Repository, snapshot: SnapshotAssertion) -> None:
    apps = [
        application(kustomize={"patches": [patch("model", name)]}) | {"metadata": {"name": name}}
        for name in ("prod", "test")
    ]
    repo.write({"apps.yaml": yaml.safe_dump_all(apps)})
    assert refuse(repo, ".") == snapshot
    repo.write({"kagent-render.yaml": config()})
    assert [(error["reason"], error["hint"]) for error in repo.run("render").errors] == snapshot


@pytest.mark.parametrize(
    "fields", [{"resources": ["agents.yaml", "https://example.com/base"]}, {"helmCharts": [{"name": "a"}]}]
)
def test_target_does_not_depend_on_the_build(repo: Repository, fields: dict[str, Any]) -> None:
    expected = init(repo)
    kustomization = {"resources": ["agents.yaml"], **fields}
    repo.write({"kagent-render.yaml": None, "base/kustomization.yaml": kustomization})
    assert init(repo) == expected
    assert expected["target"] == "kagent/v1"


def test_target_for_a_chart_that_needs_values(repo: Repository) -> None:
    find_program("helm")
    template = AGENTS.replace("gpt-5-mini", '{{ required "set a model" .Values.model }}')
    chart = {"apiVersion": "v2", "name": "agents", "version": "1.0.0"}
    repo.write({"team/chart/Chart.yaml": chart, "team/chart/templates/agents.yaml": template})
    assert init(repo, "team")["target"] == "kagent/v1"
