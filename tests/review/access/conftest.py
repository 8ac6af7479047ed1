from pathlib import Path

import pytest

from tests.git_repositories import git
from tests.review.inventory.repository import Repository


@pytest.fixture
def repo(tmp_path: Path) -> Repository:
    git(tmp_path, "init", "--quiet", "--initial-branch=main", ".")
    return Repository(tmp_path)
