"""Compare each target's output with its golden directory. `make golden` updates them."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
import yaml

from tests.golden.both_targets import (
    GOLDEN,
    SOURCES,
    copy_for_target,
    describe_differences,
    directory,
)
from tests.golden.rendering import NEW, OLD
from tests.running import run, tree
from tests.support import find_program


@pytest.mark.parametrize("target", [OLD, NEW])
@pytest.mark.parametrize("name", SOURCES)
def test_a_repository_renders_to_the_golden_directory_of_each_target(
    name: str, target: str, tmp_path: Path
) -> None:
    root = copy_for_target(name, tmp_path / name, target)
    result = run("render", "--offline", cwd=root)
    assert result.status == 0, result.err
    output = tree(root / "rendered")
    assert not (found := "\n\n".join(describe_differences(name, target, output))), found


@pytest.mark.parametrize("target", [OLD, NEW])
@pytest.mark.parametrize("name", SOURCES)
def test_kustomize_yields_the_committed_objects(name: str, target: str) -> None:
    output = directory(name, target)
    command = [find_program("kubectl"), "kustomize", str(output)]
    built = list(yaml.safe_load_all(subprocess.run(command, capture_output=True, check=True).stdout))
    files = [
        yaml.safe_load(path.read_text()) for path in output.rglob("*.yaml") if path.stem != "kustomization"
    ]
    assert len(built) == len(files) > 0
    assert all(found in files for found in built)


def test_every_golden_directory_belongs_to_a_repository() -> None:
    known = {directory(name, target) for name in SOURCES for target in (OLD, NEW)}
    assert set(GOLDEN.glob("*/*")) <= known
