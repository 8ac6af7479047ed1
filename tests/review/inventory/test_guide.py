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


def test_promotion_and_rollback(tmp_path: Path) -> None:
    find_program("kubectl")
    repo = Repository(shutil.copytree(EXAMPLE, tmp_path / "example"))
    git(repo.path, "init", "--quiet")
    git(repo.path, "config", "user.name", "Test")
    git(repo.path, "config", "user.email", "test@example.com")
    repo.commit()
    env = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}

    def revisions() -> list[str]:
        results = [repo.run("check", name) for name in ("staging", "production")]
        assert [result.status for result in results] == [0, 0]
        return [result.json["pairs"][0]["revision"] for result in results]

    history = [revisions()]
    for block in code_blocks(read_page("docs/guides/environments.md"), "sh"):
        subprocess.run(["sh", "-ec", block.text], cwd=repo.path, env=env, check=True)
        history.append(revisions())
    staging, production = zip(*history, strict=True)
    assert staging[0] != staging[1] == staging[2] == staging[3] == staging[4]
    assert production[0] == production[1] == production[2] == production[4] != production[3]
    assert len(list(repo.path.glob("production/rendered/**/actortemplates/*"))) == 1
