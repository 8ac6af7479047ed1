"""Test that all commands agree on the Kubernetes objects in the output of the default target."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
import yaml

from tests.git_repositories import commit_all, git
from tests.render.team import PAIR_DIRECTORY, edit, write_team
from tests.running import Run, run, tree
from tests.support import find_program

pytestmark = pytest.mark.server  # needs kubectl

KUSTOMIZATION = f"{PAIR_DIRECTORY}/kustomization.yaml"


@pytest.fixture(scope="module")
def rendered(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Render and commit the team. Tests must copy it before changing it."""
    directory = write_team(tmp_path_factory.mktemp("packaged") / "team")
    assert run("render", cwd=directory).status == 0
    git(directory, "init", "--quiet", "--initial-branch=main", "--template=", ".")
    commit_all(directory)
    return directory


@pytest.fixture
def team(rendered: Path, tmp_path: Path) -> Path:
    return shutil.copytree(rendered, tmp_path / "team")


def revise(directory: Path, before: str, after: str) -> None:
    edit(directory / "lead.yaml", before, after)
    assert run("render", cwd=directory).status == 0
    commit_all(directory)


def run_kustomize(directory: Path) -> dict[str, Any]:
    """Run `kubectl kustomize` and return the objects by name."""
    command = [find_program("kubectl"), "kustomize", str(directory / "rendered")]
    return by_name(subprocess.run(command, capture_output=True, check=True).stdout)


def by_name(text: str | bytes) -> dict[str, Any]:
    actual = list(yaml.load_all(text, yaml.CSafeLoader))
    named = {value["metadata"]["name"]: value for value in actual}
    assert len(named) == len(actual)
    return named


def test_kustomize_and_generate_agree(team: Path) -> None:
    revise(team, "You lead.", "You decide.")
    expected = run_kustomize(team)
    generated = run("generate", cwd=team)
    assert (generated.status, by_name(generated.out)) == (0, expected)
    as_json = run("generate", "-o", "json", cwd=team).json["items"]
    assert {item["metadata"]["name"]: item for item in as_json} == expected


def test_generated_objects_in_sources_are_ignored(team: Path) -> None:
    before = run("check", cwd=team)
    (team / "configmaps").mkdir()
    (team / "configmaps" / "packaged.yaml").write_text(run("generate", cwd=team).out)
    assert run("check", cwd=team) == before
    assert before.status == 0


def test_rejects_revision_over_size_limit(team: Path) -> None:
    before = tree(team / "rendered")
    edit(team / "lead.yaml", "You lead.", "You decide.")
    with patch("kagent_render.pipeline.planning.agents._MAX_FILE_BYTES", 100):
        rendered = run("render", "-o", "json", cwd=team)
        checked = run("check", "-o", "json", cwd=team)
    assert tree(team / "rendered") == before
    for result in (rendered, checked):
        assert {item["reason"] for item in result.errors} == {"RevisionTooLarge"}
        assert result.status == 1
        actual = find_size_error(result)
        assert actual["message"].endswith("limit is 100")
        assert actual["object"]["kind"] == "AgentTemplate"
        assert (actual["object"]["name"], actual["field"], actual["condition"]) == (
            "lead",
            "metadata.name",
            "Compatible",
        )
        assert actual["source"]["path"] == "lead.yaml"
        conditions = next(item for item in result.json["agents"] if item["template"] == "lead")["conditions"]
        assert [item["reason"] for item in conditions] == [
            "Accepted",
            "Resolved",
            "RevisionTooLarge",
            "Blocked",
        ]


def find_size_error(result: Run) -> dict[str, Any]:
    return next(
        item
        for item in result.errors
        if item["reason"] == "RevisionTooLarge" and item["agent"]["template"] == "lead"
    )


def test_keep_going_skips_oversized_new_pair(tmp_path: Path) -> None:
    directory = write_team(tmp_path / "team")
    assert run("render", cwd=directory).status == 0
    size = max(map(len, tree(directory / PAIR_DIRECTORY).values()))
    shutil.rmtree(directory / "rendered")
    with patch("kagent_render.pipeline.planning.agents._MAX_FILE_BYTES", size - 1):
        result = run("render", cwd=directory)
        assert result.status == 1
        assert not (directory / "rendered").exists()
        result = run("render", "--keep-going", cwd=directory)
    assert result.status == 1
    locks = list((directory / "rendered").rglob("revision.lock.yaml"))
    assert len(run_kustomize(directory)) == 2 * len(locks) == 4


def test_switching_target_and_back_restores_output(tmp_path: Path) -> None:
    assert run("init", "--api-version", "api.kagent.dev/v1alpha3", cwd=tmp_path).status == 0
    edit(tmp_path / "agents/python-runtime.yaml", "location: default", "location: s3://snapshots")
    assert run("render", cwd=tmp_path).status == 0
    before, config = tree(tmp_path), tmp_path / "kagent-render.yaml"
    edit(config, "ateapi/v1", "kagent/v1")
    assert "LockStale" in {error["reason"] for error in run("check", "-o", "json", cwd=tmp_path).errors}
    assert run("render", cwd=tmp_path).status == 0
    assert not list(tmp_path.rglob("actortemplates"))
    edit(config, "target: kagent/v1", "target: ateapi/v1")
    assert run("render", cwd=tmp_path).status == 0
    assert tree(tmp_path) == before


def test_check_reports_edited_kustomization(team: Path) -> None:
    edit(team / KUSTOMIZATION, "- revision.lock.yaml\n", "")
    result = run("check", "-o", "json", cwd=team)
    assert (result.status, [item["reason"] for item in result.errors]) == (1, ["OutputDrift"])
    assert run("render", cwd=team).status == 0
    assert run("check", cwd=team).status == 0


def test_agents_whose_objects_would_share_a_name_are_rejected(tmp_path: Path) -> None:
    assert run("init", "--api-version", "api.kagent.dev/v1alpha3", cwd=tmp_path).status == 0
    found = [
        manifest
        for path in (tmp_path / "agents").iterdir()
        for manifest in yaml.safe_load_all(path.read_text())
    ]
    harness, agent = (
        next(manifest for manifest in found if manifest["kind"] == kind) for kind in ("Harness", "Agent")
    )
    for number, (name, runtime) in enumerate([("a-b", "c"), ("a", "b-c")]):
        agent["metadata"]["name"], agent["spec"]["harnessRef"]["name"] = name, runtime
        harness["metadata"]["name"] = runtime
        (tmp_path / f"agents/{number}.yaml").write_text(yaml.safe_dump_all([harness, agent]))
    (error,) = run("render", "--keep-going", "-o", "json", cwd=tmp_path).errors
    assert (error["reason"], "`a-b-c`" in error["message"]) == ("NameInvalid", True)
    assert [path.parent.name for path in tmp_path.rglob("revision.lock.yaml")] == ["assistant"]
