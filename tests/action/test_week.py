"""Run the guide's workflow and action.yml under the real `act` and `gh`, through a team's week.

The events and the API come from `github.py`. actions/checkout is replaced by a copy. setup-python and our
installation, which `test_scripts.py` runs, do nothing.
act ignores branch filters, concurrency and permissions.
"""

from __future__ import annotations

import json
import shutil
import subprocess

import pytest
import yaml

from tests.action.github import HOST, LABEL, TOKEN, GitHub, Job, Json
from tests.docs.markdown import code_blocks, read_page
from tests.git_repositories import commit_all, git
from tests.render.team import edit
from tests.support import REPOSITORY, find_program

pytestmark = pytest.mark.server

(WORKFLOW,) = (
    block.text for block in code_blocks(read_page("docs/guides/reviewing.md")) if ".github/" in block.path
)


class ActJob(Job):
    def review(self, name: str, event: Json, **variables: str) -> int:
        workflow = yaml.safe_load(WORKFLOW)
        trigger = workflow[True][name]  # YAML reads `on` as true.
        assert trigger["branches"] == ["main"]
        assert (
            "concurrency" not in WORKFLOW
        )  # Even a group that cancels no run in progress drops waiting ones.
        assert "types" not in trigger or event["action"] in trigger["types"]
        (self.directory / "event.json").write_text(json.dumps(event))
        command = [find_program("act"), name, "--eventpath", str(self.directory / "event.json")]
        command += ["--platform=ubuntu-24.04=-self-hosted", "--no-cache-server", "--no-skip-checkout"]
        command += [
            f"--secret=GITHUB_TOKEN={TOKEN}",
            f"--github-instance={HOST}",
            "--env=GITHUB_REPOSITORY=shop/agents",
        ]
        for step, local in zip(workflow["jobs"]["agents"]["steps"], ("copy", "python", "ours"), strict=True):
            command.append(f"--local-repository={step['uses']}={self.directory / local}")
        environment = self.environment | {"ACT_DISABLE_VERSION_CHECK": "1"}
        result = subprocess.run(
            command, cwd=self.checkout, env=environment, input="", capture_output=True, text=True
        )
        self.log = result.stdout + result.stderr
        if not event.get("pull_request", {}).get("merged"):
            assert "changed=" in self.log, self.log  # The review ran to its end.
            assert "Success - Main Check" in self.log, self.log
        return result.returncode


@pytest.fixture
def team(github: GitHub) -> GitHub:
    directory = github.job.directory
    github.job = ActJob(directory, github.path, github.job.program)
    shutil.copytree(REPOSITORY / "action", directory / "ours/action")
    shutil.copy(REPOSITORY / "action.yml", directory / "ours")
    (directory / "ours/action/install").write_text("#!/bin/sh\n")
    for name, script in (("copy", f"cp -a '{github.path}/.' ."), ("python", "python3 --version")):
        (directory / name).mkdir()
        runs = {"using": "composite", "steps": [{"shell": "bash", "run": script}]}
        (directory / name / "action.yml").write_text(json.dumps({"name": name, "runs": runs}))
    (github.path / ".github/workflows").mkdir(parents=True)
    (github.path / ".github/workflows/kagent-render.yaml").write_text(WORKFLOW)
    git(github.path, "branch", "--force", "main", commit_all(github.path))
    return github


def test_pull_request_from_first_edit_to_merge(team: GitHub) -> None:
    team.change("Find out why", "Explain why")
    assert team.send("opened") == 0
    assert "Explain why" in team.comment

    team.gain()
    assert team.send("synchronize") == 1
    assert "::error file=agents.yaml,line=" in team.job.log
    assert f"adds the label `{LABEL}`" in team.comment
    assert team.send("labeled", "ann") == 1
    assert team.relabel("bob") == 0
    assert "Approved by `bob`" in team.comment

    assert team.send("labeled", "ann", "urgent") == 0
    assert team.send("edited") == 0
    git(team.path, "switch", "--quiet", "main")
    edit(team.path / "agents.yaml", "metadata: {name: medic", "# On call\nmetadata: {name: medic")
    commit_all(team.path)
    git(team.path, "switch", "--quiet", "topic")
    git(team.path, "merge", "--quiet", "--no-edit", "main")
    assert team.send("synchronize", "bob") == 0

    assert team.send("unlabeled", "bob") == 1
    team.gain("k8s_apply_manifest")  # The label's run overtakes that of this push.
    assert team.send("labeled", "bob") == 1
    assert "New since `bob` approved:\n- `ops/medic: " in team.comment
    assert team.relabel("bob") == 0
    assert team.enqueue() == 0
    assert team.push(team.merge()) == 0


def test_label_after_the_merge_passes_even_if_main_is_stale(team: GitHub) -> None:
    team.gain()
    event = team.make_event("labeled", "bob", "released")
    team.merge()
    edit(team.path / "agents.yaml", "Find out why", "Explain why")
    commit_all(team.path)
    event["pull_request"] |= {"state": "closed", "merged": True}
    assert team.job.review("pull_request", event) == 0, team.job.log
    assert "already merged" in team.job.log


@pytest.mark.long
def test_bot_fork_and_direct_push(team: GitHub) -> None:
    team.open("renovate[bot]")
    team.commits.append({"sha": team.gain(), "author": {"login": "bob"}, "committer": None, "parents": [{}]})
    assert team.send("synchronize", "bob") == 1
    assert team.send("labeled", "bob") == 1
    git(team.path, "revert", "--no-edit", "HEAD")
    assert team.send("synchronize", "bob") == 0
    assert "No agent changed" in team.comment

    team.open("stranger")
    team.refused = "POST|PATCH"
    team.gain()
    assert team.send("opened", "stranger") == 1
    assert "cannot comment" in team.job.log
    assert team.enqueue() == 1

    before = git(team.path, "rev-parse", "main")
    commit_all(team.path)  # The gain is not in the last commit of the push.
    assert team.push(before) == 1
    assert "revert it" in team.job.log
