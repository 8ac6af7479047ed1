"""A namespace's path must still build after its last agent is removed, or nothing would prune that agent."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
import yaml

from tests.fleets import publish_fleet, write_fleet_team
from tests.git_repositories import commit_files, git
from tests.render.gitops.branches import BRANCH, isolate_git, read_file
from tests.running import run

EMPTIED = "rendered/port/kustomization.yaml"


@pytest.fixture
def project(tmp_path: Path) -> Path:
    write_fleet_team(tmp_path, "port", ["pilot"])
    write_fleet_team(tmp_path, "yard", ["welder"])
    return tmp_path


@pytest.mark.parametrize("flag", ["--strict", "--staged"])
def test_empty_kustomization_stays_until_it_is_deleted(project: Path, flag: str) -> None:
    publish_fleet(project)
    git(project, "rm", "-r", "port")
    run("render", "--offline", flag, cwd=project)
    assert yaml.safe_load((project / EMPTIED).read_text())["resources"] == []
    publish_fleet(project)
    assert run("check", "--strict", cwd=project).status == 0
    assert run("diff", "--fail-on=risk", "HEAD~", "HEAD", cwd=project).status == 0
    generated = run("generate", "--strict", "rendered/port", cwd=project)
    assert (generated.status, generated.out) == (0, "")

    shutil.rmtree(project / "rendered/port")
    assert run("check", "--strict", cwd=project).status == 0


def test_nothing_can_be_deployed_through_an_emptied_namespace(project: Path) -> None:
    publish_fleet(project)
    shutil.rmtree(project / "port")
    publish_fleet(project)
    (project / EMPTIED).write_text((project / EMPTIED).read_text().replace("[]", "[../yard]"))
    assert "OutputDrift" in run("check", cwd=project).err


def test_output_branch_keeps_every_emptied_path(project: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    isolate_git(monkeypatch)
    commit_files(project, {})
    assert run("commit", "--offline", "--branch", BRANCH, cwd=project).status == 0
    for namespace in ("port", "yard"):
        shutil.rmtree(project / namespace)
        commit_files(project, {})
        assert run("commit", "--offline", "--allow-empty", "--branch", BRANCH, cwd=project).status == 0
    for path in (EMPTIED, "rendered/yard/kustomization.yaml", "rendered/kustomization.yaml"):
        assert yaml.safe_load(read_file(project, path))["resources"] == []
