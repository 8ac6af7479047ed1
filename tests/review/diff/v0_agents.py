"""Build and review a repository with kagent 0.x agents."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.git_repositories import git
from tests.review.inventory.repository import Repository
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
    repo.write({"shared.yaml": MODEL + SERVER, **clerk()})
    return repo


def review(repo: Repository, base: Files, edit: Files) -> Run:
    repo.write(base)
    repo.commit()
    repo.write(edit)
    return repo.run("diff", "--fail-on", "widening")


def changes(result: Run, effect: str = "widens") -> list[str]:
    found = (
        change for pair in result.json["agents"] for change in pair["changes"] if change["effect"] == effect
    )
    return [" ".join(change["field"]) or change["name"] for change in found]
