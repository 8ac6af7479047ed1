"""Build and review a repository with kagent 0.x agents."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.git_repositories import git
from tests.render.repository import Repository, config
from tests.running import Run
from tests.v0_manifests import MODEL, SERVER, agent, tool

Files = dict[str, Any]
READ = tool(toolNames=["read", "write"], requireApproval=["write"])


def clerk(spec: dict[str, Any] | None = None, **declarative: Any) -> Files:
    return {"clerk.yaml": agent(spec=spec, **{"tools": [READ], **declarative})}


def pod(**deployment: Any) -> Files:
    return clerk(deployment=deployment)


def calls(name: str, **fields: str) -> list[dict[str, Any]]:
    return [{"type": "Agent", "agent": {"name": name, **fields}}]


@pytest.fixture
def repo(tmp_path: Path) -> Repository:
    git(tmp_path, "init", "--quiet", "--initial-branch=main")
    repo = Repository(tmp_path)
    repo.write({"kagent-render.yaml": config(target="kagent/v0"), "shared.yaml": MODEL + SERVER, **clerk()})
    return repo


def review(repo: Repository, base: Files, edit: Files) -> Run:
    repo.write(base)
    repo.commit()
    repo.write(edit)
    return repo.run("diff", "--fail-on", "risk")


def changes(result: Run) -> list[str]:
    """Return the lines that cause a risk."""
    return [edit["field"] for edit in result.json["edits"] if edit["risky"]]
