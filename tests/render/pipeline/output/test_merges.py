"""Merge each pair of ordinary edits with Git, and compare the result with a fresh render of both."""

from __future__ import annotations

import itertools
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.git_repositories import ENVIRONMENT, git, stage_files
from tests.render.team import DEDICATED, HARNESS, INPUTS, MEMBER, ONES, ZEROS, edit, write_team
from tests.running import run, tree
from tests.support import REPOSITORY, find_program

pytestmark = pytest.mark.slow


def add_agent(project: Path, name: str) -> None:
    (project / f"{name}.yaml").write_text(MEMBER.format(name))


def add_namespace(project: Path, name: str) -> None:
    manifests = "---\n".join([HARNESS, INPUTS, MEMBER.format("clerk")])
    (project / f"{name}.yaml").write_text(manifests.replace("team", name))


EDITS: dict[str, Callable[[Path], object]] = {
    "prompt": lambda project: edit(project / "lead.yaml", "You lead.", "You decide."),
    "sub-agent": lambda project: edit(project / "critic.yaml", "You are the critic.", "You doubt."),
    "isolation": lambda project: edit(project / "lead.yaml", DEDICATED, ""),
    "model": lambda project: edit(project / "inputs.yaml", "some-model", "other-model"),
    "image": lambda project: edit(project / "harness.yaml", ZEROS, ONES),
    "add-neighbor": lambda project: add_agent(project, "rye"),
    "add-first": lambda project: add_agent(project, "bagel"),
    "delete": lambda project: (project / "pie.yaml").unlink(),
    "rename": lambda project: (project / "scone.yaml").write_text(MEMBER.format("tart")),
    "add-namespace": lambda project: add_namespace(project, "west"),
    "delete-namespace": lambda project: (project / "valley.yaml").unlink(),
}


def write_sources(project: Path) -> Path:
    write_team(project)
    add_agent(project, "pie")
    add_agent(project, "scone")
    add_namespace(project, "valley")
    return project


def publish(project: Path) -> None:
    assert run("render", "--no-cache", cwd=project).status == 0
    stage_files(project, {})
    git(project, "commit", "--quiet", "--message", "change")


@pytest.fixture(scope="module")
def branches(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a repository with a branch for each edit."""
    project = write_sources(tmp_path_factory.mktemp("branches"))
    publish(project)
    for name, change in EDITS.items():
        git(project, "switch", "--quiet", "--create", name, "main")
        change(project)
        publish(project)
    return project


@pytest.mark.parametrize(("ours", "theirs"), list(itertools.combinations(EDITS, 2)))
def test_merge_is_right_or_one_render_repairs_it(
    branches: Path, tmp_path: Path, ours: str, theirs: str
) -> None:
    fresh = write_sources(tmp_path / "fresh")
    if "delete-namespace" in (ours, theirs):  # An emptied namespace keeps its kustomization.
        assert run("render", cwd=fresh).status == 0
    EDITS[ours](fresh)
    EDITS[theirs](fresh)
    assert run("render", cwd=fresh).status == 0
    expected = tree(fresh / "rendered")

    project = shutil.copytree(branches, tmp_path / "merged")
    git(project, "switch", "--quiet", ours)
    merged = subprocess.run(
        ["git", "merge", "--no-edit", theirs], cwd=project, env=ENVIRONMENT, capture_output=True
    )
    if tree(project / "rendered") == expected:
        return
    if merged.returncode == 0:
        subprocess.check_output([find_program("kubectl"), "kustomize", str(project / "rendered")])
    assert run("check", cwd=project).status == 1
    assert run("render", cwd=project).status == 0
    assert tree(project / "rendered") == expected


def revert_earlier_commit(project: Path) -> None:
    """Start to revert the commit before the last one, which must conflict."""
    with pytest.raises(AssertionError, match="could not revert"):
        git(project, "revert", "--no-commit", "HEAD~")


def test_conflict_markers_do_not_become_a_prompt(tmp_path: Path) -> None:
    find_program("kustomize")
    project = shutil.copytree(REPOSITORY / "examples/environments", tmp_path / "project")
    prompt = project / "base/prompt.md"
    for text in "Think.\n", "Guess.\n", "Guess quickly.\n":
        prompt.write_text(text)
        publish(project)
    revert_earlier_commit(project)
    before = tree(project / "staging")

    refused = run("render", "staging", "--keep-going", cwd=project)
    assert refused.status == 1
    assert "error[SourceUnreadable]: the file contains merge conflict markers" in refused.err
    assert "base/prompt.md:1" in refused.err
    assert tree(project / "staging") == before

    git(project, "add", "base")
    for options in (), ("--staged",):
        assert "base/prompt.md:1" in run("render", "staging", *options, cwd=project).err

    # The resolution need not be staged, and the conflicts in production's output do not stop staging.
    prompt.write_text("Think quickly.\n")
    assert run("render", "staging", cwd=project).status == 0
    assert run("check", "staging", cwd=project).status == 0


@pytest.mark.parametrize(("choice", "stays"), [("rm", False), ("add", True)])
def test_revert_of_a_new_agent_that_was_edited_asks_whether_it_stays(
    tmp_path: Path, choice: str, stays: bool
) -> None:
    project = write_sources(tmp_path)
    publish(project)
    add_agent(project, "rye")
    publish(project)
    edit(project / "rye.yaml", "You are the rye.", "You rise.")
    publish(project)
    revert_earlier_commit(project)

    refused = run("render", cwd=project)
    assert refused.status == 1
    assert "one side deleted or moved it" in refused.err
    assert "rye.yaml" in refused.err

    git(project, choice, "rye.yaml")
    assert run("render", cwd=project).status == 0
    assert any(project.glob("rendered/*/*/rye")) == stays
