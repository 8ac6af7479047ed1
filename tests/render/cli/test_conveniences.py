"""Test short names, directory arguments and labels that make the commands easier to use."""

import shutil
from pathlib import Path

import pytest

from tests.git_repositories import git
from tests.render.team import edit
from tests.running import EXAMPLE, copy_example, run


@pytest.fixture
def environments(tmp_path: Path) -> Path:
    """Commit two projects, then change the one in `live`."""
    for name in ("live", "test"):
        copy_example(tmp_path / name)
    git(tmp_path, "init", "--quiet")
    git(tmp_path, "add", ".")
    git(tmp_path, "commit", "--quiet", "--message", "Add agents")
    edit(tmp_path / "live/agents/incident-coordinator.yaml", "Coordinate the", "Lead the")
    return tmp_path


def test_graph_reports_empty_project(tmp_path: Path) -> None:
    shutil.copy(EXAMPLE / "kagent-render.yaml", tmp_path)
    assert "no agents" in run("graph", cwd=tmp_path).err


def test_render_names_each_project_before_its_pairs(environments: Path) -> None:
    assert run("render", cwd=environments).err.startswith("# live\nagent-team/")


@pytest.mark.parametrize("arguments", [["test"], ["HEAD", "test"], ["./test", "--exit-code"]])
def test_diff_accepts_directory(environments: Path, arguments: list[str]) -> None:
    assert run("diff", *arguments, cwd=environments) == run("diff", "--path", "test", cwd=environments)


def test_directory_cannot_stand_in_for_base_revision_of_gate(environments: Path) -> None:
    assert run("diff", "test", "--exit-code", cwd=environments).status == 2
    git(environments, "branch", "test")
    assert run("diff", "test", "--exit-code", cwd=environments).status == 1
