"""Test that an Application gets only the agents at its path."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest
import yaml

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


def test_stale_subdirectory_is_refused(teams: Path) -> None:
    edit(teams / "lead.yaml", "You lead.", "You decide.")
    done = run("generate", "--argocd", cwd=teams / "rendered/team")
    assert (done.status, done.out) == (1, "")


def test_directory_without_a_kustomization_is_refused(teams: Path) -> None:
    done = run("generate", "--allow-empty", cwd=teams / "rendered/team/runtime/lead/actortemplates")
    assert (done.status, done.out) == (2, "")


def test_overlay_selects_the_agents_of_its_base_too(teams: Path) -> None:
    (teams / "second/kustomization.yaml").write_text("resources: [agents.yaml]")
    for name in ("staging", "prod"):
        (teams / name).mkdir()
        (teams / name / "extra.yaml").write_text(MEMBER.format("extra"))
        (teams / name / "kustomization.yaml").write_text(
            f"namespace: {name}\nresources: [../second, extra.yaml]"
        )
    assert run("render", cwd=teams).status == 0
    expected = run("generate", "rendered/prod", cwd=teams).out
    assert "clerk" in expected
    assert run("generate", "prod", cwd=teams).out == expected
    assert run("generate", "second", cwd=teams).status == 2
