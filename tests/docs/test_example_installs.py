"""Our example jobs install the commit that they name, even on a runner that has run them before.

pip and pipx keep an installed package of the same version, and all our commits have one version.
"""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

from tests.docs.markdown import read_page
from tests.support import REPOSITORY

WORKFLOWS = sorted((REPOSITORY / "examples/ci/.github/workflows").iterdir())


@pytest.mark.parametrize("path", WORKFLOWS, ids=lambda path: path.name)
def test_workflow_installs_into_an_empty_environment(path: Path) -> None:
    for job in yaml.safe_load(path.read_text())["jobs"].values():
        (script,) = (step["run"] for step in job["steps"] if "@COMMIT" in step.get("run", ""))
        create, install, publish = script.splitlines()
        environment = create.removeprefix('python3 -I -m venv --clear "').removesuffix('"')
        assert environment.startswith("$RUNNER_TEMP/")
        assert install.startswith(f'"{environment}/bin/pip" install ')
        assert publish == f'echo "{environment}/bin" >> "$GITHUB_PATH"'


def test_gitlab_job_replaces_an_earlier_installation() -> None:
    (install,) = (line for line in read_page("docs/reference/ci.md").splitlines() if "@COMMIT" in line)
    assert "--force-reinstall" in install.split()
