"""A team is confined wherever its directory lies, or else the project is refused with a way out."""

from __future__ import annotations

import re
import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.render.repository import application, flux, patch
from tests.render.team import edit
from tests.teams_example import AGENT, CLUSTER_ROLE, LAYOUTS, OVERLAY, Teams, copy_example, locate

pytestmark = pytest.mark.oracle

ENTRY = "envs/staging/support/kustomization.yaml"
BASE = "teams/support/base/kustomization.yaml"
EVERYTHING = ["**/*.yaml", "**/*.yml", "**/*.json"]


@pytest.fixture(params=LAYOUTS)
def repo(request: pytest.FixtureRequest, tmp_path: Path) -> Teams:
    """The example without production, and with entry points that list the bases and declare no team."""
    repo = copy_example(tmp_path / "teams", request.param)
    for directory in (repo.path / "envs/production", *repo.path.glob("rendered/*-production")):
        shutil.rmtree(directory)
    for team in ("billing", "support"):
        base = repo.path / f"teams/{team}/base"
        shutil.copytree(base, base.parent, dirs_exist_ok=True)
        edit(repo.path / f"envs/staging/{team}/kustomization.yaml", f"{team}/staging", team)
    repo.configure(entrypoints=[entry(repo, "billing"), entry(repo, "support")])
    return repo


def entry(repo: Teams, name: str, **fields: str) -> dict[str, str]:
    paths = fields if fields.keys() & {"flux", "argocd"} else {"kustomize": f"envs/staging/{name}", **fields}
    return {"namespace": f"{name}-staging"} | {field: repo.relative(path) for field, path in paths.items()}


def use_support(repo: Teams, **fields: str) -> None:
    repo.configure(entrypoints=[entry(repo, "billing"), entry(repo, "support", **fields)])


def assert_confined(repo: Teams, path: str = "teams/support/kustomization.yaml") -> None:
    """Check that the project renders, but not if the kustomization at `path` includes billing's agents."""
    assert repo.run("render", "--strict").json["diagnostics"] == []
    billing = "../" * (path.count("/") - 1) + "billing/base"
    repo.write({path: {"resources": [billing]}})
    assert repo.findings() == [("EntryPointEscaped", path)]


def test_team_behind_a_shared_base(repo: Teams) -> None:
    repo.write(
        {"tenants/support/kustomization.yaml": {"resources": ["../../platform", "../../teams/support"]}}
    )
    repo.write({ENTRY: {"namespace": "support-staging", "resources": ["../../../tenants/support"]}})
    repo.configure(sources=[repo.relative(f"{name}/**/*.yaml") for name in ("platform", "tenants")])
    assert_confined(repo)


_MOVE = patch("path", "envs/staging/support", "Kustomization")
DEPLOYERS: dict[str, tuple[str, dict[str, Any]]] = {
    "Flux": ("flux", {"sync.yaml": flux("./envs/staging/support")}),
    "Argo CD": ("argocd", {"sync.yaml": application("envs/staging/support")}),
    "nested": ("flux", {"sync.yaml": flux("./apps", "root"), "apps/a.yaml": flux("./envs/staging/support")}),
    "patched path": (
        "flux",
        {"sync.yaml": flux("./apps", "root", patches=[_MOVE]), "apps/a.yaml": flux("./platform")},
    ),
}


@pytest.mark.parametrize(("kind", "files"), DEPLOYERS.values(), ids=DEPLOYERS)
def test_team_behind_a_deployer(repo: Teams, kind: str, files: dict[str, Any]) -> None:
    repo.write(files)
    use_support(repo, **{kind: "sync.yaml"})
    assert repo.findings() == []
    repo.write({"teams/support/kustomization.yaml": {"resources": ["../billing"]}})
    assert repo.findings() == [("EntryPointEscaped", "teams/support/kustomization.yaml")]


@pytest.mark.parametrize("is_declared", [False, True])
def test_team_with_a_deployer_of_its_own_is_built(repo: Teams, is_declared: bool) -> None:
    repo.write({"apps/support/kustomization.yaml": {"resources": ["../../teams/support"]}})
    for name, path in (("platform", "platform"), ("team", "apps/support")):
        repo.write({f"sync/{name}.yaml": flux(path, name, targetNamespace="support-staging")})
    repo.write({"root.yaml": flux("sync", "root")})
    use_support(repo, flux="root.yaml", **({"team": "teams/support"} if is_declared else {}))
    assert repo.findings() == []
    assert list(repo.path.glob("**/rendered/support-staging/runtime/helpdesk"))
    resources = ["role.yaml"] if is_declared else ["base", "role.yaml"]
    repo.write({"teams/support/kustomization.yaml": {"resources": resources}})
    repo.write({"teams/support/role.yaml": CLUSTER_ROLE})
    assert repo.findings() == [("EntryPointEscaped", "teams/support/role.yaml")]


