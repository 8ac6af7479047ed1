"""Finding IDs, lists of rules, and configurations that are only for reviews."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from kagent_review.access.rules.table import RULES

from tests.git_repositories import commit_all, git
from tests.render.team import LOCK, edit
from tests.review.cli.gated import add_tool, copy_example
from tests.running import run
from tests.support import REPOSITORY

CONFIG = "apiVersion: render.kagent.dev/v1alpha1\nkind: RenderConfig\nspec: {sources: ['!drafts']}\n"


def list_ids(directory: Path) -> list[str]:
    return [finding["id"] for finding in run("diff", "-o", "json", cwd=directory).json["risks"]]


def test_id_survives_moves_unrelated_commits_and_other_processes(tmp_path: Path) -> None:
    add_tool(copy_example(tmp_path))
    (first,) = list_ids(tmp_path)
    git(tmp_path, "checkout", ".")
    edit(tmp_path / "agents.yaml", "Explains metrics.", "Explains.\n\n# moved\n")
    commit_all(tmp_path)
    add_tool(tmp_path)
    (tmp_path / "moved.yaml").write_text("\n\n" + (tmp_path / "agents.yaml").read_text())
    (tmp_path / "agents.yaml").unlink()
    command = [sys.executable, "-m", "kagent_render", "diff", "-o", "json"]
    output = subprocess.check_output(command, cwd=tmp_path, env=os.environ | {"PYTHONHASHSEED": "7"})
    assert [finding["id"] for finding in json.loads(output)["risks"]] == [first]


def test_another_tool_agent_or_scope_gives_a_new_id(tmp_path: Path) -> None:
    add_tool(copy_example(tmp_path))
    seen = list_ids(tmp_path)
    for file, old, new in [
        ("agents.yaml", "k8s_get_events", "k8s_get_events, k8s_get_resource_yaml"),
        ("agents.yaml", "name: medic", "name: nurse"),
        (
            "tools.yaml",
            "kind: ClusterRoleBinding\nmetadata: {",
            "kind: RoleBinding\nmetadata: {namespace: ops, ",
        ),
    ]:
        edit(tmp_path / file, old, new)
        seen += list_ids(tmp_path)
    assert len(set(seen)) == len(seen) == 4


@pytest.mark.parametrize(("rules", "status"), [("exposure, ability", 1), ("exposure,egress", 0), ("risk", 1)])
def test_only_listed_rules_fail_but_all_are_shown(tmp_path: Path, rules: str, status: int) -> None:
    add_tool(copy_example(tmp_path))
    result = run("diff", "--fail-on", rules, "-o", "github", cwd=tmp_path)
    assert result.status == status
    assert result.out.startswith("::error " if status else "::warning ")


@pytest.mark.parametrize("rules", ["abilty", "risk,nothing", "", "ability,"])
def test_unknown_rule_lists_the_rules(tmp_path: Path, rules: str) -> None:
    result = run("diff", "--fail-on", rules, cwd=tmp_path)
    assert result.status == 2
    assert all(rule in result.err for rule in RULES)


@pytest.mark.parametrize("example", ["abilities", "oncall", "plugins", "incident"])
def test_review_only_configuration_changes_nothing_but_its_exclusion(tmp_path: Path, example: str) -> None:
    before = run("show", "--offline", cwd=copy_example(tmp_path, example))
    (tmp_path / "kagent-render.yaml").write_text(CONFIG)
    review = run("diff", "--offline", "-o", "json", cwd=tmp_path).json
    assert ([finding["rule"] for finding in review["risks"]], review["agents"]) == (["unreviewed"], [])
    assert run("show", "--offline", cwd=tmp_path) == before
    for command in ("check", "render"):
        result = run(command, "--strict", "--offline", cwd=tmp_path)
        assert (result.status, len(result.err.splitlines())) == (0, 1)
        assert "review only" in result.err
    assert not (tmp_path / "rendered").exists()


def test_review_only_configuration_still_stops_a_gain(tmp_path: Path) -> None:
    (tmp_path / "kagent-render.yaml").write_text(CONFIG)
    shutil.copytree(REPOSITORY / "examples/abilities", copy_example(tmp_path) / "drafts")
    add_tool(tmp_path / "drafts")
    assert list_ids(tmp_path) == []
    add_tool(tmp_path)
    assert len(list_ids(tmp_path)) == 1


def test_review_only_configuration_does_not_stop_a_nested_project(tmp_path: Path) -> None:
    assert run("init", "team", cwd=tmp_path).status == 0
    (tmp_path / "kagent-render.yaml").write_text(CONFIG)
    assert [run(command, cwd=tmp_path).status for command in ("check", "render", "check")] == [1, 0, 0]


def test_review_only_configuration_reports_a_mistyped_chart(tmp_path: Path) -> None:
    config = CONFIG.replace("sources: ['!drafts']", "entrypoints: [helm: {chart: nowhere}]")
    (copy_example(tmp_path) / "kagent-render.yaml").write_text(config)
    assert [error["reason"] for error in run("diff", "-o", "json", cwd=tmp_path).errors] == ["BuildFailed"]


def test_review_only_project_can_adopt_locks(tmp_path: Path, fresh_cache: Path) -> None:
    assert run("init", ".", "--target", "kagent/v1", cwd=tmp_path).status == 0
    complete = (tmp_path / "kagent-render.yaml").read_text()
    (tmp_path / "kagent-render.yaml").write_text(CONFIG)
    assert run("show", cwd=tmp_path).status == 0  # This must not cache the files as if they had no objects.
    (tmp_path / "kagent-render.yaml").write_text(complete)
    assert "1 agent prepared" in run("render", cwd=tmp_path).err


def test_rendered_project_that_loses_its_target_fails(committed: Path) -> None:
    (committed / "kagent-render.yaml").write_text(CONFIG)
    assert run("check", cwd=committed).status == run("render", cwd=committed).status == 2
    assert (committed / LOCK).exists()


def test_staged_review_ignores_stale_output_but_not_edited_output(committed: Path) -> None:
    edit(committed / "lead.yaml", "You lead.", "You decide.")
    git(committed, "add", ".")
    assert run("diff", "--staged", "--fail-on", "widening", cwd=committed).status == 0
    (committed / LOCK).write_text("edited: true\n")
    git(committed, "add", ".")
    assert run("diff", "--staged", "--fail-on", "risk", cwd=committed).status == 1
