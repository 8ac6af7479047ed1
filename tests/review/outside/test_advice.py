"""A review gives its advice to the person who can act on it."""

from __future__ import annotations

import pytest

from tests.git_repositories import git
from tests.render.repository import config
from tests.review.outside.support import MANIFESTS, Project
from tests.running import run


def list_effects(project: Project) -> str:
    project.render()
    return "\n".join(effect["message"] for effect in project.run("diff").json["effects"])


def test_only_a_new_project_is_asked_for_guarded_paths(project: Project) -> None:
    run("init", "new", cwd=project.path)
    assert "guardedPaths" in list_effects(project)
    project.replace("new/kagent-render.yaml", "# guardedPaths", "guardedPaths")
    assert "guardedPaths" not in list_effects(project)


def test_moved_project_is_not_asked_for_guarded_paths(project: Project) -> None:
    git(project.path, "mv", "agents", "moved")
    assert "guardedPaths" not in list_effects(project)


def test_new_project_with_invalid_settings_is_not_asked_for_guarded_paths(project: Project) -> None:
    project.write({"new/kagent-render.yaml": config(target="unknown")})
    assert project.run("diff").json["effects"] == []


def test_risk_hook_says_how_to_go_on(project: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PRE_COMMIT", "1")
    hook = "diff", "--staged", "--offline", "--fail-on=risk"
    assert "SKIP" not in run(*hook, cwd=project.path).err
    project.replace(MANIFESTS, "Secret: openai", "Secret: admin")
    git(project.path, "add", "--all")
    assert "SKIP=kagent-render-risk" in run(*hook, cwd=project.path).err


def test_unmet_needs_are_listed_when_a_skill_changes(project: Project) -> None:
    skill = "skills/notes/SKILL.md"
    project.write(
        {
            skill: "---\nname: notes\ndescription: Notes.\n---\nRun log.sh.\n",
            "skills/notes/log.sh": "git log\n",
        }
    )
    project.replace(
        MANIFESTS, "inline:\n", "inline:\n      skills: [{name: notes, source: {path: skills/notes}}]\n"
    )
    git(project.path, "add", "--all")
    assert "log.sh" in list_effects(project)
    project.merge({})
    project.replace(MANIFESTS, "Help.", "Assist.")
    assert "log.sh" not in list_effects(project)
    project.replace(skill, "Run", "Always run")
    assert "log.sh" in list_effects(project)
