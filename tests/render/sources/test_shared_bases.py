"""A manifest that several environments build is still one place to the user."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.render.team import edit
from tests.running import run
from tests.teams_example import AGENTS, copy_example

pytestmark = pytest.mark.oracle


def test_diagnostic_names_its_location_once(tmp_path: Path) -> None:
    repo = copy_example(tmp_path / "teams")
    local_model = "provider: OpenAI\n  openAI: {baseUrl: 'http://localhost:9/v1'}"
    edit(repo.path / AGENTS, "provider: OpenAI", local_model)
    printed = run("render", "--offline", cwd=repo.path).err
    locations = [line for line in printed.splitlines() if "-->" in line]
    assert locations
    assert len(locations) == len(set(locations))


def test_skill_for_one_environment_does_not_reach_the_other(tmp_path: Path) -> None:
    repo = copy_example(tmp_path / "teams")
    repo.write({"teams/support/greet/SKILL.md": "---\nname: greet\ndescription: Greets.\n---\nGreet.\n"})
    refused = run("add-skill", "teams/support/greet", "support-staging/helpdesk", cwd=repo.path)
    assert (refused.status, "support-production/helpdesk" in refused.err) == (2, True)
    assert "greet" not in (repo.path / AGENTS).read_text()
    assert run("add-skill", "teams/support/greet", "helpdesk", cwd=repo.path).status == 0
    assert "greet" in (repo.path / AGENTS).read_text()
