"""Flux and Argo CD objects are read as their controllers read them."""

from __future__ import annotations

from typing import Any

import pytest

from tests.render.repository import AGENTS, Repository, application, config, flux, patch

pytestmark = pytest.mark.oracle

LARGE = [patch("model", "large")]
PATCHED = {"base/kustomization.yaml": {"resources": ["agents.yaml"], "patches": LARGE}}
CHART = {"base/Chart.yaml": {"apiVersion": "v2", "name": "crew", "version": "1.0.0"}}


def deploy(repo: Repository, deployer: object, kind: str = "argocd") -> None:
    repo.write({"a.yaml": deployer, "kagent-render.yaml": config(entrypoints=[{kind: "a.yaml"}])})


@pytest.mark.parametrize(
    ("options", "files", "runs_kustomize"),
    [
        ({"directory": {"recurse": True}}, {}, False),
        ({"directory": {"exclude": "kustomization.yaml"}}, {}, False),
        ({"directory": {"include": "agents.yaml"}, "kustomize": {"forceCommonLabels": True}}, CHART, False),
        ({"directory": {"recurse": False, "jsonnet": {}}, "helm": {}}, {}, True),
        ({}, CHART, True),
    ],
)
def test_explicit_type_wins_over_the_files(
    repo: Repository, options: Any, files: Any, runs_kustomize: bool
) -> None:
    repo.write(PATCHED | files)
    deploy(repo, application(**options))
    assert ("model: large" in repo.render()) is runs_kustomize


@pytest.mark.parametrize(
    ("options", "files"),
    [
        ({"directory": {"recurse": True}, "kustomize": {"namePrefix": "a-"}}, {}),
        ({"kustomize": {"patches": LARGE}}, {"base/kustomization.yaml": None}),
        ({"plugin": {}}, {}),
        ({"helm": {"releaseName": "a"}}, {}),
        ({}, {"base/.argocd-source-ops_a.yaml": "kustomize: {}"}),
    ],
)
def test_source_that_cannot_be_followed_is_refused(repo: Repository, options: Any, files: Any) -> None:
    repo.write(files)
    deploy(repo, application(**options))
    assert repo.findings() == [("BuildUnsupported", "a.yaml")]


def test_override_counts_only_in_the_deployed_directory(repo: Repository) -> None:
    repo.write({"base/docs/.argocd-source.yaml": "kustomize: {}"})
    deploy(repo, application())
    assert "clerk" in repo.render("--strict")


def test_override_of_a_parent_may_change_its_children(repo: Repository) -> None:
    repo.write({"top/b.yaml": application("apps"), "apps/c.yaml": application()})
    repo.write({"apps/.argocd-source-ops_a.yaml": "directory: {exclude: c.yaml}"})
    deploy(repo, application("top"))
    assert repo.findings() == [("BuildUnsupported", "top/b.yaml")]


@pytest.mark.parametrize("path", ["../../base", "/../base/", "other/../../base"])
def test_flux_path_cannot_leave_its_source(repo: Repository, path: str) -> None:
    repo.write({"a.yaml": flux(path, patches=LARGE)})
    assert "model: large" in repo.render("--strict")


def test_object_that_flux_skips_is_frozen_and_not_removed(repo: Repository) -> None:
    deploy(repo, flux(), "flux")
    repo.configure(target="kagent/v1", guardedPaths=[])
    repo.render()
    repo.commit()
    ignored = "name: clerk\n  annotations: {kustomize.toolkit.fluxcd.io/ssa: Ignore}"
    repo.write({"base/agents.yaml": AGENTS.replace("name: clerk", ignored)})
    assert "clerk" in repo.render()
    risks = [(risk["rule"], risk["file"]) for risk in repo.run("diff").json["risks"]]
    assert ("unreviewed", "base/agents.yaml") in risks
