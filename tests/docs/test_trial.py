"""The job that tests real Substrate follows the trial guide, and fails when one of its commands does.

Here, each program only prints its arguments. `tests/pods/test_trial.py` runs the commands on a real node.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from scripts.trial_commands import read_commands
from tests.docs.markdown import read_page
from tests.support import REPOSITORY


def _run_step(directory: Path, failing: str) -> tuple[int, list[str]]:
    """Return the exit status of the job's main step, and the commands in its log."""
    job = yaml.safe_load(read_page(".github/workflows/compatibility.yml"))["jobs"]["substrate"]
    (step,) = (step for step in job["steps"] if step.get("name") == "Follow the guide")
    for name in ("scripts", "docs", "examples"):
        (directory / name).symlink_to(REPOSITORY / name)
    for name in ("docker", "kagent", "kagent-render", "kind", "kubectl", "openssl"):
        script = f'#!/bin/sh\necho "ran {name} $*" >&2\n[ "{name} $1" != "{failing}" ]\n'
        (directory / name).write_text(script)
        (directory / name).chmod(0o755)
    path = os.pathsep.join([str(directory), str(Path(sys.executable).parent), os.defpath])
    # These are the options that GitHub gives to this shell.
    command = [job["defaults"]["run"]["shell"], "-eo", "pipefail", "-c", step["run"]]
    done = subprocess.run(command, cwd=directory, env={"PATH": path, **step["env"]}, capture_output=True)
    log = (directory / job["steps"][-1]["with"]["path"] / "commands.log").read_text()
    return done.returncode, [line for line in log.splitlines() if line.startswith("ran ")]


@pytest.mark.parametrize(
    ("failing", "status", "last"),
    [("", 0, "doctor --exercise"), ("kubectl exec", 1, "doctor --exercise"), ("kind load", 1, "kind load")],
)
def test_job_ends_with_the_exercise_or_the_first_failure(
    tmp_path: Path, failing: str, status: int, last: str
) -> None:
    returned, commands = _run_step(tmp_path, failing)
    assert returned == status
    assert commands[0].startswith("ran kind create cluster")
    assert last in commands[-1]


def test_renamed_section_does_not_leave_an_empty_job() -> None:
    with pytest.raises(SystemExit):
        read_commands(read_page("docs/guides/trial.md").replace("## Try it with Substrate", "## Substrate"))
