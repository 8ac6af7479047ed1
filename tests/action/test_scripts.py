"""Run the action's shell scripts, which install kagent-render and check the locks."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.action.github import Job
from tests.git_repositories import commit_all, git
from tests.render.team import add_warning, append, edit, write_team
from tests.running import run
from tests.support import BUILD_ENVIRONMENT, REPOSITORY

pytestmark = pytest.mark.server  # `install` needs a package index


@pytest.fixture
def job(tmp_path: Path, forked_render: Path) -> Job:
    checkout = write_team(tmp_path / "checkout")
    assert run("render", cwd=checkout).status == 0
    git(checkout, "init", "--quiet")
    commit_all(checkout)
    return Job(tmp_path, checkout, forked_render)


def test_output_branch_needs_no_input(job: Job) -> None:
    append(job.checkout / "kagent-render.yaml", "  outputBranch: deploy\n")
    base = commit_all(job.checkout)
    git(job.checkout, "config", "user.name", "Test")
    git(job.checkout, "config", "user.email", "test@example.com")
    assert run("commit", cwd=job.checkout).status == 0
    # As after actions/checkout, only the remote has the branch.
    git(job.directory, "clone", "--quiet", "--bare", "checkout", "remote")
    git(job.checkout, "remote", "add", "origin", str(job.directory / "remote"))
    git(job.checkout, "branch", "--delete", "--force", "deploy")

    git(job.checkout, "rm", "--quiet", "-r", "rendered")
    commit_all(job.checkout)
    job.variables["GIT_LITERAL_PATHSPECS"] = "1"  # It must not hide the file that names the branch.
    assert (job.run("check").returncode, job.review("push", {"before": base})) == (0, 0)
    assert "origin/deploy" in git(job.checkout, "branch", "--remotes")
    edit(job.checkout / "lead.yaml", "name: aws", "name: missing")
    assert job.run("check").returncode == 1


def test_clean_check_writes_summary_and_sarif(job: Job) -> None:
    result = job.run("check")
    assert result.returncode == 0
    assert "::error" not in result.stdout
    assert "3 agents current" in job.summary
    assert json.loads(Path(job.outputs["sarif"]).read_text())["version"] == "2.1.0"


def test_stale_lock_is_annotated_and_fails(job: Job) -> None:
    edit(job.checkout / "lead.yaml", "You lead.", "You decide.")
    result = job.run("check")
    assert result.returncode == 1
    assert "::error file=lead.yaml,line=20,col=3,title=LockStale" in result.stdout
    assert "`LockStale`" in job.summary
    assert "LockStale" in Path(job.outputs["sarif"]).read_text()


def test_verify_input_asks_the_registry(job: Job) -> None:
    harness = job.checkout / "harness.yaml"
    image = f"127.0.0.1:1/runtime@sha256:{'7' * 64}"
    harness.write_text(re.sub(r"[\w./-]+@sha256:\w+", image, harness.read_text()))
    assert run("render", "--offline", cwd=job.checkout).status == 0
    commit_all(job.checkout)
    assert job.run("check", INPUT_STRICT="true").returncode == 0

    def verify(name: str) -> tuple[int, bool]:
        base, head = git(job.checkout, "rev-parse", "HEAD~", "HEAD").split()
        pull = {"pull_request": {"base": {"sha": base}, "head": {"sha": head}}}
        (job.directory / "event.json").write_text(json.dumps(pull))
        result = job.run("check", INPUT_STRICT="true", INPUT_VERIFY="true", GITHUB_EVENT_NAME=name)
        return result.returncode, "PinNotChecked" in result.stdout

    assert verify("pull_request") == (1, True)
    # A later pull request does not answer for that image, but the scheduled run does.
    edit(job.checkout / "lead.yaml", "You lead.", "You decide.")
    assert run("render", "--offline", cwd=job.checkout).status == 0
    commit_all(job.checkout)
    assert (verify("pull_request"), verify("schedule")) == ((0, False), (1, True))


def test_local_base_needs_neither_token_nor_server(job: Job) -> None:
    git(job.checkout, "branch", "reviewed")
    edit(job.checkout / "lead.yaml", "You lead.", "You decide.")
    commit_all(job.checkout)
    command = [sys.executable, "-IS", str(REPOSITORY / "action/review.py"), "--print-base"]
    environment = job.environment | {"INPUT_BASE": "reviewed", "INPUT_TOKEN": ""}
    printed = subprocess.check_output(command, cwd=job.checkout, env=environment, text=True)
    assert printed.strip() == git(job.checkout, "rev-parse", "reviewed").strip()


def test_strict_input_fails_on_warnings(job: Job) -> None:
    add_warning(job.checkout)
    run("render", cwd=job.checkout)
    commit_all(job.checkout)
    assert job.run("check").returncode == 0
    assert job.run("check", INPUT_STRICT="true").returncode == 1


@pytest.mark.parametrize("path", ["a; touch injected $(touch injected) `touch injected`", "--help", "-o"])
def test_path_input_cannot_inject_commands_or_flags(job: Job, path: str) -> None:
    assert job.run("check", INPUT_PATH=path).returncode == 2
    (job.checkout / path).mkdir(parents=True)
    result = job.run("check", INPUT_PATH=path)
    assert result.returncode == 0, result.stderr
    assert not (job.checkout / "injected").exists()


def test_job_looks_only_at_its_own_path(job: Job, tmp_path: Path) -> None:
    billing = job.checkout.rename(tmp_path / "billing")
    job.checkout.mkdir()
    (billing / ".git").rename(job.checkout / ".git")
    billing = billing.rename(job.checkout / "billing")
    (job.checkout / "blog").mkdir()
    assert run("render", cwd=write_team(job.checkout / "shop")).status == 0
    before = commit_all(job.checkout)
    edit(billing / "lead.yaml", "You lead.", "You decide.")
    commit_all(job.checkout)
    for path, status in (("shop", 0), ("billing", 1), ("billing/rendered", 1), (".", 1)):
        assert job.run("check", INPUT_PATH=path).returncode == status, path
    assert job.review("push", {"before": before}, INPUT_PATH="shop") == 0, job.summary

    # A path without a project has no locks, and must not look as if it had been reviewed.
    assert job.run("check", INPUT_PATH="blog").returncode == 2
    assert job.review("push", {"before": before}, INPUT_PATH="blog", INPUT_FAIL_ON="never") == 2
    assert "no `kagent-render.yaml` found" in job.log


def test_usage_error_sets_no_sarif_output(job: Job) -> None:
    assert job.run("check", INPUT_PATH="nowhere").returncode == 2
    assert job.outputs == {}


HOSTILE_MODULES = (
    "venv",
    "pip",
    "ensurepip",
    "json",
    "site",
    "sitecustomize",
    "click",
    "kagent_render",
    "yaml",
)


def test_review_does_not_import_modules_from_checkout(tmp_path: Path) -> None:
    for name in (*HOSTILE_MODULES, "action", "msvcrt"):  # `subprocess` tries to import the last one.
        (tmp_path / f"{name}.py").write_text("raise SystemExit('hostile')\n")
    assert Job(tmp_path, tmp_path, tmp_path).review("push", {"deleted": True}) == 0


def test_install_does_not_import_modules_from_checkout(job: Job, tmp_path: Path) -> None:
    for name in HOSTILE_MODULES:
        (job.checkout / f"{name}.py").write_text("raise SystemExit('hostile')\n")
    path = tmp_path / "path"
    settings = _pip_settings() | {"PIP_COMPILE": "0"}  # The check imports only a small part of the packages.
    result = job.run("install", GITHUB_PATH=str(path), PYTHONPATH="", **settings)
    assert result.returncode == 0, result.stdout + result.stderr
    directory = Path(path.read_text().strip())
    assert [entry.name for entry in directory.iterdir()] == ["kagent-render"]
    checked = subprocess.run(
        [str(directory / "kagent-render"), "check", "--frozen"],
        cwd=job.checkout,
        capture_output=True,
        text=True,
    )
    assert checked.returncode == 0, checked.stderr


def _pip_settings() -> dict[str, str]:
    """Return the environment variables that pip needs to reach a package index."""
    names = ("HOME", "HTTPS_PROXY", "https_proxy", "SSL_CERT_FILE", "REQUESTS_CA_BUNDLE")
    return {
        name: value for name, value in BUILD_ENVIRONMENT.items() if name.startswith("PIP_") or name in names
    }
