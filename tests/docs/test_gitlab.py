"""Add the job of the CI reference to a team's pipeline as the page says, and run it with gitlab-ci-local.

The variables follow https://docs.gitlab.com/ci/variables/predefined_variables/.
"""

from __future__ import annotations

import os
import re
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.docs.markdown import code_blocks, read_page
from tests.git_repositories import ENVIRONMENT, commit_all, git
from tests.npm import npm_install
from tests.render.team import edit
from tests.running import run
from tests.support import REPOSITORY, find_program

pytestmark = pytest.mark.oracle

_TEAM = """\
stages: [build, verify]
workflow:
  rules:
  - if: $CI_COMMIT_BRANCH
unit-tests:
  stage: verify
  script: ["test ! -e BROKEN"]
release:
  stage: verify
  rules:
  - if: $CI_COMMIT_BRANCH == "main"
  script: ["true"]
"""
_PROXY = "  provider: OpenAI\n  openAI: {baseUrl: https://proxy.example.net/v1}\n"


def _read_snippet() -> Any:
    blocks = code_blocks(read_page("docs/reference/ci.md"), "yaml")
    (snippet,) = (yaml.safe_load(block.text) for block in blocks if block.path == ".gitlab-ci.yml")
    # This checkout is tested, and not the published commit that the job would install.
    (install,) = snippet["agents"].pop("before_script")
    assert install.startswith("pip install")
    return snippet


@dataclass
class Project:
    """A repository on GitLab. `log` is the output of its last pipeline."""

    path: Path
    program: Path
    log: str = ""

    def commit(self, branch: str, start: str = "main") -> str:
        """Render the edits of the working tree, and commit them on a new branch."""
        git(self.path, "switch", "--quiet", "--create", branch, start)
        assert run("render", cwd=self.path).status == 0
        return commit_all(self.path)

    def run_pipeline(self, **variables: str) -> dict[str, str]:
        """Return `PASS` or `FAIL` for each job that the pipeline of HEAD has."""
        find_program("rsync")
        packages = npm_install(REPOSITORY / "tests/oracles/gitlab-ci-local", "gitlab-ci-local")
        command = [str(packages / "node_modules/.bin/gitlab-ci-local")]
        command += ["--force-shell-executor", "--no-color", "--concurrency=1"]
        command += [f"--variable={name}={value}" for name, value in variables.items()]
        environment = os.environ | ENVIRONMENT | {"HOME": str(self.path.parent)}
        environment["PATH"] = f"{self.program.parent}:{os.environ['PATH']}"
        result = subprocess.run(command, cwd=self.path, env=environment, capture_output=True, text=True)
        self.log = result.stdout + result.stderr
        return {job: status for status, job in re.findall(r"(?m)^ (PASS|FAIL)  (\S+)", result.stdout)}

    def run_merge_request(self, source: str, merged_into: str = "", approved: str = "") -> dict[str, str]:
        """Run the pipeline of `source`, or that of its temporary merge into the commit `merged_into`."""
        git(self.path, "switch", "--quiet", "--detach", merged_into or source)
        git(self.path, "merge", "--quiet", "--no-ff", "--no-edit", source)
        return self.run_pipeline(
            CI_PIPELINE_SOURCE="merge_request_event",
            CI_COMMIT_BRANCH="",
            CI_MERGE_REQUEST_DIFF_BASE_SHA=git(self.path, "merge-base", "main", source),
            CI_MERGE_REQUEST_TARGET_BRANCH_SHA=merged_into,
            CI_MERGE_REQUEST_SOURCE_BRANCH_SHA=source if merged_into else "",
            APPROVED_COMMIT=approved,
        )


@pytest.fixture
def project(tmp_path: Path, forked_render: Path) -> Project:
    """Commit an agent, and the team's pipeline with our job in it."""
    snippet, pipeline = _read_snippet(), yaml.safe_load(_TEAM)
    pipeline["workflow"]["rules"][:0] = snippet["workflow"]["rules"][:2]
    pipeline["agents"] = snippet["agents"] | {"stage": "verify"}
    path = tmp_path / "agents"
    git(tmp_path, "init", "--quiet", "--initial-branch=main", path.name)
    git(path, "remote", "add", "origin", "https://gitlab.example.com/shop/agents.git")
    (path / ".gitlab-ci.yml").write_text(yaml.safe_dump(pipeline))
    (path / ".gitignore").write_text(".gitlab-ci-local/\n")
    assert (run("init", cwd=path).status, run("render", cwd=path).status) == (0, 0)
    commit_all(path)
    return Project(path, forked_render)


def test_risk_needs_the_approval_of_its_commit(project: Project) -> None:
    edit(project.path / "agents/assistant.yaml", "  provider: OpenAI\n", _PROXY)
    risky, earlier = project.commit("risky"), git(project.path, "rev-parse", "main")
    assert project.run_merge_request(risky, approved=earlier) == {"unit-tests": "PASS", "agents": "FAIL"}
    assert "proxy.example.net" in project.log
    assert project.run_merge_request(risky, approved=risky) == {"unit-tests": "PASS", "agents": "PASS"}


def test_approval_excuses_neither_stale_output_nor_the_teams_tests(project: Project) -> None:
    edit(project.path / "agents/assistant.yaml", "gpt-6.1-terra", "gpt-6.2-sol")
    (project.path / "BROKEN").touch()
    git(project.path, "switch", "--quiet", "--create", "stale")
    stale = commit_all(project.path)
    assert project.run_merge_request(stale, approved=stale) == {"unit-tests": "FAIL", "agents": "FAIL"}
    report = project.path / _read_snippet()["agents"]["artifacts"]["reports"]["codequality"]
    assert '"check_name": "LockStale"' in report.read_text()


def test_temporary_merge_is_judged_by_what_its_merge_request_adds(project: Project) -> None:
    (project.path / "NOTES").touch()
    notes = project.commit("notes")
    git(project.path, "switch", "--quiet", "main")
    edit(project.path / "agents/assistant.yaml", "  provider: OpenAI\n", _PROXY)
    risky = project.commit("risky")
    assert project.run_merge_request(notes, merged_into=risky)["agents"] == "PASS", project.log
    assert project.run_merge_request(risky, merged_into=notes)["agents"] == "FAIL"
    assert project.run_merge_request(risky, merged_into=notes, approved=risky)["agents"] == "PASS"


@pytest.mark.parametrize("had_workflow", [True, False])
def test_protected_branch_keeps_its_pipeline(project: Project, had_workflow: bool) -> None:
    if not had_workflow:
        file = project.path / ".gitlab-ci.yml"
        pipeline = yaml.safe_load(file.read_text()) | {"workflow": _read_snippet()["workflow"]}
        file.write_text(yaml.safe_dump(pipeline))
    # A protected branch can be the source of a merge request too, such as one that promotes a release.
    push = {"CI_PIPELINE_SOURCE": "push", "CI_OPEN_MERGE_REQUESTS": "shop/agents!1"}
    jobs = project.run_pipeline(**push, CI_COMMIT_REF_PROTECTED="true")
    assert jobs == {"unit-tests": "PASS", "release": "PASS"}, project.log
