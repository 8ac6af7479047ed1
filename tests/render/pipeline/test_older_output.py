"""Test output in the previous format. `version_3` holds what an earlier commit wrote for two examples."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
import yaml

from kagent_render import InvalidRevisionError, load_revision
from kagent_render.compiler.lock.io import document_revision, from_document, to_document
from tests.git_repositories import git, stage_files
from tests.running import run, tree
from tests.support import REPOSITORY

OLD = Path(__file__).with_name("version_3")
AGENT = "agent-team/python-runtime/assistant"


@pytest.mark.parametrize("name", ["oncall", "plugins"])
def test_render_upgrades_offline_and_passes_the_gate(name: str, tmp_path: Path) -> None:
    example = REPOSITORY / "examples" / name
    project = shutil.copytree(example, tmp_path / name, ignore=shutil.ignore_patterns("rendered"))
    shutil.copytree(OLD / name, project / "rendered")
    stage_files(project, {})
    git(project, "commit", "--quiet", "--message", "old output")
    stale = run("check", "--offline", "--no-cache", "-o", "json", cwd=project)
    assert {error["reason"] for error in stale.errors} == {"LockStale"}
    assert "edited" not in stale.out

    assert run("render", "--offline", "--no-cache", cwd=project).status == 0
    assert tree(project / "rendered") == tree(example / "rendered")
    review = run("diff", "--offline", "--no-cache", "--fail-on", "risk", cwd=project)
    assert review.status == 0, review.out


def test_old_revision_can_be_served_from_git_or_a_cluster() -> None:
    files = tree(OLD / "oncall")
    revision = load_revision(files.get, AGENT).lock.revision
    applied = from_document(yaml.safe_load(files[f"{AGENT}/revision.lock.yaml"]))
    assert document_revision(to_document(applied)["spec"]) == revision


@pytest.mark.parametrize("file", ["revision.lock.yaml", "actortemplates/_top.yaml"])
def test_edited_old_revision_is_refused(file: str) -> None:
    files = tree(OLD / "oncall")
    files[f"{AGENT}/{file}"] = files[f"{AGENT}/{file}"].replace(b"image: ", b"image: evil.")
    with pytest.raises(InvalidRevisionError):
        load_revision(files.get, AGENT)
