"""Tests for the Git attributes that select the merge driver."""

from __future__ import annotations

from pathlib import Path

import pytest

from kagent_render.gitops.merge_setup import update_attributes
from tests.source.git_repositories import git


@pytest.mark.parametrize("before", ["", "*.txt text\n", "*.txt text", "# comment\n\n"])
def test_update_is_idempotent_and_keeps_other_lines(before: str) -> None:
    once = update_attributes(before, ["rendered"])
    assert once.startswith(before)
    assert update_attributes(once, ["rendered"]) == once
    assert once.count("/rendered/**/kustomization.yaml merge=kagent-render\n") == 1
    assert update_attributes(once, []).rstrip("\n") == before.rstrip("\n")


def test_rules_for_old_output_directory_are_removed() -> None:
    text = update_attributes(update_attributes("a b\n", ["old"]) + "c d\n", ["new"])
    assert "old" not in text
    assert text.startswith("a b\nc d\n")


@pytest.mark.parametrize(
    "output", ["rendered", "teams/a b/out", "o[1]*?", 'quo"te', "back\\slash", "é", "#x"]
)
def test_patterns_match_only_the_output_directory(tmp_path: Path, output: str) -> None:
    git(tmp_path, "init", "--quiet", "--template=", ".")
    (tmp_path / ".git" / "info").mkdir()
    (tmp_path / ".git" / "info" / "attributes").write_text(update_attributes("", [output]))
    paths = [
        f"{output}/kustomization.yaml",
        f"{output}/team/runtime/lead/kustomization.yaml",
        f"{output}/ops/_agentplugins/agent/configmap.yaml",
        f"{output}/team/runtime/lead/revision.lock.yaml",
        f"other/{output}/kustomization.yaml",
        "kustomization.yaml",
    ]
    drivers = git(tmp_path, "check-attr", "-z", "merge", *paths).split("\0")[2::3]
    assert drivers == ["kagent-render"] * 3 + ["unspecified"] * 3
