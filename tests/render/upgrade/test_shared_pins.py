"""`upgrade` examines a skill once, however many agents pin it."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.git_repositories import commit_all, git
from tests.render.repository import AGENTS, Repository, config
from tests.running import run

_SKILL = "---\nname: triage\ndescription: Sorts parcels.\n---\nSort them.\n"
_PIN = """\
      skills:
      - name: triage
        source:
          git:
            url: https://git.example.com/agents.git
            commit: {commit} # main
          path: triage
"""


def count_git_commands(directory: Path, target: str, agents: int, monkeypatch: pytest.MonkeyPatch) -> int:
    directory.mkdir()
    git(directory, "init", "--quiet", "--initial-branch=main")
    repository = Repository(directory)
    repository.write({"kagent-render.yaml": config(target=target), "triage/SKILL.md": _SKILL})
    agent = AGENTS.split("---\n")[2] + _PIN.format(commit=commit_all(directory))
    others = "".join("---\n" + agent.replace("clerk", f"clerk-{number}") for number in range(agents))
    repository.write({"agents.yaml": AGENTS + others, "triage/SKILL.md": _SKILL + "Weigh them.\n"})
    commit_all(directory)
    log = directory.with_suffix(".log")
    with monkeypatch.context() as patch:
        patch.setenv("GIT_TRACE", str(log))
        result = run("upgrade", "--dry-run", "triage", "-o", "json", cwd=directory)
    assert len(result.json["pins"]) == agents
    return log.read_text().count("built-in: git")


@pytest.mark.parametrize("target", ["ateapi/v1", "kagent/v1"])
def test_more_agents_start_git_no_more_often(
    tmp_path: Path, target: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    few = count_git_commands(tmp_path / "few", target, 1, monkeypatch)
    assert count_git_commands(tmp_path / "many", target, 5, monkeypatch) <= few
