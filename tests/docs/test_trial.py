"""The job that tests real Substrate follows the trial guide, and fails when a command or a reply does.

Here, each program only prints its arguments and a given reply. `tests/pods/test_trial.py` runs the commands
on a real node, and `tests/sandboxes/test_trial.py` holds the conversations in gVisor.
"""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import subprocess
import sys
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import requests
import yaml

from kagent_local.conformance.model import scripted_model
from kagent_runtime.providers.access import PLACEHOLDER
from scripts.demo_model import answer_with_key
from scripts.trial_commands import read_steps
from tests.docs.markdown import read_page, sections
from tests.render.team import edit
from tests.running import run
from tests.support import REPOSITORY
from tests.trial import FORK, PROJECT, TALK

_JOB = yaml.safe_load(read_page(".github/workflows/compatibility.yml"))["jobs"]["substrate"]
_STEPS: dict[str, Any] = {step.get("name"): step for step in _JOB["steps"]}


def _run_step(directory: Path, name: str, *, reply: str = "", failing: str = "") -> tuple[int, str]:
    """Return the exit status and the output of a step. The command that starts with `failing` fails."""
    for linked in ("scripts", "docs", "examples"):
        (directory / linked).symlink_to(REPOSITORY / linked)
    for program in ("docker", "kagent-render", "kind", "kubectl", "openssl"):
        script = f'echo "ran {program} $1 $2" >&2; echo "$REPLY"; [ "{program} $1" != "{failing}" ]'
        (directory / program).write_text(f"#!/bin/sh\n{script}\n")
        (directory / program).chmod(0o755)
    path = os.pathsep.join([str(directory), str(Path(sys.executable).parent), os.defpath])
    # These are the options that GitHub gives to this shell.
    command = [_JOB["defaults"]["run"]["shell"], "-eo", "pipefail", "-c", _STEPS[name]["run"]]
    environment = {"PATH": path, "RUNNER_TEMP": str(directory), "REPLY": reply}
    done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True)
    return done.returncode, done.stdout


def test_job_has_a_step_for_each_section() -> None:
    guide = sections(read_page("docs/guides/trial.md"), 2)["Try it with Substrate"]
    *titles, delete = sections(guide, 3)
    assert delete == "Delete the cluster"
    assert [name for name in _STEPS if name in titles] == titles
    for title in titles:
        assert f'scripts.trial_commands "{title}"' in _STEPS[title]["run"]
        assert read_steps(title)


def test_failure_of_doctor_skips_neither_the_conversations_nor_the_logs() -> None:
    assert _STEPS["Start the server"]["id"] == "server"
    for title in (TALK, FORK):
        assert _STEPS[title]["if"] == "${{ !cancelled() && steps.server.outcome == 'success' }}"
    assert _STEPS["Collect the logs"]["if"] == "${{ !cancelled() }}"
    assert sum(step.get("timeout-minutes", 0) for step in _JOB["steps"]) < _JOB["timeout-minutes"]


def test_step_ends_at_the_first_failure(tmp_path: Path) -> None:
    status, output = _run_step(tmp_path, "Build the images", failing="kind load")
    assert status == 1
    assert re.findall("^ran (.*)", output, re.MULTILINE)[-1] == "kind load docker-image"


@pytest.mark.parametrize(
    ("title", "missing"), [(TALK, ""), (TALK, "Evidence"), (TALK, "Review"), (FORK, ""), (FORK, "remembers")]
)
def test_step_checks_the_reply(tmp_path: Path, title: str, missing: str) -> None:
    (step,) = read_steps(title)
    reply = step.output.replace(missing, "something else") if missing else step.output
    status, output = _run_step(tmp_path, title, reply=reply)
    assert (status, "the output lacks" in output) == ((1, True) if missing else (0, False))


def test_logs_are_collected_even_if_a_command_fails(tmp_path: Path) -> None:
    _run_step(tmp_path, "Collect the logs", reply="pod/first", failing="kubectl logs")
    collected = {path.name for path in (tmp_path / _JOB["steps"][-1]["with"]["path"]).iterdir()}
    assert collected >= {"server.log", "model.log", "ate-system-first.log", "agent-team-first.log"}


def test_renamed_section_does_not_leave_an_empty_step() -> None:
    with pytest.raises(SystemExit):
        read_steps("Install something else")


@pytest.mark.parametrize(
    ("authorization", "status", "text"),
    [
        ("Bearer s3cret", 200, "The 14:02 deploy"),
        ("Bearer s3cret2", 401, "missing or wrong"),
        ("", 401, "missing or wrong"),
        (f"Bearer {PLACEHOLDER}", 401, "did not replace the placeholder"),
    ],
)
def test_model_answers_only_with_its_key(
    authorization: str, status: int, text: str, capsys: pytest.CaptureFixture[str]
) -> None:
    body = {"messages": [{"role": "system", "content": "Investigate."}]}
    with scripted_model(partial(answer_with_key, "s3cret")) as model:
        response = requests.post(model.url, json=body, headers={"Authorization": authorization})
    assert response.status_code == status
    assert text in response.text
    assert "s3cret" not in response.text + capsys.readouterr().out


def test_model_reads_a_request_that_a_gateway_passes_on_in_chunks() -> None:
    chunks = [b'{"messages": [{"role": "user",', b' "content": "Hello"}]}']
    with scripted_model() as model:
        assert "You said: Hello" in requests.post(model.url, data=iter(chunks)).text


@pytest.mark.parametrize("name", ["incident-coordinator.yaml", "specialists.yaml"])
def test_agents_are_those_of_the_tutorial(name: str) -> None:
    assert (PROJECT / name).read_text() == read_page(f"examples/incident/agents/{name}")


@pytest.mark.usefixtures("fresh_cache")
def test_example_renders_strictly_without_the_bucket_of_its_skill(tmp_path: Path) -> None:
    project = shutil.copytree(PROJECT, tmp_path / "agents")
    edit(project / "python-runtime.yaml", "0" * 64, hashlib.sha256(b"image").hexdigest())
    done = run("render", "--offline", "--strict", cwd=project)
    assert done.status == 0, done.err
