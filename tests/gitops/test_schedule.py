"""The script of the example CronJob repeats nothing when it is retried. tests/pods runs it as a Job."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.apply.cli.real_server import running
from tests.gitops.cluster import read_example
from tests.gitops.story import create_repository

pytestmark = pytest.mark.process


def test_retry_repeats_nothing_and_the_next_run_starts_afresh(tmp_path: Path) -> None:
    pod = read_example("schedule/morning-report.yaml")["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    variables = {variable["name"]: variable.get("value", "") for variable in container["env"]}
    variables["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    repository = create_repository(tmp_path / "repository")
    with running(tmp_path / "server", "--repo", str(repository), "--echo") as server:

        def run_job(name: str) -> str:
            command = [*container["command"], f"--server={server.address}", "--namespace=agent-team"]
            return subprocess.check_output(command, env={**os.environ, **variables, "JOB": name}, text=True)

        def count_turns() -> list[int]:
            instances = server.reply("list", "--namespace=agent-team")["agentInstances"]
            return [len(server.reply("tasks", instance["id"])["tasks"]) for instance in instances]

        reply = run_job("morning-report-1")
        assert variables["MESSAGE"] in reply
        assert (run_job("morning-report-1"), count_turns()) == (reply, [1])
        run_job("morning-report-2")
        assert count_turns() == [1, 1]
