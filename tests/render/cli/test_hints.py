"""Test that hints and summaries say only what is true."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.git_repositories import git
from tests.render.repository import AGENTS, Repository, config
from tests.running import run


@pytest.fixture
def repo(tmp_path: Path) -> Repository:
    git(tmp_path, "init", "--quiet")
    repository = Repository(tmp_path)
    repository.write({"kagent-render.yaml": config(), "agents.yaml": AGENTS})
    return repository


def test_gitkeep_is_never_an_error(repo: Repository) -> None:
    repo.render()
    repo.commit()
    directories = (
        "rendered",
        "rendered/shop/runtime/clerk",
        ".kagent/tools",
        ".kagent/tools/shop",
        ".kagent/external",
    )
    repo.write({f"{directory}/.gitkeep": "" for directory in directories})
    repo.commit()
    for command in (["render", "--strict"], ["check", "--strict"], ["diff", "HEAD~", "--fail-on", "risk"]):
        result = repo.run(*command)
        assert result.status == 0, result.out
    assert (repo.path / "rendered/.gitkeep").exists()


@pytest.mark.parametrize(
    "setting",
    ["openAI: {baseUrl: 'http://models.example.com'}", "defaultHeaders: {X-Api-Key: k3Jd9XqL2mVb7RtY5wZc}"],
)
def test_strict_does_not_call_a_current_lock_stale(repo: Repository, setting: str) -> None:
    repo.write({"agents.yaml": AGENTS.replace("provider: OpenAI", f"provider: OpenAI\n  {setting}")})
    repo.render()
    result = run("check", "--strict", "--offline", cwd=repo.path)
    assert (result.status, "not current" in result.err) == (1, False), result.err


@pytest.mark.parametrize("text", ["data: [${NAME}]", "a: b: c", "<<<<<<< HEAD\na: b"])
def test_invalid_yaml_of_others_offers_the_exclusion(repo: Repository, text: str) -> None:
    repo.write({"other.yaml": f"kind: ConfigMap\n{text}\n"})
    (error,) = repo.run("render", "--strict").errors
    assert '"!other.yaml"' in error["hint"]
    repo.write({"kagent-render.yaml": config(sources=["!other.yaml"])})
    repo.render("--strict")


def test_note_that_will_not_recur_is_shown_at_once(repo: Repository) -> None:
    repo.write({"agents.yaml": AGENTS.replace("registry.example.com", "127.0.0.1:1")})
    result = run("render", cwd=repo.path)
    assert (result.status, "PinNotChecked" in result.err, "with -v" in result.err) == (0, True, False)


def test_git_source_with_only_a_path_is_meant_to_be_local(repo: Repository) -> None:
    skills = "inline:\n      skills: [{name: a, source: {git: {path: a}}}]"
    repo.write({"agents.yaml": AGENTS.replace("inline:", skills)})
    assert "source: {path: DIR}" in repo.run("render").errors[0]["hint"]
