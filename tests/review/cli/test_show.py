"""Test the `show` command."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml
from syrupy.assertion import SnapshotAssertion

from tests.git_repositories import git
from tests.render.team import PAIR, edit
from tests.running import EXAMPLE, Run, run, tree
from tests.support import REPOSITORY


def show(directory: Path, *args: str) -> Run:
    return run("show", "--offline", *args, cwd=directory, env={"COLUMNS": "100"})


def agents(directory: Path, *args: str) -> list[Any]:
    return list(show(directory, "-o", "json", *args).json["agents"])


@pytest.mark.parametrize("flags", [[], ["-v"], ["-o", "json"]], ids=["text", "verbose", "json"])
def test_agent(rendered_team: Path, flags: list[str], snapshot: SnapshotAssertion) -> None:
    result = show(rendered_team, "lead", *flags)
    assert (result.status, result.err) == (0, "")
    assert result.out == snapshot


def test_plain_manifests(plain_team: Path, snapshot: SnapshotAssertion) -> None:
    before = tree(plain_team)
    result = show(plain_team, "lead")
    assert (result.status, tree(plain_team)) == (0, before)
    assert result.out == snapshot


def test_missing_model_is_named(plain_team: Path) -> None:
    edit(plain_team / "lead.yaml", "name: aws", "name: elsewhere")
    (lead,) = agents(plain_team, "lead")
    assert lead["agents"][0]["model"] == {"provider": None, "name": "elsewhere", "endpoint": None}


def test_platform_agents(platform: Path, snapshot: SnapshotAssertion) -> None:
    assert show(platform, "keeper", "platform-agent").out == snapshot


@pytest.mark.parametrize("name", ["lead", "team/lead", PAIR])
def test_every_form_of_the_name_selects_the_agent(plain_team: Path, name: str) -> None:
    assert [agent["id"] for agent in agents(plain_team, name)] == ["team/lead"]


def test_directory_with_an_agents_name_selects_the_agent(team: Path) -> None:
    (team / "lead").mkdir()
    assert [agent["id"] for agent in agents(team, "lead")] == ["team/lead"]
    assert [agent["id"] for agent in agents(team, "./lead")] == ["team/critic", "team/helper", "team/lead"]


def test_harness_is_named_only_if_needed(tmp_path: Path) -> None:
    root = shutil.copytree(EXAMPLE, tmp_path / "root")
    harness = next(path for path in root.glob("agents/*.yaml") if "kind: Harness" in path.read_text())
    (root / "agents/other.yaml").write_text(harness.read_text().replace("python-runtime", "other"))
    specialists = root / "agents/specialists.yaml"
    both = "- name: python-runtime\n    - name: other"
    specialists.write_text(specialists.read_text().replace("- name: python-runtime", both, 1))
    assert [agent["id"] for agent in agents(root, "incident-reviewer", "incident-researcher")] == [
        "agent-team/other/incident-researcher",
        "agent-team/python-runtime/incident-researcher",
        "agent-team/incident-reviewer",
    ]


@pytest.mark.parametrize(("name", "suggestion"), [("laed", "lead"), ("team/laed", "team/lead")])
def test_unknown_name_gets_a_suggestion(plain_team: Path, name: str, suggestion: str) -> None:
    result = show(plain_team, name)
    assert (result.status, result.out) == (2, "")
    assert f"did you mean `{suggestion}`?" in result.err


def test_broken_agent_fails_only_if_it_is_shown(team: Path) -> None:
    edit(team / "lead.yaml", "name: aws", "name: none")
    result = show(team, "-o", "json")
    assert result.status == 1
    assert [agent["valid"] for agent in result.json["agents"]] == [True, True, False]
    assert [error["reason"] for error in result.errors] == ["ModelConfigNotFound"]
    assert show(team, "helper").status == 0


def test_long_prompt_is_shortened_and_escaped(tmp_path: Path) -> None:
    root = shutil.copytree(EXAMPLE, tmp_path / "root")
    prompt = "\\n".join(["\\e[31m", *(f"rule {number}" for number in range(9))])
    edit(root / "agents/specialists.yaml", "Investigate the available evidence.", f'"{prompt}"')
    short, full = (show(root, "incident-researcher", *flags).out for flags in ([], ["-v"]))
    assert ("6 more lines" in short, "rule 8" in short, "rule 8" in full) == (True, False, True)
    assert "\x1b" not in full


@pytest.mark.parametrize("flags", [[], ["-o", "markdown"]], ids=["text", "markdown"])
def test_rendered_agents_have_revisions_and_no_controller(flags: list[str]) -> None:
    output = show(EXAMPLE, *flags).out
    (lock,) = EXAMPLE.glob("rendered/*/*/incident-coordinator/revision.lock.yaml")
    assert yaml.safe_load(lock.read_text())["spec"]["revision"].removeprefix("sha256:")[:12] in output
    assert "✓ Prepared" in output
    assert "(Dedicated)" in output
    assert "Login" not in output
    assert "controller" not in output


@pytest.mark.parametrize(
    ("old", "new", "statuses", "reason"),
    [
        ("name: aws", "name: aws", [True, True, True, True], "Prepared"),
        ("You lead.", "You follow.", [True, True, True, False], "LockStale"),
        ("name: aws", "name: none", [True, False, False, False], "Blocked"),
    ],
)
def test_conditions_are_those_of_check(
    team: Path, old: str, new: str, statuses: list[bool], reason: str
) -> None:
    edit(team / "lead.yaml", old, new)
    (lead,) = agents(team, "lead")
    assert [condition["type"] for condition in lead["conditions"]] == [
        "Accepted", "ResolvedRefs", "Compatible", "Prepared",
    ]  # fmt: skip
    assert [condition["status"] for condition in lead["conditions"]] == statuses
    assert lead["conditions"][-1]["reason"] == reason


@pytest.mark.parametrize("arguments", [[], ["lead"], ["-o", "markdown"]], ids=["table", "agent", "markdown"])
def test_revision_of_a_stale_lock_is_labeled(team: Path, arguments: list[str]) -> None:
    assert "the output" not in show(team, *arguments).out
    edit(team / "lead.yaml", "You lead.", "You follow.")
    assert "the output" in show(team, *arguments).out


def test_agent_that_does_not_compile_has_unknown_abilities(tmp_path: Path) -> None:
    root = shutil.copytree(EXAMPLE, tmp_path / "root")
    edit(root / "agents/default-model.yaml", "name: default-model", "name: renamed")
    shown = [(agent["valid"], [entry["ability"] for entry in agent["abilities"]]) for agent in agents(root)]
    assert shown == [(False, ["unknown"])] * 3


def test_rendered_agent_is_not_placed_in_other_projects(tmp_path: Path) -> None:
    git(tmp_path, "init", "--quiet")
    for name in ("first", "second"):
        shutil.copytree(EXAMPLE, tmp_path / name)
    assert "agent-team/incident-reviewer" in show(tmp_path / "first", "incident-reviewer").out.splitlines()


def test_manifest_with_a_typo_is_not_proposed_for_exclusion(team: Path) -> None:
    git(team, "init", "--quiet")
    with (team / "lead.yaml").open("a") as manifest:
        manifest.write(" x: [\n")
    result = show(team)
    assert "YAMLInvalid" in result.err
    assert "lead.yaml" in result.out
    assert "RenderConfig" not in result.out


@pytest.mark.server
def test_failed_build_names_the_link_that_was_left_out(tmp_path: Path) -> None:
    git(tmp_path, "init", "--quiet")
    for directory in ("examples/cluster", "kustomize"):
        shutil.copytree(REPOSITORY / directory, tmp_path / directory, symlinks=True)
    (gap,) = show(tmp_path, "-o", "json").json["unreviewed"]
    assert gap["code"] == "BuildFailed"
    assert "examples/cluster/kustomize/crds" in gap["remedy"]
