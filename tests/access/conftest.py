from pathlib import Path

import pytest

from tests.inputs.repository import Repository
from tests.sources.git_repositories import git


@pytest.fixture
def repo(tmp_path: Path) -> Repository:
    git(tmp_path, "init", "--quiet", "--initial-branch=main", ".")
    return Repository(tmp_path)
