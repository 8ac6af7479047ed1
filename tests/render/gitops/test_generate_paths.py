"""Test that an Application gets only the agents at its path."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.proposals import run_with_entrypoints
from tests.render.agentplugin.platform import KEEPER, PLATFORM_AGENT, plugin
from tests.render.repository import AGENTS, OVERLAY, Repository, config, overlay
from tests.render.team import HARNESS, INPUTS, MEMBER, edit
from tests.running import run
from tests.support import find_program


@pytest.fixture
def teams(team: Path) -> Path:
    (team / "second").mkdir()
    manifests = "---\n".join([HARNESS, INPUTS, MEMBER.format("clerk")])
    (team / "second/agents.yaml").write_text(manifests.replace("team", "team-two"))
    assert run("render", cwd=team).status == 0
    return team


def parse(stream: str) -> list[str]:
    return sorted(json.dumps(value, sort_keys=True) for value in yaml.safe_load_all(stream))


@pytest.mark.parametrize("path", ["rendered", "rendered/team", "rendered/team/runtime/lead"])
def test_emits_what_kustomize_builds(teams: Path, path: str) -> None:
    built = parse(
        subprocess.check_output([find_program("kubectl"), "kustomize", str(teams / path)], text=True)
    )
    assert parse(run("generate", "--argocd", cwd=teams / path).out) == built
    parameters = {"ARGOCD_APP_PARAMETERS": json.dumps([{"name": "path", "string": path}])}
    assert parse(run("generate", "--argocd", cwd=teams, env=parameters).out) == built


def test_directory_of_sources_selects_its_agents(teams: Path) -> None:
    objects = yaml.safe_load_all(run("generate", "--argocd", cwd=teams / "second").out)
    assert {value["metadata"]["namespace"] for value in objects} == {"team-two"}


@pytest.mark.parametrize(("old", "new"), [("You lead.", "You decide."), ("name: aws", "name: gone")])
def test_stale_or_invalid_subdirectory_is_refused(teams: Path, old: str, new: str) -> None:
    edit(teams / "lead.yaml", old, new)
    done = run("generate", "--argocd", cwd=teams / "rendered/team")
    assert (done.status, done.out) == (1, "")


@pytest.mark.parametrize("path", ["rendered/team/runtime/lead/actortemplates", "rendered/other", "team"])
def test_directory_that_leads_to_no_agent_is_refused(team: Path, path: str) -> None:
    (team / path).mkdir(exist_ok=True)
    done = run("generate", "--allow-empty", cwd=team / path)
    assert (done.status, done.out) == (2, "")


@pytest.mark.oracle
def test_overlay_selects_the_agents_of_its_base_too(teams: Path) -> None:
    find_program("kustomize")
    (teams / "second/kustomization.yaml").write_text("resources: [agents.yaml]")
    for name in ("staging", "prod"):
        (teams / name).mkdir()
        (teams / name / "extra.yaml").write_text(MEMBER.format("extra"))
        (teams / name / "kustomization.yaml").write_text(
            f"namespace: {name}\nresources: [../second, extra.yaml]"
        )
    assert run_with_entrypoints("render", cwd=teams).status == 0
    expected = run("generate", "rendered/prod", cwd=teams).out
    assert "clerk" in expected
    assert run("generate", "prod", cwd=teams).out == expected
    assert run("generate", "second", cwd=teams).status == 2


def test_overlay_selects_an_agent_that_gets_the_default_namespace(tmp_path: Path) -> None:
    repo = Repository(tmp_path)
    base = {"base/agents.yaml": AGENTS, "base/kustomization.yaml": {"resources": ["agents.yaml"]}}
    repo.write({"kagent-render.yaml": config(), OVERLAY: overlay(), **base})
    repo.render()
    assert "clerk" in run("generate", "prod", cwd=tmp_path).out
    assert run("generate", "base", cwd=tmp_path).status == 2


def write_project(root: Path, target: str, files: dict[str, str], plugin_target: str = "operator") -> None:
    settings = {"target": target, "kubeVersion": "1.35", "pluginTarget": plugin_target}
    config = {"apiVersion": "render.kagent.dev/v1alpha1", "kind": "RenderConfig", "spec": settings}
    for path, text in {"kagent-render.yaml": yaml.safe_dump(config), "docs/README": "", **files}.items():
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(text)
    rendered = run("render", "--offline", "--allow-empty", cwd=root)
    assert rendered.status == 0, rendered.err


@pytest.mark.parametrize("target", ["ateapi/v1", "kagent/v1"])
def test_directory_deploys_plugins_only_if_it_has_all_those_of_their_agent(
    tmp_path: Path, target: str
) -> None:
    files = {
        "idle.yaml": KEEPER,
        "agents.yaml": f"{PLATFORM_AGENT}---\n{PLATFORM_AGENT.replace('namespace: ops', 'namespace: other')}",
        "ops/one/plugin.yaml": plugin("one"),
        "ops/two/plugin.yaml": plugin("two"),
        ".kagent/external/plugin.yaml": plugin("foreign"),
        "other/plugin.yaml": plugin("three", "other"),
    }
    write_project(tmp_path, target, files)
    objects = yaml.safe_load_all(run("generate", "ops", cwd=tmp_path).out)
    assert [value["metadata"]["name"] for value in objects] == ["one", "two"]
    for path in ("ops/one", "docs"):
        refused = run("generate", "--allow-empty", path, cwd=tmp_path)
        assert (refused.status, refused.out) == (2, ""), path


@pytest.mark.parametrize(
    ("target", "plugin_target", "may_be_empty"),
    [
        ("ateapi/v1", "kustomize", True),
        ("kagent/v1", "operator", True),
        ("kagent/v1", "kustomize", False),
    ],
)
def test_emptied_namespace_is_pruned_only_if_we_deploy_to_it(
    tmp_path: Path, target: str, plugin_target: str, may_be_empty: bool
) -> None:
    write_project(tmp_path, target, {"plugin.yaml": plugin("one")})
    write_project(tmp_path, target, {"plugin.yaml": ""}, plugin_target)
    (tmp_path / "rendered/ops").mkdir(parents=True, exist_ok=True)
    done = run("generate", "rendered/ops", cwd=tmp_path)
    assert (done.status, done.out) == (0 if may_be_empty else 2, ""), done.err


@pytest.mark.parametrize(
    ("target", "explanation"), [("ateapi/v1", "deploys none"), ("kagent/v1", "produces no objects")]
)
def test_subdirectory_of_a_project_without_objects_says_why(
    tmp_path: Path, target: str, explanation: str
) -> None:
    write_project(tmp_path, target, {})
    done = run("generate", "docs", cwd=tmp_path)
    assert (done.status, explanation in done.err) == (2, True), done.err
