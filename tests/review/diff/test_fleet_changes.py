"""The review of a change to every team's agents gets to that change quickly."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.fleets import publish_fleet, write_fleet_team
from tests.running import run


@pytest.mark.parametrize(
    ("project", "teams", "own_agents"),
    [
        pytest.param(".", 3, 12, id="directories"),
        pytest.param(".", 30, 0, id="only namesakes"),
        pytest.param("projects/{}", 6, 6, id="projects"),
    ],
)
def test_teams_with_an_agent_of_the_same_name_are_counted_and_abbreviated(
    tmp_path: Path, project: str, teams: int, own_agents: int
) -> None:
    for version in (1, 2):
        for team in (f"dock-{number}" for number in range(teams)):
            agents = ["assistant", *(f"{team}-crane-{number}" for number in range(own_agents))]
            write_fleet_team(tmp_path / project.format(team), team, agents, version)
        publish_fleet(tmp_path)
    comment = run("diff", "--offline", "-o", "markdown", "HEAD~", "HEAD", cwd=tmp_path).out
    blocks = comment.partition("<details><summary>All ")[0]
    assert (blocks.count("runtime:v2"), blocks.count(f"{teams * (own_agents + 1)} agents")) == (1, 1), blocks
    assert len(blocks) < 800
