import shutil
from pathlib import Path

import pytest

from tests.review.diff.fleet import Fleet


@pytest.fixture(scope="session")
def original_fleet(tmp_path_factory: pytest.TempPathFactory) -> Fleet:
    return Fleet.create(tmp_path_factory.mktemp("fleet"))


@pytest.fixture
def fleet(original_fleet: Fleet, tmp_path: Path) -> Fleet:
    return Fleet(shutil.copytree(original_fleet.path, tmp_path / "fleet"))
