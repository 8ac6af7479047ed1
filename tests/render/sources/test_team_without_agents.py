"""A directory that only one confined entry point includes may be a team's, even if it has no agent."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.render.repository import AGENTS, PROMPTS, Repository, config

pytestmark = pytest.mark.oracle

TEAMS = ("billing", "support")


@pytest.mark.parametrize(("directory", "is_refused"), [("teams/{team}", True), ("common", False)])
def test_directory_without_agents(tmp_path: Path, directory: str, is_refused: bool) -> None:
    repo = Repository(tmp_path)
    entrypoints = [{"kustomize": f"envs/{team}", "namespace": team} for team in TEAMS]
    repo.write(
        {"kagent-render.yaml": config(namespace="platform", entrypoints=entrypoints), "agents.yaml": AGENTS}
    )
    for team in TEAMS:
        included = directory.format(team=team)
        overlay = {"namespace": team, "resources": [f"../../{included}"]}
        repo.write({f"envs/{team}/kustomization.yaml": overlay})
        repo.write({f"{included}/kustomization.yaml": {"resources": ["prompts.yaml"]}})
        repo.write({f"{included}/prompts.yaml": PROMPTS})
    assert repo.findings() == ([("EntryPointEscaped", "kagent-render.yaml")] if is_refused else [])
