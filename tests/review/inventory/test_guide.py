"""Run the commands in the guide to environments."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.docs.markdown import code_blocks, read_page
from tests.git_repositories import git
from tests.review.inventory.repository import (
    EXAMPLE,
    Repository,
)
from tests.support import find_program

pytestmark = pytest.mark.oracle

RECIPES = [block.text for block in code_blocks(read_page("docs/guides/environments.md"), "sh")]


@pytest.fixture
def repo(tmp_path: Path) -> Repository:
    find_program("kubectl")
    repo = Repository(shutil.copytree(EXAMPLE, tmp_path / "example"))
    git(repo.path, "init", "--quiet")
    git(repo.path, "config", "user.name", "Test")
    git(repo.path, "config", "user.email", "test@example.com")
    repo.commit()
    return repo


def run_recipe(repo: Repository, script: str) -> None:
    env = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    subprocess.run(["sh", "-ec", script], cwd=repo.path, env=env, check=True)


def test_rollback_keeps_a_later_edit_of_the_same_agent(repo: Repository) -> None:
    *earlier, rollback = RECIPES
    for script in earlier:
        run_recipe(repo, script)
    run_recipe(
        repo, "perl -pi -e 's/gpt-5/gpt-6/' production/*.yaml; kagent-render render; git commit -am model"
    )
    run_recipe(repo, f"set +e\n{rollback}")  # Git reports conflicts, and the reader goes on.
    (lock,) = repo.path.glob("production/rendered/**/revision.lock.yaml")
    assert ("gpt-6" in lock.read_text(), "Apologize" in lock.read_text()) == (True, False)
    assert repo.run("check").status == 0


def test_promotion_and_rollback_between_other_merges(repo: Repository) -> None:
    def revisions() -> list[str]:
        results = [repo.run("check", name) for name in ("staging", "production")]
        assert [result.status for result in results] == [0, 0]
        return [result.json["agents"][0]["revision"] for result in results]

    history = [revisions()]
    for script in RECIPES:
        run_recipe(repo, script)
        history.append(revisions())
        # Someone else's change lands before the next step.
        (repo.path / "notes.txt").write_text(str(len(history)))
        repo.commit()
    staging, production = zip(*history, strict=True)
    assert staging[0] != staging[1] == staging[2] == staging[3] == staging[4]
    assert production[0] == production[1] == production[2] == production[4] != production[3]
    assert len(list(repo.path.glob("production/rendered/**/actortemplates/*"))) == 1
