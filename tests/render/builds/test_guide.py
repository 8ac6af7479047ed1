"""The rollback in the guide to environments, when a later commit has changed the same agent."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.git_repositories import ENVIRONMENT, git
from tests.render.repository import EXAMPLE, Repository
from tests.support import find_program

pytestmark = pytest.mark.oracle


def test_rollback_keeps_a_later_edit_of_the_same_agent(tmp_path: Path) -> None:
    find_program("kubectl")
    repo = Repository(shutil.copytree(EXAMPLE, tmp_path / "example"))
    git(repo.path, "init", "--quiet")
    repo.commit()
    for path, old, new in (
        ("base/prompt.md", "orders.", "orders. Apologize if a delivery is late."),
        ("production/model.yaml", "gpt-6.1-sol", "gpt-6.2-sol"),
    ):
        repo.write({path: (repo.path / path).read_text().replace(old, new)})
        assert repo.run("render").status == 0
        repo.commit()

    command = ["git", "revert", "--no-commit", "HEAD~"]
    reverted = subprocess.run(command, cwd=repo.path, env=ENVIRONMENT, capture_output=True, text=True)
    assert "CONFLICT" in reverted.stdout
    assert repo.run("render").status == 0

    (lock,) = repo.path.glob("production/rendered/**/revision.lock.yaml")
    assert ("gpt-6.2-sol" in lock.read_text(), "Apologize" in lock.read_text()) == (True, False)
    assert len(list(repo.path.glob("production/rendered/**/actortemplates/*"))) == 1
    assert repo.run("check").status == 0
