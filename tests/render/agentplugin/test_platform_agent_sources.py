"""Tests for reading PlatformAgents from the Git index, a revision, stdin and multiple projects."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.git_repositories import commit_all, git
from tests.render.agentplugin.platform import (
    AGENT_FILES,
    DIRECTORY,
    HEAD,
    LOCK,
    OTHER_DIRECTORY,
    check,
    render,
    summarize_errors,
)
from tests.render.team import edit
from tests.running import run, tree


@pytest.fixture
def repository(platform: Path) -> Path:
    git(platform, "init", "--quiet", "--initial-branch=main", ".")
    commit_all(platform)
    return platform


def test_staged_edit_requires_staged_output(repository: Path) -> None:
    edit(repository / "stockout.yaml", "- stockout", "- stock")
    assert check(repository, "--staged").status == 0
    render(repository)
    git(repository, "add", "stockout.yaml")
    assert summarize_errors(check(repository, "--staged")) == [
        ("LockStale", "AgentPlugin/stockout", "spec.config")
    ]
    git(repository, "add", "--all", ".")
    assert check(repository, "--staged").status == 0


def test_rev_reads_manifests_and_output_from_commit(repository: Path) -> None:
    git(repository, "tag", "good")
    edit(repository / "stockout.yaml", "- stockout", "- stock")
    commit_all(repository)
    (repository / "stockout.yaml").write_text("# not committed\n" * 40)
    assert check(repository, "--rev", "good").status == 0
    result = check(repository, "--rev", "HEAD")
    assert summarize_errors(result) == [("LockStale", "AgentPlugin/stockout", "spec.config")]
    text = run("check", "--offline", "--rev", "HEAD", cwd=repository).err
    assert "stockout.yaml:13:3" in text


@pytest.mark.parametrize("flags", [["--staged"], ["--rev", "HEAD"]], ids=" ".join)
def test_staged_and_rev_ignore_working_tree_lock(repository: Path, flags: list[str]) -> None:
    shutil.rmtree(repository / DIRECTORY)
    assert check(repository, *flags).json["diagnostics"] == check_clean_tree(repository)
    assert check(repository, *flags).status == 0


def check_clean_tree(directory: Path) -> object:
    git(directory, "stash", "--quiet")
    found = check(directory).json["diagnostics"]
    git(directory, "stash", "pop", "--quiet")
    return found


def test_stdin_manifests_use_locks_on_disk(platform: Path) -> None:
    manifests = "---\n".join(AGENT_FILES.values()).encode()
    for name in AGENT_FILES:
        (platform / name).unlink()
    assert check(platform, "-f", "-", stdin=manifests).status == 0
    result = check(platform, "-f", "-", stdin=manifests.replace(b"- stockout", b"- stock"))
    assert summarize_errors(result) == [("LockStale", "AgentPlugin/stockout", "spec.config")]
    assert result.errors[0]["source"]["path"] == "<stdin>"
    assert render(platform, "-f", "-", stdin=manifests).json["changed"] == []


def test_empty_stdin_requires_allow_empty(platform: Path) -> None:
    before = tree(platform)
    result = run("render", "--offline", "-f", "-", cwd=platform, stdin=b"")
    assert result.status == 2
    assert "--allow-empty" in result.err
    assert tree(platform) == before
    assert render(platform, "-f", "-", "--allow-empty", stdin=b"").status == 0
    assert tree(platform / "rendered") == {}


def test_stdin_with_only_agents_removes_pairs(mixed: Path) -> None:
    result = render(mixed, "-f", "-", stdin="---\n".join(AGENT_FILES.values()).encode())
    assert result.status == 0
    assert not (mixed / "rendered/team/runtime").exists()
    assert (mixed / LOCK).exists()


@pytest.fixture
def two_projects(tmp_path: Path, rendered_platform: Path, rendered_team: Path) -> Path:
    shutil.copytree(rendered_platform, tmp_path / "agents")
    shutil.copytree(rendered_team, tmp_path / "pairs")
    return tmp_path


def test_multiple_projects_share_one_report(two_projects: Path) -> None:
    edit(two_projects / "agents/stockout.yaml", "- stockout", "- stock")
    result = check(two_projects)
    assert len(result.json["agents"]) == 3
    assert len(result.json["platformAgents"]) == 2
    assert [diagnostic["source"]["path"] for diagnostic in result.errors] == ["agents/stockout.yaml"]
    assert {path.partition("/rendered/")[0] for path in result.json["changed"]} == {"agents"}


@pytest.mark.parametrize(
    ("broken", "edited"), [("agents", "pairs"), ("pairs", "agents")], ids=["agents", "pairs"]
)
def test_failed_project_blocks_others_without_keep_going(
    two_projects: Path, broken: str, edited: str
) -> None:
    changes = {
        "agents": ("stockout.yaml", "- stockout", "- stock"),
        "pairs": ("lead.yaml", "You lead.", "You decide."),
    }
    breaking = {
        "agents": ("stockout.yaml", "agentRef:", "agentReff:"),
        "pairs": ("lead.yaml", "name: search}", "name: serch}"),
    }
    edit(two_projects / edited / changes[edited][0], *changes[edited][1:])
    edit(two_projects / broken / breaking[broken][0], *breaking[broken][1:])
    before = tree(two_projects)
    assert render(two_projects).status == 1
    assert tree(two_projects) == before
    going = render(two_projects, "--keep-going")
    assert {path.partition("/")[0] for path in going.json["changed"]} == {edited}


def test_plugin_cannot_reference_agent_in_another_project(two_projects: Path) -> None:
    (two_projects / "pairs/lab.yaml").write_text(AGENT_FILES["lab.yaml"])
    shutil.move(two_projects / "agents/stockout.yaml", two_projects / "pairs/stockout.yaml")
    result = check(two_projects)
    assert ("AgentNotFound", "AgentPlugin/stockout", "spec.agentRef") in summarize_errors(result)
    assert "LockStale" in {diagnostic["reason"] for diagnostic in result.errors}


def test_agent_and_plugins_can_be_in_a_list(platform: Path) -> None:
    agent = "".join(
        f"  {line}"
        for line in HEAD.format(kind="PlatformAgent", namespace="lab", name="keeper").splitlines(True)
    )
    text = (
        "apiVersion: v1\nkind: List\nitems:\n-"
        + agent[1:]
        + "    harness: {clusterName: lab, location: europe-west1, projectId: project}\n-"
        + "".join(f"  {line}" for line in AGENT_FILES["lab.yaml"].partition("---\n")[2].splitlines(True))[1:]
    )
    before = tree(platform / OTHER_DIRECTORY)
    (platform / "lab.yaml").write_text(text)
    assert check(platform).status == 0
    assert tree(platform / OTHER_DIRECTORY) == before


def test_frozen_render_matches_check(platform: Path) -> None:
    edit(platform / "stockout.yaml", "- stockout", "- stock")
    before = tree(platform)
    result = run("check", "--frozen", "-o", "json", cwd=platform)
    assert tree(platform) == before
    assert result.status == 1
    assert result.out == check(platform).out
