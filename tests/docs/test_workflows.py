"""Lint the project's workflows, its action, and the workflows in the documentation."""

from __future__ import annotations

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.docs.markdown import code_blocks
from tests.support import REPOSITORY, find_program

pytestmark = pytest.mark.oracle


def _copy_workflows(directory: Path, action: str) -> None:
    """Create a repository with all workflows. `action` replaces the placeholder for our action."""
    subprocess.run(["git", "init", "--quiet", directory], check=True)
    shutil.copy(REPOSITORY / "action.yml", directory)
    workflows = shutil.copytree(REPOSITORY / ".github/workflows", directory / ".github/workflows")
    for page in REPOSITORY.glob("docs/**/*.md"):
        for number, block in enumerate(code_blocks(page.read_text(), "yaml")):
            if "runs-on:" not in block.text:
                continue
            text = re.sub(r"uses: [\w-]+/kagent-gitops@COMMIT", f"uses: {action}", block.text)
            if "jobs:" not in text:  # one job, which the reader adds to a workflow
                text = f"on: pull_request\npermissions: {{}}\njobs:\n{text}"
            (workflows / f"guide-{page.stem}-{number}.yml").write_text(text)
    assert list(workflows.glob("guide-reviewing-*"))


def test_actionlint(tmp_path: Path) -> None:
    _copy_workflows(tmp_path, "./")  # actionlint checks the inputs only of a local action
    command = [find_program("actionlint"), "-shellcheck", find_program("shellcheck")]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr


def test_zizmor(tmp_path: Path) -> None:
    _copy_workflows(tmp_path, f"example/kagent-gitops@{'0' * 40}")
    command = [find_program("zizmor"), "--offline", "--strict-collection", "."]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
