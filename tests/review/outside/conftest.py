from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.review.outside.support import Project


@pytest.fixture(scope="module")
def rendered_project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return Project.create(tmp_path_factory.mktemp("project")).path


@pytest.fixture
def project(rendered_project: Path, tmp_path: Path) -> Project:
    return Project(shutil.copytree(rendered_project, tmp_path / "project"))
