"""Test that `make lock` was run, since CI installs the lock files without resolving dependencies."""

import re
import tomllib
from pathlib import Path

from packaging.requirements import Requirement

from tests.support import REPOSITORY

LOCK = REPOSITORY / "requirements.lock"


def pins(lock: Path) -> set[tuple[str, str]]:
    return set(re.findall(r"^(\S+)==(\S+)", lock.read_text(), re.MULTILINE))


def test_lock_satisfies_the_project() -> None:
    document = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())
    project, versions = document["project"], dict(pins(LOCK))
    declared = project["dependencies"] + document["build-system"]["requires"]
    declared += (REPOSITORY / "build-requirements.txt").read_text().split()
    for extra in project["optional-dependencies"].values():
        declared += extra
    for requirement in map(Requirement, declared):
        if requirement.name != project["name"]:
            assert versions[requirement.name] in requirement.specifier, f"run `make lock` for {requirement}"


def test_images_have_the_tested_versions() -> None:
    locks = list(REPOSITORY.glob("images/*/*.lock"))
    assert locks
    for lock in locks:
        assert pins(lock) <= pins(LOCK), f"run `make lock` for {lock}"
