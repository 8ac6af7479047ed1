"""The IDs of risks, and the options of the gate."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.git_repositories import commit_all, git
from tests.render.team import LOCK, edit
from tests.review.cli.gated import add_tool, commit_project
from tests.running import run

CONFIG = "apiVersion: render.kagent.dev/v1alpha1\nkind: RenderConfig\nspec: {sources: ['!drafts']}\n"


def list_ids(directory: Path) -> list[str]:
    return [finding["id"] for finding in run("diff", "-o", "json", cwd=directory).json["risks"]]


def test_id_survives_moves_unrelated_commits_and_other_processes(tmp_path: Path) -> None:
    add_tool(commit_project(tmp_path))
    (first,) = list_ids(tmp_path)
    git(tmp_path, "checkout", ".")
    edit(tmp_path / "agents.yaml", "Explains metrics.", "Explains.\n\n# moved\n")
    commit_all(tmp_path)
    add_tool(tmp_path)
    (tmp_path / "moved.yaml").write_text("\n\n" + (tmp_path / "agents.yaml").read_text())
    (tmp_path / "agents.yaml").unlink()
    command = [sys.executable, "-m", "kagent_render", "diff", "-o", "json"]
    output = subprocess.check_output(command, cwd=tmp_path, env=os.environ | {"PYTHONHASHSEED": "7"})
    assert [finding["id"] for finding in json.loads(output)["risks"]] == [first]


def test_risk_is_an_annotation_at_its_edit(tmp_path: Path) -> None:
    add_tool(commit_project(tmp_path))
    result = run("diff", "--fail-on", "risk", "-o", "github", cwd=tmp_path)
    assert result.status == 1
    assert result.out.startswith("::error file=agents.yaml,line=9,title=Agent review (ability)::shop/medic: ")


@pytest.mark.parametrize("gate", ["widening", "ability", "risk,egress", ""])
def test_risk_is_the_only_gate(tmp_path: Path, gate: str) -> None:
    result = run("diff", "--fail-on", gate, cwd=tmp_path)
    assert (result.status, "'risk'" in result.err) == (2, True)


def test_merge_is_blamed_only_for_the_tool_that_neither_parent_has(tmp_path: Path) -> None:
    git(commit_project(tmp_path), "branch", "topic")
    add_tool(tmp_path, "accepted")
    commit_all(tmp_path)
    git(tmp_path, "switch", "--quiet", "topic")
    git(tmp_path, "merge", "--no-ff", "--no-commit", "main")
    assert run("diff", "--staged", "--fail-on", "risk", cwd=tmp_path).status == 0
    add_tool(tmp_path, "smuggled")
    git(tmp_path, "add", ".")
    assert run("diff", "--staged", "--fail-on", "risk", cwd=tmp_path).status == 1


def test_rendered_project_that_loses_its_target_fails(committed: Path) -> None:
    (committed / "kagent-render.yaml").write_text(CONFIG)
    assert run("check", cwd=committed).status == run("render", cwd=committed).status == 2
    assert (committed / LOCK).exists()
