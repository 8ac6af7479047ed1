"""Test skills that are pinned to the project's own repository, which no server has."""

from __future__ import annotations

from pathlib import Path

import pytest

from kagent_render import Project
from tests.cli.team import edit
from tests.running import run
from tests.sources.git_repositories import git

_URL = "https://git.invalid/agents.git"
_SKILL = "skills/triage/SKILL.md"


def _commit(root: Path) -> None:
    git(root, "add", "-A")
    git(root, "commit", "-qm", "Change")


def _previewed_skill(root: Path, **skills: Path) -> str:
    plan = Project.open(root).preview(skills=skills)
    (files,) = plan.skills(plan.pairs[0]).values()
    return files.read("SKILL.md").decode()


@pytest.fixture
def project(tmp_path: Path) -> Path:
    git(tmp_path, "init", "-q", "-b", "main")
    git(tmp_path, "remote", "add", "origin", "git@git.invalid:agents")
    run("init", cwd=tmp_path)
    (tmp_path / _SKILL).parent.mkdir(parents=True)
    (tmp_path / _SKILL).write_text("---\nname: triage\ndescription: Finds faults.\n---\nFirst.\n")
    skills = "  skills:\n  - name: triage\n    source:\n      path: skills/triage\n"
    skills += f"      git:\n        url: {_URL}\n"
    edit(
        tmp_path / "agents/assistant.yaml",
        "  systemPrompt:",
        f"{skills}        commit: main\n  systemPrompt:",
    )
    _commit(tmp_path)
    assert run("upgrade", "triage", cwd=tmp_path).status == 0
    _commit(tmp_path)
    return tmp_path


def test_upgrade_moves_the_pin_only_if_the_skill_changed(project: Path) -> None:
    assert run("upgrade", "triage", cwd=project).status == 0
    assert git(project, "status", "--short") == ""
    edit(project / _SKILL, "First", "Second")
    _commit(project)
    assert "+Second." in run("upgrade", "triage", cwd=project).out
    assert run("check", "--offline", "--no-cache", "-o", "json", cwd=project).json["diagnostics"] == []


def test_edit_is_previewed_and_reported(project: Path) -> None:
    edit(project / _SKILL, "First", "Second")
    assert "Second." in _previewed_skill(project)
    for command in ("check", "diff"):
        done = run(command, "-o", "json", cwd=project)
        assert (done.status, [it["reason"] for it in done.json["diagnostics"]]) == (0, ["SkillPinOutdated"])


def test_replaced_skill_is_not_downloaded(project: Path) -> None:
    git(project, "remote", "remove", "origin")
    edit(project / "agents/assistant.yaml", git(project, "rev-parse", "HEAD~").strip(), "a" * 40)
    assert "First." in _previewed_skill(project, triage=project / "skills/triage")
