"""Create a project whose skill is in its own repository."""

from __future__ import annotations

from pathlib import Path

from tests.git_repositories import git
from tests.running import run

SKILL = "skills/triage/SKILL.md"


def create_project(root: Path) -> None:
    """Create a repository without commits, whose agent has a skill."""
    git(root, "init", "-q", "-b", "main")
    run("init", "team", "--api-version", "api.kagent.dev/v1alpha3", cwd=root)
    (root / SKILL).parent.mkdir(parents=True)
    (root / SKILL).write_text("---\nname: triage\ndescription: Finds faults.\n---\nFirst.\n")
    added = run("add-skill", "../skills/triage", cwd=root / "team")
    assert added.status == 0, added.err