def test_declared_team_may_be_the_entry_point_itself(repo: Teams) -> None:
    shutil.copy(repo.path / "platform/harness.yaml", repo.path / "teams/support")
    own = {"namespace": "support-staging", "resources": ["base", "harness.yaml"]}
    repo.write({"teams/support/kustomization.yaml": own})
    repo.write({ENTRY: None})
    use_support(repo, kustomize="teams/support", team="teams/support")
    assert_confined(repo)


@pytest.mark.parametrize("is_declared", [False, True])
def test_entry_point_for_all_teams_does_not_merge_them(repo: Teams, is_declared: bool) -> None:
    repo.write({"teams/kustomization.yaml": {"resources": ["billing"]}})
    repo.write(
        {
            "envs/staging/all/kustomization.yaml": {
                "namespace": "all-staging",
                "resources": ["../../../platform", "../../../teams"],
            }
        }
    )
    support = entry(repo, "support", team="teams/support") if is_declared else entry(repo, "support")
    repo.configure(entrypoints=[entry(repo, "all"), entry(repo, "billing"), support])
    assert_confined(repo)
    if is_declared:
        repo.write({"teams/support/kustomization.yaml": {"resources": ["../sales"]}})
        repo.write({"teams/sales/kustomization.yaml": {"resources": []}})
        assert repo.findings() == [("EntryPointEscaped", "teams/support/kustomization.yaml")]


def test_hint_lets_an_overlay_include_its_base(repo: Teams) -> None:
    edit(repo.path / ENTRY, "teams/support", "teams/support/staging")
    (error,) = repo.run("render").errors
    assert locate(error) == ("EntryPointEscaped", OVERLAY)
    assert f"`team: {repo.relative('teams/support')}`" in error["hint"]
    use_support(repo, team="teams/support")
    assert_confined(repo, BASE)


def test_hint_does_not_merge_a_declared_team_with_another(repo: Teams) -> None:
    repo.configure(entrypoints=[entry(repo, "billing", team="teams/billing"), entry(repo, "support")])
    repo.write({"teams/support/kustomization.yaml": {"resources": ["../billing"]}})
    (error,) = repo.run("render").errors
    assert "`team:" not in error["hint"]


def test_overlay_may_use_the_team_directory_around_it(repo: Teams) -> None:
    edit(repo.path / ENTRY, "teams/support", "teams/support\n- ../../../teams/support/staging")
    repo.write({"teams/support/kustomization.yaml": {"resources": []}})
    assert_confined(repo, BASE)


def test_hint_shares_a_platform_that_was_taken_for_a_team(repo: Teams) -> None:
    repo.write({"platform/role.yaml": CLUSTER_ROLE})
    edit(repo.path / "platform/kustomization.yaml", "- harness.yaml", "- harness.yaml\n- role.yaml")
    repo.configure(sources=[])
    error = repo.run("render").errors[0]
    assert locate(error) == ("EntryPointEscaped", "platform/role.yaml")
    repo.configure(sources=re.findall(r'add `"(.*?)"` to `spec.sources`', error["hint"]))
    assert_confined(repo)


@pytest.mark.parametrize(
    "team", ["teams/suport", "teams/billing", "teams/support/agents.yaml", "../..", ".", "teams", "platform"]
)
def test_team_that_confines_nothing_is_refused(repo: Teams, team: str) -> None:
    support = entry(repo, "support") | {"team": f"{repo.relative('.')}/{team}"}
    repo.configure(entrypoints=[entry(repo, "billing", team="teams/billing"), support])
    errors = repo.run("render").errors
    assert ("ConfigInvalid", "spec.entrypoints[1].team") in [
        (error["reason"], error["field"]) for error in errors
    ]


@pytest.mark.parametrize("repo", LAYOUTS[:1], indirect=True)
@pytest.mark.parametrize(
    "sources", [None, ["!drafts"], ["!teams/support"], ["**/harness.yaml"], ["../platform/*.yaml"]]
)
def test_teams_that_are_shared_by_accident_are_refused(repo: Teams, sources: list[str] | None) -> None:
    repo.configure(sources=sources)
    errors = [error for error in repo.run("render").errors if error["reason"] == "EntryPointEscaped"]
    assert [error["field"] for error in errors] == ["spec.entrypoints"]


