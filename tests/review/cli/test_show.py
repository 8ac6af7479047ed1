"""Test the `show` command."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import jsonschema
import pytest
import yaml
from syrupy.assertion import SnapshotAssertion

from tests import v0_manifests as v0
from tests.git_repositories import git
from tests.render.repository import Repository, config
from tests.render.team import PAIR, edit
from tests.review.diff.v0_agents import READ, calls
from tests.running import EXAMPLE, Run, run, tree


def show(directory: Path, *args: str) -> Run:
    return run("show", "--offline", *args, cwd=directory, env={"COLUMNS": "100"})


def agents(directory: Path, *args: str) -> list[Any]:
    return list(show(directory, "-o", "json", *args).json["agents"])


@pytest.mark.parametrize("flags", [[], ["-v"], ["-o", "json"]], ids=["text", "verbose", "json"])
def test_agent(rendered_team: Path, flags: list[str], snapshot: SnapshotAssertion) -> None:
    result = show(rendered_team, "lead", *flags)
    assert (result.status, result.err) == (0, "")
    assert result.out == snapshot


def test_platform_agents(platform: Path, snapshot: SnapshotAssertion) -> None:
    assert show(platform, "keeper", "platform-agent").out == snapshot


@pytest.mark.parametrize("name", ["lead", "team/lead", PAIR])
def test_every_form_of_the_name_selects_the_agent(rendered_team: Path, name: str) -> None:
    assert [agent["id"] for agent in agents(rendered_team, name)] == ["team/lead"]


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
def test_unknown_name_gets_a_suggestion(rendered_team: Path, name: str, suggestion: str) -> None:
    result = show(rendered_team, name)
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


def test_prompt_is_shown_as_it_was_written(team: Path) -> None:
    edit(team / "lead.yaml", "You lead.", "第1条\u3000返金は禁止です。")
    assert "第1条\u3000返金は禁止です。" in show(team, "lead").out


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


@pytest.mark.parametrize("arguments", [[], ["lead"]], ids=["table", "agent"])
def test_revision_of_a_stale_lock_is_labeled(team: Path, arguments: list[str]) -> None:
    assert "the output" not in show(team, *arguments).out
    edit(team / "lead.yaml", "You lead.", "You follow.")
    assert "the output" in show(team, *arguments).out


def test_rendered_agent_is_not_placed_in_other_projects(tmp_path: Path) -> None:
    git(tmp_path, "init", "--quiet")
    for name in ("first", "second"):
        shutil.copytree(EXAMPLE, tmp_path / name)
    assert "agent-team/incident-reviewer" in show(tmp_path / "first", "incident-reviewer").out.splitlines()


def test_table_has_the_committed_revisions() -> None:
    output = show(EXAMPLE).out
    (lock,) = EXAMPLE.glob("rendered/*/*/incident-coordinator/revision.lock.yaml")
    assert yaml.safe_load(lock.read_text())["spec"]["revision"].removeprefix("sha256:")[:12] in output
    assert "✓ Prepared" in output
    assert "(Dedicated)" in output


def test_agent_that_does_not_compile(team: Path, snapshot: SnapshotAssertion) -> None:
    edit(team / "lead.yaml", "name: aws", "name: none")
    assert show(team).out + show(team, "lead").out == snapshot


def test_unreadable_manifest_explains_a_missing_agent(team: Path) -> None:
    (team / "lead.yaml").write_text("apiVersion: api.kagent.dev/v1alpha3\nkind: Agent\nx: [\n")
    result = show(team, "lead")
    assert (result.status, result.out) == (1, "")
    assert "YAMLInvalid" in result.err


def test_json_follows_its_schema(mixed: Path) -> None:
    edit(mixed / "lead.yaml", "name: aws", "name: none")
    jsonschema.validate(show(mixed, "-o", "json").json, run("schema", "show", cwd=mixed).json)


def test_kagent_v1(tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    v0.write(tmp_path, v0.v1_files({"tools": ["read"]}))
    before = tree(tmp_path)
    assert show(tmp_path).out == snapshot
    assert tree(tmp_path) == before


def test_kagent_v0(tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    skills = {"refs": ["ghcr.io/a/triage:1"], "gitRefs": [{"url": "https://git.example/refunds"}]}
    clerk = v0.agent(spec={"skills": skills}, tools=[READ, *calls("helper"), *calls("missing")])
    helper = v0.agent("helper", modelConfig="elsewhere", tools=[v0.tool("installed")])
    manifests = v0.MODEL + v0.SERVER + clerk + helper
    Repository(tmp_path).write({"kagent-render.yaml": config(target="kagent/v0"), "agents.yaml": manifests})
    assert show(tmp_path, "clerk").out == snapshot
    jsonschema.validate(show(tmp_path, "-o", "json").json, run("schema", "show", cwd=tmp_path).json)
