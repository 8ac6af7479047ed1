"""What a team can rely on once it commits locks: readable diffs, the hook, CI and separate directories."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
import yaml

from tests.docs.markdown import read_page
from tests.git_repositories import git
from tests.running import Run, run
from tests.support import REPOSITORY


def _edit(root: Path) -> None:
    template = root / "agents" / "assistant.yaml"
    template.write_text(template.read_text().replace("gpt-6.1-terra", "gpt-6.2-sol"))


@pytest.fixture
def root(tmp_path: Path) -> Path:
    """Commit the example, then render an edit without staging it."""
    root = tmp_path / "repository"
    assert run("init", str(root), cwd=tmp_path).status == 0
    assert run("render", cwd=root).status == 0
    git(root, "init", "--quiet")
    git(root, "add", ".")
    git(root, "commit", "--quiet", "--message", "start")
    _edit(root)
    assert run("render", cwd=root).status == 0
    return root


def _hook(root: Path) -> Run:
    (hook,) = (
        hook for hook in yaml.safe_load(read_page(".pre-commit-hooks.yaml")) if hook["id"] == "kagent-render"
    )
    program, *arguments = hook["entry"].split()
    assert program == "kagent-render"
    return run(*arguments, "--output", "json", cwd=root)


def test_diff_of_a_lock_names_the_model_and_the_approval(tmp_path: Path) -> None:
    root = shutil.copytree(REPOSITORY / "examples/oncall", tmp_path / "oncall")
    git(root, "init", "--quiet")
    git(root, "add", ".")
    _edit(root)
    template = root / "agents" / "assistant.yaml"
    template.write_text(template.read_text().replace("      requireApproval: true\n", ""))
    assert run("render", "--offline", cwd=root).status == 0
    diff = git(root, "diff", "--", "*.lock.yaml")
    assert "-      model: gpt-6.1-terra\n+      model: gpt-6.2-sol\n" in diff
    assert "-        - cluster/pods_delete: needs approval\n+        - cluster/pods_delete: allowed\n" in diff


def test_hook_passes_once_output_is_staged(root: Path) -> None:
    git(root, "add", "--update")
    assert _hook(root).status == 0


def test_ci_command_passes_in_shallow_clone(root: Path, tmp_path: Path) -> None:
    git(root, "add", ".")
    git(root, "commit", "--quiet", "--message", "edit")
    git(tmp_path, "clone", "--quiet", "--depth=1", root.as_uri(), "checkout")
    assert run("check", "--frozen", cwd=tmp_path / "checkout").status == 0


def test_each_namespace_has_separate_output_directory(root: Path) -> None:
    for file in sorted((root / "agents").iterdir()):
        copy = file.with_name(f"search-{file.name}")
        copy.write_text(file.read_text().replace("agent-team", "search-team"))
    assert run("render", cwd=root).status == 0
    directories = {path.name for path in (root / "rendered").iterdir() if path.is_dir()}
    assert directories == {"agent-team", "search-team"}


def test_source_line_is_hidden_if_file_has_secret(root: Path) -> None:
    template = root / "agents" / "assistant.yaml"
    template.write_text(template.read_text().replace("  systemPrompt:", "  sytemPrompt:"))
    assert "sytemPrompt: |" in run("check", cwd=root).err
    secret = "---\napiVersion: v1\nkind: Secret\nmetadata: {namespace: agent-team, name: other}\n"
    template.write_text(template.read_text() + secret)
    stderr = run("check", cwd=root).err
    assert "sytemPrompt: |" not in stderr
    assert "agents/assistant.yaml:" in stderr