@pytest.mark.parametrize("repo", LAYOUTS[:1], indirect=True)
def test_teams_behind_deployers_need_sources_too(repo: Teams) -> None:
    repo.write({"sync.yaml": flux("./envs/staging/support")})
    use_support(repo, flux="sync.yaml")
    repo.configure(sources=None)
    assert ("EntryPointEscaped", "kagent-render.yaml") in repo.findings()


@pytest.mark.parametrize("repo", LAYOUTS[:1], indirect=True)
@pytest.mark.parametrize("sources", [EVERYTHING, ["!teams"]])
def test_sources_that_say_who_owns_the_teams_are_accepted(repo: Teams, sources: list[str]) -> None:
    repo.configure(sources=sources)
    assert repo.findings() == []


def paste_sources(repo: Teams) -> list[str]:
    """Remove `spec.sources`, follow the hint of the refusal, and check that the output stays current."""
    repo.configure(sources=None)
    hint = repo.run("render").errors[0]["hint"]
    (line,) = re.findall(r"`(sources: .*?)`", hint)
    repo.configure(**yaml.safe_load(line))
    assert repo.run("check").errors == []
    sources: list[str] = yaml.safe_load(line)["sources"]
    return sources


@pytest.mark.parametrize("repo", LAYOUTS[:1], indirect=True)
class TestProposedSources:
    def test_shared_template_does_not_make_two_teams_one(self, repo: Teams) -> None:
        repo.write({"platform/searcher.yaml": AGENT.replace("helpdesk", "searcher")})
        edit(repo.path / "platform/kustomization.yaml", "- harness.yaml", "- harness.yaml\n- searcher.yaml")
        repo.render()
        assert paste_sources(repo) == ["platform/**/*.yaml"]
        assert_confined(repo)

    def test_only_team_is_not_shared(self, repo: Teams) -> None:
        edit(repo.path / "envs/staging/billing/kustomization.yaml", "teams/billing", "teams/support")
        shutil.rmtree(repo.path / "teams/billing")
        repo.render()
        assert paste_sources(repo) == ["platform/**/*.yaml"]

    def test_agent_outside_the_builds_stays_among_the_sources(self, repo: Teams) -> None:
        agent = AGENT.replace("name: helpdesk", "name: extra\n  namespace: support-staging")
        repo.write({"plain/extra.yml": agent})
        repo.configure(sources=EVERYTHING)
        repo.render()
        assert paste_sources(repo) == ["plain/*.yml", "platform/**/*.yaml"]


def test_declared_teams_are_left_out_of_the_proposed_sources(tmp_path: Path) -> None:
    assert paste_sources(copy_example(tmp_path / "teams")) == ["platform/**/*.yaml"]


@pytest.mark.parametrize("repo", LAYOUTS[1:], indirect=True)
class TestOutsideTheProject:
    def test_default_sources_confine_the_teams(self, repo: Teams) -> None:
        # The platform's base passes for a team's here, but a sample beside it is no forgotten team.
        repo.write({"samples/demo.yaml": AGENT})
        repo.write({"large/kustomization.yaml": {"kind": "Component", "patches": [patch("model", "large")]}})
        edit(repo.path / ENTRY, "resources:", "components: [../../../large]\nresources:")
        repo.configure(sources=None)
        assert_confined(repo)

    def test_pattern_does_not_replace_the_default_ones(self, repo: Teams) -> None:
        repo.write(
            {"envs/staging/a.yaml": AGENT.replace("name: helpdesk", "name: a\n  namespace: support-staging")}
        )
        edit(
            repo.path / "envs/staging/kagent-render.yaml",
            "  entrypoints:",
            "  entrypoints:\n  - directory: .",
        )
        assert repo.findings() == []
        assert (repo.path / "envs/staging/rendered/support-staging/runtime/a").is_dir()

    def test_pattern_that_shares_nothing_is_reported(self, repo: Teams) -> None:
        repo.write({"extra/agent.yaml": AGENT})
        repo.configure(sources=["../../platform/**/*.yaml", "../../extra/*.yaml"])
        (warning,) = repo.run("render").json["diagnostics"]
        assert (warning["reason"], warning["field"]) == ("SourceSkipped", "spec.sources[1]")

    def test_pattern_that_shares_the_teams_by_accident_is_refused(self, repo: Teams) -> None:
        repo.configure(sources=["../../**/harness.yaml"])
        assert repo.findings() == [("EntryPointEscaped", "envs/staging/kagent-render.yaml")]
