"""Test that `add-skill` either gives an agent the skill, or changes nothing."""

from __future__ import annotations

from typing import Any

import pytest

from tests.git_repositories import git
from tests.proposals import paste_entrypoints
from tests.render.repository import OVERLAY, Repository, overlay, patch
from tests.running import run, tree

pytestmark = pytest.mark.oracle

SKILL = {"triage/SKILL.md": "---\nname: triage\ndescription: Sorts alerts.\n---\nText.\n"}
UNUSED = """\
apiVersion: api.kagent.dev/v1alpha3
kind: AgentTemplate
metadata: {name: spare}
spec:
  modelConfig: {name: model}
  systemPrompt: Help.
"""


@pytest.mark.parametrize(
    ("files", "name"),
    [
        ({OVERLAY: overlay(patches=[patch("template/inline/skills", [], "Agent")])}, "clerk"),
        ({"spare.yaml": UNUSED}, "spare"),
    ],
    ids=["replaced by a patch", "unused template"],
)
def test_edit_without_effect_is_undone(repo: Repository, files: dict[str, Any], name: str) -> None:
    repo.write(SKILL | files)
    paste_entrypoints(repo.path)
    before = tree(repo.path)
    result = run("add-skill", "triage", name, cwd=repo.path)
    assert (result.status, "no agent would get" in result.err, "- name: triage" in result.err) == (
        2,
        True,
        True,
    )
    assert tree(repo.path) == before


def test_base_is_edited_if_an_overlay_keeps_its_skills(repo: Repository) -> None:
    repo.write(SKILL | {OVERLAY: overlay(namespace="prod")})
    paste_entrypoints(repo.path)
    assert run("add-skill", "triage", cwd=repo.path).status == 0
    assert "Sorts alerts." in repo.render()


def test_skill_is_read_from_a_clone_with_an_ssh_port_and_an_extension(bare: Repository) -> None:
    assert run("init", "--target", "kagent/v1", cwd=bare.path).status == 0
    bare.write(SKILL)
    bare.commit()
    git(bare.path, "remote", "add", "origin", "ssh://git@git.invalid:2222/team/repo.git")
    git(bare.path, "config", "core.repositoryFormatVersion", "1")
    git(bare.path, "config", "extensions.partialClone", "origin")
    result = run("add-skill", "triage", cwd=bare.path)
    assert result.status == 0, result.err
    assert git(bare.path, "rev-parse", "HEAD").strip() in bare.render()
