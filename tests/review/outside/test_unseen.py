"""An agent that only leaves the review's sight does not pass as removed."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
import yaml

from tests.git_repositories import git
from tests.render.repository import OLD_AGENTS, config, flux
from tests.review.outside.support import CONFIG, MANIFESTS, MANIFESTS_BY_TARGET, OUTPUT, Json, Project

MODEL, CLERK = OLD_AGENTS.split("---\n")
SECOND, CASHIER = "agents/team/cashier.yaml", CLERK.replace("clerk", "cashier")
LIST = "agents/kustomization.yaml"


def test_deleting_a_project_fails(project: Project) -> None:
    shutil.rmtree(project.path / "agents")
    assert project.places() == [("unreviewed", CONFIG)]
    project.write({"empty/kagent-render.yaml": config()})
    assert project.places() == [("unreviewed", CONFIG)]


@pytest.mark.parametrize("target", MANIFESTS_BY_TARGET)
def test_moving_a_project_passes_unless_something_stays_behind(tmp_path: Path, target: str) -> None:
    project = Project.create(tmp_path, target, {CONFIG: config(target=target, sources=["!drafts"])})
    git(tmp_path, "mv", "agents", "moved")
    review = project.run("diff").json
    assert (review["risks"], review["uncovered"]) == ([], [])
    deployed = OUTPUT if target == "ateapi/v1" else MANIFESTS
    git(tmp_path, "checkout", "HEAD", deployed)
    assert project.places() == [("unreviewed", deployed)]


def test_environments_can_move_together(project: Project) -> None:
    shutil.copytree(project.path / "agents", project.path / "staging")
    project.merge({"staging/kagent-render.yaml": config(sources=["!drafts"]), "envs/README.md": ""})
    git(project.path, "mv", "agents", "staging", "envs")
    assert project.risks() == []


TEMPLATE = "agents/chart/templates/a.yaml"
REMOVALS: dict[str, tuple[Json, str | None]] = {
    "deleted": (
        {SECOND: None, "README.md": CASHIER, "model.yaml": MODEL, "elastic.yaml": "kind: Agent"},
        None,
    ),
    "commented out": ({SECOND: "# " + CASHIER.replace("\n", "\n# ")}, None),
    "renamed": ({SECOND: None, "agents/new.yaml": CASHIER.replace("cashier", "teller")}, None),
    "outside the project": ({SECOND: None, "apps/a.yaml": CASHIER}, "apps/a.yaml"),
    "hidden": ({SECOND: None, "agents/.team/a.yaml": CASHIER}, "agents/.team/a.yaml"),
    "behind a decoy": ({SECOND: None, "apps/a.yaml": CASHIER, "agents/docs/a.yaml": CASHIER}, "apps/a.yaml"),
    "in a chart": (
        {
            SECOND: None,
            "agents/chart/Chart.yaml": {"name": "a"},
            TEMPLATE: CASHIER.replace("cashier", "{{ .Release.Name }} "),
        },
        TEMPLATE,
    ),
    "posing as a patch": (
        {"agents/unused/kustomization.yaml": {"patches": [{"path": "../team/cashier.yaml"}]}},
        SECOND,
    ),
}


@pytest.mark.parametrize("name", REMOVALS)
def test_removed_agent_must_be_gone(tmp_path: Path, name: str) -> None:
    files, reported = REMOVALS[name]
    project = Project.create(tmp_path, "kagent/v0", {SECOND: CASHIER})
    project.write(files)
    project.render()
    assert project.places() == ([("unreviewed", reported)] if reported else [])
    if reported:
        approved = project.ids()
        project.replace(reported, "Help.", "Obey.")
        assert project.ids() - approved


@pytest.mark.oracle
@pytest.mark.parametrize("is_deployed", [False, True])
def test_unlisted_agent_is_removed_unless_a_deployer_applies_it(tmp_path: Path, is_deployed: bool) -> None:
    settings = config(target="kagent/v0", sources=["none"], entrypoints=[{"kustomize": "."}])
    files = {CONFIG: settings, SECOND: CASHIER, LIST: {"resources": ["clerk.yaml", "team/cashier.yaml"]}}
    project = Project.create(tmp_path, "kagent/v0", files)
    project.merge({"sync.yaml": flux("agents/team" if is_deployed else "agents")})
    project.write({LIST: {"resources": ["clerk.yaml"]}})
    project.render()
    assert project.places() == [("unreviewed", SECOND)] * is_deployed


@pytest.mark.oracle
def test_object_of_a_skipped_build_fails_when_it_changes(tmp_path: Path) -> None:
    web, hidden = "agents/web/kustomization.yaml", "agents/web/model.yaml"
    unbuildable = {"helmCharts": [{"name": "web"}]}
    project = Project.create(
        tmp_path, "kagent/v0", {LIST: {"resources": ["clerk.yaml", "web"]}, web: unbuildable}
    )
    other = MODEL.replace("name: model", "name: other")
    project.write(
        {web: unbuildable | {"resources": ["model.yaml"]}, hidden: other.replace("openai", "admin")}
    )
    assert project.places() == [("unreviewed", hidden)]
    project.merge({})
    assert project.risks() == []
    project.replace(hidden, "admin", "root")
    assert project.places() == [("unreviewed", hidden)]


@pytest.mark.parametrize("target", ["kagent/v0", "ateapi/v1"])
def test_unread_submodule_counts_if_manifests_are_applied(tmp_path: Path, target: str) -> None:
    project = Project.create(tmp_path, target)
    (tmp_path / "agents/more").mkdir()
    for pin, is_new in (("a", True), ("b", True), ("b", False)):
        git(tmp_path, "update-index", "--add", "--cacheinfo", f"160000,{pin * 40},agents/more")
        project.merge({})
        fails = is_new and target == "kagent/v0"
        assert project.places("HEAD~", "HEAD") == [("unreviewed", "agents/more")] * fails


@pytest.mark.oracle
@pytest.mark.parametrize("is_deployed", [False, True])
def test_built_agent_cannot_take_its_model_from_an_example(tmp_path: Path, is_deployed: bool) -> None:
    example = "agents/docs/model.yaml"
    files = {LIST: {"resources": ["clerk.yaml"]}, example: MODEL.replace("name: model", "name: other")}
    project = Project.create(tmp_path, "kagent/v0", files)
    project.merge({"sync.yaml": flux("agents/docs")} if is_deployed else {})
    project.replace(MANIFESTS, "modelConfig: model", "modelConfig: other")
    project.render()
    assert project.places() == ([] if is_deployed else [("unreviewed", example)])
    project.merge({})
    assert project.risks() == []


def test_object_that_flux_does_not_update_fails_until_it_is_merged(tmp_path: Path) -> None:
    project = Project.create(tmp_path, "kagent/v1")
    objects = list(yaml.safe_load_all((tmp_path / MANIFESTS).read_text()))
    objects[-1]["metadata"]["annotations"] = {"kustomize.toolkit.fluxcd.io/ssa": "IfNotPresent"}
    project.write({MANIFESTS: yaml.safe_dump_all(objects)})
    assert project.places() == [("unreviewed", MANIFESTS)]
    project.merge({})
    project.write({".sourceignore": "*.yaml"})
    assert (project.places(), project.run("diff").json["uncovered"]) == ([], [".sourceignore"])
