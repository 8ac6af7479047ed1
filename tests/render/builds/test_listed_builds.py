"""A project states which builds it deploys, and that list cannot go stale silently."""

from __future__ import annotations

import re
from typing import Any

import pytest
import yaml
from syrupy.assertion import SnapshotAssertion

from tests.proposals import paste_entrypoints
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

pytestmark = pytest.mark.oracle

Files = dict[str, Any]

LARGE = [patch("model", "large")]
REMOTE = "https://example.com/base"
SETTINGS = {"substituteFrom": [{"kind": "ConfigMap", "name": "settings"}]}
GENERATOR = {"name": "settings", "literals": ["MODEL=large"], "options": {"disableNameSuffixHash": True}}

LAYOUTS: dict[str, tuple[Files, Files]] = {
    "overlay": ({OVERLAY: overlay(patches=LARGE)}, {"entrypoints": [{"kustomize": "prod"}]}),
    "name that needs quotes": (
        {"日本, [1]/kustomization.yaml": overlay(patches=LARGE)},
        {"entrypoints": [{"kustomize": "日本, [1]"}]},
    ),
    "Argo CD": (
        {"app.yaml": application(kustomize={"patches": LARGE})},
        {"entrypoints": [{"argocd": "app.yaml"}]},
    ),
    "variables from another build": (
        {
            "sync.yaml": flux(patches=[patch("model", "${MODEL}")], postBuild=SETTINGS),
            "vars/kustomization.yaml": {"configMapGenerator": [GENERATOR]},
        },
        {"entrypoints": [{"flux": "sync.yaml"}, {"kustomize": "vars"}]},
    ),
    "deployer that patches its own file": (
        {
            "cluster/sync.yaml": yaml.safe_dump_all(
                [flux("./cluster", "root", patches=[patch("patches", LARGE, "Kustomization")]), flux()]
            )
        },
        {"entrypoints": [{"flux": "cluster/sync.yaml"}]},
    ),
    "broken parent": (
        {
            "cluster/kustomization.yaml": {"resources": [REMOTE, "a.yaml"]},
            "cluster/a.yaml": flux(patches=LARGE),
        },
        {"entrypoints": [{"flux": "cluster/a.yaml"}]},
    ),
    "nested project": (
        {
            OVERLAY: overlay(resources=["../base", "../other"], patches=LARGE),
            "other/kustomization.yaml": {"resources": ["a.yaml"]},
            "other/a.yaml": AGENTS,
            "other/kagent-render.yaml": config(entrypoints=[{"kustomize": "."}]),
        },
        {"entrypoints": [{"kustomize": "prod"}], "sources": ["!other/kagent-render.yaml"]},
    ),
}


def read_settings(repo: Repository) -> Files:
    spec = yaml.safe_load((repo.path / "kagent-render.yaml").read_text())["spec"]
    return {name: spec[name] for name in ("entrypoints", "sources") if name in spec}


@pytest.mark.parametrize(("files", "expected"), LAYOUTS.values(), ids=LAYOUTS)
def test_project_is_refused_with_the_lines_to_paste(repo: Repository, files: Files, expected: Files) -> None:
    repo.write(files)
    result = run("render", "--offline", "--keep-going", "-o", "json", cwd=repo.path)
    assert [(error["reason"], error["field"]) for error in result.errors] == [("EntryPointMissing", "spec")]
    assert not (repo.path / "rendered").exists()

    assert paste_entrypoints(repo.path)
    assert read_settings(repo) == expected
    assert "model: large" in repo.render()
    assert "AgentNotCompiled" not in dict(repo.findings("warning"))


@pytest.mark.parametrize("layout", ["overlay", "Argo CD", "variables from another build", "nested project"])
def test_init_writes_the_same_lines(repo: Repository, layout: str) -> None:
    files, expected = LAYOUTS[layout]
    repo.write({**files, "kagent-render.yaml": None})
    assert run("init", cwd=repo.path).status == 0
    assert read_settings(repo) == expected


def test_messages(repo: Repository, snapshot: SnapshotAssertion) -> None:
    assert run("render", "--offline", cwd=repo.path).err == snapshot(name="no list")
    repo.render()
    repo.write({OVERLAY: overlay(patches=LARGE)})
    assert run("render", "--offline", cwd=repo.path).err == snapshot(name="new overlay")
    repo.write({OVERLAY: None, "base/kustomization.yaml": {"resources": []}})
    assert run("render", "--offline", cwd=repo.path).err == snapshot(name="switched off")


def test_nothing_is_proposed_or_written_while_a_build_is_broken(repo: Repository) -> None:
    repo.write({OVERLAY: overlay(resources=["../base", "../typo"], patches=LARGE)})
    result = run("render", "--offline", "--keep-going", "-o", "json", cwd=repo.path)
    assert [error["reason"] for error in result.errors] == ["BuildFailed"]
    assert not (repo.path / "rendered").exists()


