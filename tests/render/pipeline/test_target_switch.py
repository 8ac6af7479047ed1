"""Tests for changing a project's target."""

from __future__ import annotations

from pathlib import Path

from tests.git_repositories import commit_all, git
from tests.golden.rendering import NEW, OLD, set_target
from tests.render.agentplugin.platform import AGENT_FILES
from tests.render.compiler.ateapi_project import ACCESS_KEYS, write_project
from tests.render.team import edit, switch_to_june
from tests.running import JUNE_EXAMPLE, copy_example, run, tree


def render(root: Path, target: str) -> dict[str, bytes]:
    set_target(root, target)
    done = run("render", "--offline", cwd=root)
    assert done.status == 0, done.err
    return tree(root / "rendered")


def test_switching_back_restores_output(tmp_path: Path) -> None:
    root = copy_example(tmp_path / "incident", example=JUNE_EXAMPLE)
    before = tree(root / "rendered")
    after = render(root, NEW)
    assert before != after
    assert render(root, OLD) == before
    assert render(root, NEW) == after
    assert run("check", "--frozen", cwd=root).status == 0


def test_platform_agent_output_is_independent_of_target(tmp_path: Path) -> None:
    root = switch_to_june(write_project(tmp_path / "root"))
    for name, text in AGENT_FILES.items():
        (root / name).write_text(text)
    edit(root / "kagent-render.yaml", "spec:\n", 'spec:\n  kubeVersion: "1.35"\n')
    git(root, "init", "--quiet", "--initial-branch=main", ".")
    outputs = [
        {path: data for path, data in render(root, target).items() if "/_agentplugins/" in path}
        for target in (OLD, NEW)
    ]
    assert outputs[0] == outputs[1] != {}
    commit_all(root)
    render(root, OLD)
    assert all(agent["kind"] == "Agent" for agent in run("diff", "-o", "json", cwd=root).json["agents"])


def test_failed_switch_does_not_report_drift(
    tmp_path: Path,
) -> None:
    root = switch_to_june(write_project(tmp_path / "root", inputs=ACCESS_KEYS))
    render(root, OLD)
    set_target(root, NEW)
    done = run("check", "-o", "json", cwd=root)
    assert done.status == 1
    assert {found["reason"] for found in done.errors} == {"CredentialUnsupported"}
