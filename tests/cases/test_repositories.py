"""Run a command in each sample repository beside this file, and check the result against its `case.json`."""

import json
import os
import shutil
import sys
from pathlib import Path

import pytest

from tests.git_repositories import git
from tests.running import run, tree

CASES = sorted(path.parent for path in Path(__file__).parent.glob("*/case.json"))
PATH = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])  # includes kubectl


@pytest.mark.parametrize("source", CASES, ids=lambda path: path.name)
def test_repository(source: Path, tmp_path: Path) -> None:
    case = json.loads((source / "case.json").read_text())
    root = shutil.copytree(source, tmp_path / "repository")
    git(root, "init", "--quiet")
    result = run(*case["args"], cwd=root, env={"PATH": PATH})
    assert result.status == case["exit"], result.err
    assert [text for text in case["stderr_contains"] if text not in result.err] == []

    files = tree(root / "rendered")
    output = b"".join(files.values()).decode()
    assert sum(path.endswith("revision.lock.yaml") for path in files) == (case["pairs"] or 0)
    assert [text for text in case["output_contains"] if text not in output] == []
    assert [text for text in case.get("output_lacks", []) if text in output] == []
    if result.status == 0:
        assert run("check", "--frozen", cwd=root, env={"PATH": PATH}).status == 0
