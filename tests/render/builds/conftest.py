from pathlib import Path

import pytest

from tests.git_repositories import git
from tests.render.repository import AGENTS, Repository, config
from tests.support import find_program


@pytest.fixture
def repo(tmp_path: Path) -> Repository:
    find_program("kustomize")
    repository = Repository(tmp_path / "repository")
    base = {"base/agents.yaml": AGENTS, "base/kustomization.yaml": {"resources": ["agents.yaml"]}}
    repository.write({"kagent-render.yaml": config(), **base})
    git(repository.path, "init", "--quiet")
    return repository


@pytest.fixture
def bare(tmp_path: Path) -> Repository:
    """Return a repository without files, and so without a configuration."""
    find_program("kustomize")
    find_program("helm")
    git(tmp_path, "init", "--quiet", "bare")
    return Repository(tmp_path / "bare")
