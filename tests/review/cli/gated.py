"""Copy an example into a repository, and give its agent a tool."""

from __future__ import annotations

import shutil
from pathlib import Path

from tests.git_repositories import commit_all, git
from tests.render.team import edit
from tests.support import REPOSITORY


def copy_example(directory: Path, name: str = "abilities") -> Path:
    """Commit an example without its configuration and output."""
    ignored = shutil.ignore_patterns("rendered", "kagent-render.yaml")
    shutil.copytree(REPOSITORY / "examples" / name, directory, ignore=ignored, dirs_exist_ok=True)
    git(directory, "init", "--quiet", "--initial-branch=main")
    commit_all(directory)
    return directory


def add_tool(directory: Path, name: str = "k8s_get_resources", beside: str = "k8s_get_events") -> None:
    edit(directory / "agents.yaml", beside, f"{beside}, {name}")
