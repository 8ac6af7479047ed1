"""An agent that only leaves the review's sight does not pass as removed."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
import yaml

from tests.git_repositories import git
from tests.render.repository import OLD_AGENTS, config, flux
from tests.review.outside.support import (
    CONFIG,
    MANIFESTS,
    MANIFESTS_BY_TARGET,
    OTHER_URL,
    OUTPUT,
    Json,
    Project,
    manifest,
)

MODEL, CLERK = OLD_AGENTS.split("---\n")
SECOND, CASHIER = "agents/team/cashier.yaml", CLERK.replace("clerk", "cashier")
LIST = "agents/kustomization.yaml"


def keep_only_clerk(project: Project) -> None:
    """Switch the other agents off, and confirm that by deleting their output."""
    project.write({LIST: {"resources": ["clerk.yaml"]}})
    for directory in project.path.glob("agents/rendered/*/*/*/"):
        if directory.name != "clerk":
            shutil.rmtree(directory)
    project.render()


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
        {SECOND: None, "README.md": CASHIER, "elastic.yaml": "kind: Agent"},
        None,
    ),
    "commented out": ({SECOND: "# " + CASHIER.replace("\n", "\n# ")}, None),
    "replaced": (
        {SECOND: manifest("ClusterRole", "a", rules=[{"apiGroups": ["kagent.dev/v1alpha2"]}])},
        None,
    ),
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
        {
            "agents/unused/kustomization.yaml": {"patches": [{"path": "../team/cashier.yaml"}]},
            SECOND: f"{CASHIER}---\n{yaml.safe_dump(manifest('Pod', 'web'))}",
        },
        SECOND,
    ),
}


@pytest.mark.parametrize("name", REMOVALS)
def test_removed_agent_must_be_gone(tmp_path: Path, name: str) -> None:
    files, reported = REMOVALS[name]
    project = Project.declared(tmp_path, "kagent/v0", {SECOND: CASHIER})
    project.write(files)
    if name == "in a chart":  # `render` asks whether the agent is meant to leave.
        shutil.rmtree(project.path / "agents/rendered/shop/agent/cashier")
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
    project.merge({"sync.yaml": flux("agents/team" if is_deployed else "blog")})
    keep_only_clerk(project)
    assert project.places() == [("unreviewed", SECOND)] * is_deployed


@pytest.mark.oracle
def test_object_of_a_skipped_build_fails_when_it_changes(tmp_path: Path) -> None:
    web, hidden = "agents/web/kustomization.yaml", "agents/web/model.yaml"
    unbuildable = {"helmCharts": [{"name": "web"}]}
    settings = config(target="kagent/v0", sources=["!drafts"], guardedPaths=[])
    files = {CONFIG: settings, LIST: {"resources": ["clerk.yaml", "web"]}, web: unbuildable}
    project = Project.create(tmp_path, "kagent/v0", files)
    other = MODEL.replace("name: model", "name: other")
    project.write(
        {
            web: unbuildable | {"resources": ["model.yaml", "theme.yaml", OTHER_URL]},
            hidden: other.replace("openai", "admin"),
            "agents/web/theme.yaml": manifest("ConfigMap", "theme"),
            "agents/unused/kustomization.yaml": unbuildable | {"resources": ["../drafts/model.yaml"]},
            "agents/drafts/model.yaml": other,
        }
    )
    assert project.places() == [("unreviewed", hidden)]
    project.merge({})
    assert project.risks() == []
    project.replace(hidden, "admin", "root")
    assert project.places() == [("unreviewed", hidden)]
    # An error in another file does not hide the warning.
    project.write({"agents/broken.yaml": CASHIER + "["})
    assert project.places() == [("unreviewed", "agents/broken.yaml"), ("unreviewed", hidden)]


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
    files = {
        MANIFESTS: "",
        "agents/app/clerk.yaml": OLD_AGENTS,
        "agents/app/kustomization.yaml": {"resources": ["clerk.yaml"]},
        example: MODEL.replace("name: model", "name: other"),
    }
    project = Project.create(tmp_path, "kagent/v0", files)
    project.merge({"sync.yaml": flux("agents/docs")} if is_deployed else {})
    project.replace("agents/app/clerk.yaml", "modelConfig: model", "modelConfig: other")
    project.render()
    assert project.places() == ([] if is_deployed else [("unreviewed", example)])
    project.merge({})
    assert project.risks() == []


def test_object_that_flux_does_not_update_fails_until_it_is_merged(tmp_path: Path) -> None:
    project = Project.declared(tmp_path, "kagent/v1")
    objects = list(yaml.safe_load_all((tmp_path / MANIFESTS).read_text()))
    objects[-1]["metadata"]["annotations"] = {"kustomize.toolkit.fluxcd.io/ssa": "IfNotPresent"}
    project.write({MANIFESTS: yaml.safe_dump_all(objects)})
    assert project.places() == [("unreviewed", MANIFESTS)]
    project.merge({})
    project.write({".sourceignore": "*.yaml"})
    assert (project.places(), project.run("diff").json["uncovered"]) == ([], [".sourceignore"])


@pytest.mark.oracle
def test_namesake_in_an_unlisted_kustomization_does_not_fail_a_locked_agent(tmp_path: Path) -> None:
    agents = OLD_AGENTS.replace("metadata: {", "metadata: {namespace: shop, ")
    files = {
        CONFIG: config(target="kagent/v0", entrypoints=[{"kustomize": "."}]),
        LIST: {"resources": ["clerk.yaml"]},
        MANIFESTS: agents,
        "agents/staging/kustomization.yaml": {"resources": ["clerk.yaml"]},
        "agents/staging/clerk.yaml": agents,
    }
    project = Project.create(tmp_path, "kagent/v0", files)
    project.replace(MANIFESTS, "Help.", "Assist.")
    assert ("AgentNotCompiled", "agents/staging/kustomization.yaml") in project.findings("warning")
    assert project.risks() == []


def test_unreadable_manifest_or_configuration_is_one_finding(tmp_path: Path) -> None:
    project = Project.create(tmp_path, "kagent/v0")
    for path in (MANIFESTS, CONFIG):
        project.replace(path, "spec:", "spec: [")
        assert project.places() == [("unreviewed", path)]


def test_agent_cannot_hide_behind_a_link(tmp_path: Path) -> None:
    project = Project.create(tmp_path, "kagent/v0", {SECOND: CASHIER, "drafts/cashier.yaml": CASHIER})
    shutil.rmtree(tmp_path / "agents/team")
    project.render()
    (tmp_path / "agents/team").symlink_to("../drafts")
    assert ("unreviewed", SECOND) in project.places()


def test_agent_that_moves_to_another_project_is_left_to_its_review(tmp_path: Path) -> None:
    project = Project.create(tmp_path, "kagent/v0", {SECOND: CASHIER})
    project.write({SECOND: None})
    project.render()
    project.write({"other/kagent-render.yaml": config(target="kagent/v0"), "other/cashier.yaml": CASHIER})
    assert project.risks("--path=agents") == []


@pytest.mark.oracle
def test_built_manifest_cannot_stay_behind_when_its_project_moves(tmp_path: Path) -> None:
    project = Project.create(tmp_path, "kagent/v0", {LIST: {"resources": ["clerk.yaml"]}})
    git(tmp_path, "mv", "agents", "moved")
    git(tmp_path, "checkout", "HEAD", MANIFESTS, LIST)
    assert project.places() == [("unreviewed", MANIFESTS)]


@pytest.mark.oracle
def test_built_agent_may_use_an_external_model(tmp_path: Path) -> None:
    project = Project.create(tmp_path, "kagent/v0", {LIST: {"resources": ["clerk.yaml"]}})
    project.write({MANIFESTS: CLERK, "agents/.kagent/external/model.yaml": MODEL})
    project.render()
    assert "unreviewed" not in dict(project.places())


@pytest.mark.oracle
def test_agents_of_a_chart_and_of_plain_files_need_no_deployer(tmp_path: Path) -> None:
    settings = config(
        target="kagent/v0", guardedPaths=[], entrypoints=[{"helm": {"chart": "chart", "values": []}}]
    )
    chart = {"apiVersion": "v2", "name": "agents", "version": "1.0.0"}
    files = {CONFIG: settings, MANIFESTS: "", "agents/chart/Chart.yaml": chart, TEMPLATE: OLD_AGENTS}
    project = Project.create(tmp_path, "kagent/v0", files)
    project.replace(TEMPLATE, "clerk", "teller")
    # A built ConfigMap of the same name does not make the plain agent a built one.
    project.write({SECOND: CASHIER, "agents/chart/templates/b.yaml": manifest("ConfigMap", "cashier")})
    project.render()
    assert project.risks() == []


@pytest.mark.oracle
def test_unlisted_agent_may_still_be_deployed_by_an_application_set(tmp_path: Path) -> None:
    settings = config(target="kagent/v0", sources=["none"], entrypoints=[{"kustomize": "."}])
    files = {CONFIG: settings, SECOND: CASHIER, LIST: {"resources": ["clerk.yaml", "team/cashier.yaml"]}}
    project = Project.create(tmp_path, "kagent/v0", files)
    spec = {"template": {"spec": {"source": {"path": "agents/{{team}}"}}}}
    project.merge({"set.yaml": manifest("ApplicationSet", "teams", "argoproj.io/v1alpha1", spec=spec)})
    keep_only_clerk(project)
    assert project.places() == [("unreviewed", SECOND)]


@pytest.mark.oracle
def test_unlisted_agent_is_removed_if_it_only_lies_near_what_is_deployed(tmp_path: Path) -> None:
    sources = [{"path": "agents/team"}, {"path": "agents/plain"}]
    spec = {"template": {"spec": {"sources": sources}}}
    files = {
        CONFIG: config(target="kagent/v0", sources=["none"], entrypoints=[{"kustomize": "."}]),
        LIST: {"resources": ["clerk.yaml", "team/cashier.yaml", "plain/old/porter.yaml"]},
        SECOND: CASHIER,
        "agents/plain/old/porter.yaml": CLERK.replace("clerk", "porter"),
        "agents/team/kustomization.yaml": {"resources": []},
        "unused/kustomization.yaml": {"resources": [f"../{SECOND}"]},
        "images.yaml": manifest(
            "ImageUpdateAutomation",
            "old",
            "image.toolkit.fluxcd.io/v1",
            spec={"update": {"path": "agents/plain/old"}},
        ),
        "set.yaml": manifest("ApplicationSet", "teams", "argoproj.io/v1alpha1", spec=spec),
    }
    project = Project.create(tmp_path, "kagent/v0", files)
    keep_only_clerk(project)
    assert project.places() == []


@pytest.mark.oracle
def test_new_remote_base_fails_only_if_an_agent_is_removed(tmp_path: Path) -> None:
    overlay = "prod/kustomization.yaml"
    project = Project.declared(tmp_path, files={SECOND: CASHIER, overlay: {"resources": []}})
    project.write({overlay: {"Bases": [OTHER_URL]}})
    assert project.places() == []
    project.write({SECOND: None})
    project.render()
    assert project.places() == [("unreviewed", overlay)]

    project.write({SECOND: CASHIER})
    project.render()
    project.merge({})
    project.write({SECOND: None, overlay: {"Bases": [OTHER_URL], "namespace": "shop"}})
    project.render()
    assert project.places() == []