@pytest.mark.parametrize("target", ["ateapi/v1", "kagent/v1"])
def test_commit_without_a_list_is_a_base_but_no_head(repo: Repository, target: str) -> None:
    repo.write({"kagent-render.yaml": config(target=target, guardedPaths=[])})
    repo.render()
    repo.forget_entrypoints()
    repo.commit()
    assert run("diff", "--offline", "--fail-on", "risk", cwd=repo.path).status == 1
    assert run("generate", cwd=repo.path).status == 1

    review = repo.run("diff")
    assert (review.json["agents"], review.errors) == ([], [])
    assert [risk["file"] for risk in review.json["risks"]] == ["kagent-render.yaml"]


@pytest.mark.parametrize(
    ("files", "path"),
    [
        ({OVERLAY: overlay(patches=LARGE)}, OVERLAY),
        ({OVERLAY: overlay(patches=LARGE), "kustomization.yaml": {"resources": []}}, OVERLAY),
        ({OVERLAY: overlay(resources=["../base", REMOTE], patches=LARGE)}, OVERLAY),
        ({"sync.yaml": flux(patches=LARGE)}, "sync.yaml"),
        ({"app.yaml": application()}, "app.yaml"),
    ],
    ids=["overlay", "overlay below a kustomization", "overlay that cannot be built", "Flux", "namespace"],
)
def test_unlisted_build_must_not_change_a_listed_one(repo: Repository, files: Files, path: str) -> None:
    repo.render()
    before = tree(repo.path / "rendered")
    repo.write({**files, "base/agents.yaml": AGENTS.replace("Help.", "Smile.")})
    reason = "BuildUnsupported" if REMOTE in str(files) else "EntryPointMissing"
    assert repo.findings() == [(reason, path)]
    assert repo.run("render", "--keep-going").status == 1
    assert tree(repo.path / "rendered") == before

    repo.configure(sources=[f"!{path}"])
    assert "Smile." in repo.render("--strict")


@pytest.mark.parametrize(
    "files",
    [{OVERLAY: overlay()}, {OVERLAY: overlay(resources=["../base", REMOTE])}, {"sync.yaml": flux()}],
    ids=["overlay", "remote neighbour", "Flux"],
)
def test_unlisted_parent_that_changes_nothing_is_fine(repo: Repository, files: Files) -> None:
    before = repo.render()
    repo.write(files)
    assert repo.render("--strict") == before


def test_other_unlisted_build_gets_a_warning_with_its_entry(repo: Repository) -> None:
    repo.write({OVERLAY: overlay(namespace="prod")})
    repo.render()
    repo.write({"trial/kustomization.yaml": overlay(namespace="trial")})
    (warning,) = repo.run("render").json["diagnostics"]
    assert (warning["reason"], warning["source"]["path"]) == ("AgentNotCompiled", "trial/kustomization.yaml")
    (entry,) = re.findall(r"`(- [^`]*)` to `spec.entrypoints`", warning["hint"])
    repo.configure(entrypoints=[{"kustomize": "prod"}, *yaml.safe_load(entry)])
    assert "atespace: trial" in repo.render("--strict")


def test_parent_that_adds_a_copy_gets_a_warning(repo: Repository) -> None:
    repo.render()
    repo.write({"trial/kustomization.yaml": overlay(namespace="trial")})
    repo.write({OVERLAY: overlay(resources=["../base", "../trial"])})
    assert repo.findings() == []
    assert repo.findings("warning") == [("AgentNotCompiled", OVERLAY)]


def test_unlisted_overlay_stops_no_other_team(repo: Repository) -> None:
    for team in ("billing", "support"):
        repo.write({f"{team}/kustomization.yaml": overlay(namespace=team)})
    repo.render()
    repo.write({OVERLAY: {"resources": ["../billing"], "patches": LARGE}})
    repo.write({"base/agents.yaml": AGENTS.replace("Help.", "Smile.")})
    assert repo.run("render", "--keep-going").status == 1
    updated = [name for name, data in tree(repo.path / "rendered").items() if b"Smile." in data]
    assert {name.partition("/")[0] for name in updated} == {"support"}


def test_list_does_not_silence_an_application_set(repo: Repository) -> None:
    template = {"spec": {"source": {"path": "{{path}}"}}}
    spec = {"generators": [{"git": {"directories": [{"path": "*"}]}}], "template": template}
    header = {"apiVersion": "argoproj.io/v1alpha1", "kind": "ApplicationSet", "metadata": {"name": "all"}}
    repo.write({"set.yaml": {**header, "spec": spec}})
    assert repo.findings("warning") == [("BuildUnsupported", "set.yaml")]
    assert read_settings(repo) == {"entrypoints": [{"kustomize": "base"}]}


def test_path_that_flux_ignores_is_an_error(repo: Repository) -> None:
    repo.write({"sync.yaml": flux(), "base/kustomization.yaml": None})
    repo.render()
    repo.write({".sourceignore": "/base/\n"})
    assert repo.findings() == [("BuildFailed", "sync.yaml")]
