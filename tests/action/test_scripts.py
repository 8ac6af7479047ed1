"""Run the action's scripts with real bash and Git and a fake `gh`."""

from __future__ import annotations

import json
import os
import subprocess
from pathlib import Path
from typing import Any

import pytest

from tests.action.conftest import commit, widen
from tests.action.job import ACTION, Job
from tests.cli.team import add_warning, edit
from tests.migrate.samples import agent, tool
from tests.running import run
from tests.sources.git_repositories import git

pytestmark = pytest.mark.server  # needs jq, and a package index for `install`

COMMENTS = "repos/owner/repository/issues"
BOT = "github-actions[bot]"


def comment(number: int, body: str, author: str = BOT) -> dict[str, Any]:
    return {"id": number, "user": {"login": author}, "body": body}


def marker(job: Job) -> str:
    """Run the review and return the marker line of its comment."""
    job.run("review")
    return job.body.splitlines()[0]


def method(call: list[str]) -> str:
    return call[call.index("--method") + 1] if "--method" in call else "GET"


@pytest.mark.parametrize(("target", "status"), [("main", 0), ("start", 2)])
def test_retargeted_pull_request_needs_a_merge_with_its_new_target(
    job: Job, target: str, status: int
) -> None:
    base = git(job.checkout, "rev-parse", target)
    assert (
        job.run("review", PULL_RETARGETED="true", BASE_COMMIT=base, INPUT_COMMENT="false").returncode
        == status
    )


def test_review_replaces_check_with_output_branch(job: Job) -> None:
    git(job.checkout, "rm", "--quiet", "-r", "rendered")
    commit(job.checkout, "sources")
    commit(job.checkout, "notes")
    job.inputs.update(INPUT_BASE="HEAD~1", INPUT_OUTPUT_BRANCH="topic", INPUT_COMMENT="false")
    assert job.run("review", INPUT_FAIL_ON="widening").returncode == 0
    assert all("--output-branch" in call for call in job.diffs)
    edit(job.checkout / "lead.yaml", "name: aws", "name: missing")
    commit(job.checkout, "broken")
    assert job.run("review", INPUT_FAIL_ON="never").returncode == 1


def test_repository_without_configuration_is_reviewed(job: Job) -> None:
    git(job.checkout, "rm", "--quiet", "-r", ".")
    for tools in (["read"], ["read", "erase"]):
        (job.checkout / "agent.yaml").write_text(agent(tools=[tool(toolNames=tools)]))
        commit(job.checkout, "agent")
    assert job.run("check").returncode == 0
    job.inputs.update(INPUT_BASE="HEAD~1", INPUT_COMMENT="false")
    assert job.run("review", INPUT_FAIL_ON="widening").returncode == 1
    assert "erase" in job.summary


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


def test_strict_input_fails_on_warnings(job: Job) -> None:
    add_warning(job.checkout)
    run("render", cwd=job.checkout)
    commit(job.checkout, "warning")
    assert job.run("check").returncode == 0
    assert job.run("check", INPUT_STRICT="true").returncode == 1


@pytest.mark.parametrize("path", ["a; touch injected $(touch injected) `touch injected`", "--help", "-o"])
def test_path_input_cannot_inject_commands_or_flags(job: Job, path: str) -> None:
    assert job.run("check", INPUT_PATH=path).returncode == 2
    (job.checkout / path).mkdir(parents=True)
    result = job.run("check", INPUT_PATH=path)
    assert result.returncode == 0, result.stderr
    assert not (job.checkout / "injected").exists()


def test_usage_error_sets_no_sarif_output(job: Job) -> None:
    assert job.run("check", INPUT_PATH="nowhere").returncode == 2
    assert job.outputs == {}


def test_merge_checkout_is_compared_with_first_parent(job: Job) -> None:
    assert job.run("review").returncode == 0
    arguments, annotating = job.diffs
    assert "--output github" in " ".join(annotating)
    assert " ".join(arguments) == (
        "diff --offline --path . --anonymous-charts"
        " --output markdown --max-size 65000 --exit-code --fail-on risk -- HEAD^1 HEAD"
    )
    assert "2 agents change, with the same access" in job.summary
    assert job.outputs["changed"] == "true"


def test_branch_checkout_is_compared_with_merge_base(job: Job) -> None:
    base = git(job.checkout, "rev-parse", "main")
    git(job.checkout, "checkout", "--quiet", "topic")
    assert job.run("review", BASE_COMMIT=base).returncode == 0
    assert job.diffs[0][-2:] == [git(job.checkout, "rev-parse", "start"), "HEAD"]


def test_authors_merge_commit_is_not_treated_as_test_merge(job: Job) -> None:
    git(job.checkout, "checkout", "--quiet", "topic")
    git(job.checkout, "merge", "--quiet", "--no-edit", "main")
    job.inputs["HEAD_COMMIT"] = git(job.checkout, "rev-parse", "HEAD")
    assert job.run("review", BASE_COMMIT=git(job.checkout, "rev-parse", "main")).returncode == 0
    assert job.diffs[0][-2:] == [git(job.checkout, "rev-parse", "main"), "HEAD"]
    assert job.outputs["changed"] == "true"


def test_event_base_is_used_without_merge_base(job: Job) -> None:
    git(job.checkout, "checkout", "--quiet", "topic")
    unrelated = git(job.checkout, "commit-tree", "-m", "unrelated", "HEAD^{tree}")
    assert job.run("review", BASE_COMMIT=unrelated).returncode == 0
    assert job.diffs[0][-2:] == [unrelated, "HEAD"]


def test_base_input_takes_precedence(job: Job) -> None:
    assert job.run("review", INPUT_BASE="start").returncode == 0
    assert job.diffs[0][-2:] == ["start", "HEAD"]


def test_missing_base_suggests_fetch_depth(job: Job, tmp_path: Path) -> None:
    git(tmp_path, "clone", "--quiet", "--depth=1", f"file://{job.checkout}", "shallow")
    shallow = Job(job.directory, tmp_path / "shallow", job.inputs)
    result = shallow.run("review", BASE_COMMIT="f" * 40)
    assert result.returncode == 2
    assert result.stdout.startswith("::error::")
    assert "fetch-depth: 2" in result.stdout
    assert shallow.calls == []


def test_diff_error_fails_step(job: Job) -> None:
    job.fails(2)
    assert job.run("review").returncode == 2
    assert job.calls == []


def test_first_run_posts_comment(job: Job) -> None:
    assert job.run("review").returncode == 0
    assert [method(call) for call in job.calls] == ["GET", "POST"]
    assert f"{COMMENTS}/7/comments" in job.calls[1]
    assert job.body.startswith("<!-- kagent-render ")
    assert "+You are `$(id)`." in job.body
    assert job.body.endswith(job.summary)


def test_later_run_updates_comment(job: Job) -> None:
    body = f"{marker(job)}\nold"
    job.comment([comment(n, "another") for n in range(100)], [comment(200, body), comment(201, body)])
    assert job.run("review").returncode == 0
    assert method(job.calls[-1]) == "PATCH"
    assert f"{COMMENTS}/comments/200" in job.calls[-1]


def test_comment_by_another_author_is_not_edited(job: Job) -> None:
    mark = marker(job)
    authors = ["octocat", "github-actions", "another[bot]"]
    forged = [comment(number, f"{mark}\nold", author) for number, author in enumerate(authors)]
    job.comment([*forged, comment(9, f"> {mark}")])
    assert job.run("review").returncode == 0
    assert method(job.calls[-1]) == "POST"


def test_each_path_has_a_separate_comment(job: Job) -> None:
    first = marker(job)
    job.inputs["INPUT_PATH"] = "teams/search"
    assert marker(job) != first


def test_empty_review_updates_existing_comment_but_posts_none(job: Job) -> None:
    mark = marker(job)
    job.inputs["INPUT_BASE"] = "HEAD"
    before = len(job.calls)
    assert job.run("review").returncode == 0
    assert [method(call) for call in job.calls[before:]] == ["GET"]
    assert job.outputs["changed"] == "false"
    job.comment([comment(3, mark)])
    assert job.run("review").returncode == 0
    assert method(job.calls[-1]) == "PATCH"
    assert "No agent changed" in job.body


@pytest.mark.parametrize("rejected", [f"{COMMENTS}/7/comments?per_page=100", "POST"])
def test_read_only_token_does_not_fail_step(job: Job, rejected: str) -> None:
    result = job.run("review", GH_REJECTS=rejected)
    assert result.returncode == 0
    assert result.stdout.startswith("::notice::cannot ")
    assert "2 agents change, with the same access" in job.summary
    assert "403" not in result.stdout + result.stderr


def test_comment_can_be_disabled(job: Job) -> None:
    assert job.run("review", INPUT_COMMENT="false").returncode == 0
    assert job.calls == []


@pytest.mark.parametrize("status", [0, 1])
def test_fail_on_applies_after_comment_is_posted(job: Job, status: int) -> None:
    if status:
        widen(job)
    result = job.run("review", INPUT_FAIL_ON="widening")
    assert result.returncode == status
    assert job.diffs[1][-5:] == ["--fail-on", "widening", "--", "HEAD^1", "HEAD"]
    assert method(job.calls[-1]) == "POST"
    assert ("::error::" in result.stdout) == bool(status)


@pytest.mark.parametrize(
    ("event", "status"),
    [
        ({"PULL_LABEL_ADDED": "approved"}, 0),
        ({"PULL_LABEL_ADDED": "approved", "PULL_LABELED_BY": "author"}, 1),
        (
            {"PULL_LABEL_ADDED": "approved", "PULL_LABELED_BY": "author", "INPUT_AUTHOR_MAY_APPROVE": "true"},
            0,
        ),
        ({"PULL_LABEL_ADDED": "bug"}, 1),
        ({"PULL_LABEL_ADDED": ""}, 1),
        ({"INPUT_APPROVAL_LABEL": ""}, 1),
    ],
    ids=["reviewer", "author", "author-allowed", "other-label", "push", "approval-disabled"],
)
def test_only_a_reviewer_adding_the_label_approves(job: Job, event: dict[str, str], status: int) -> None:
    job.fails(1)
    assert job.run("review", INPUT_FAIL_ON="widening", INPUT_COMMENT="false", **event).returncode == status


@pytest.mark.parametrize("script", ["install", "check", "review", "comment"])
def test_script_is_executable_and_valid_bash(script: str) -> None:
    path = ACTION / script
    assert path.stat().st_mode & 0o111
    assert subprocess.run(["bash", "-n", str(path)], capture_output=True).returncode == 0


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


def test_install_does_not_import_modules_from_checkout(job: Job, tmp_path: Path) -> None:
    for name in HOSTILE_MODULES:
        (job.checkout / f"{name}.py").write_text("raise SystemExit('hostile')\n")
    path = tmp_path / "path"
    result = job.run("install", GITHUB_PATH=str(path), PYTHONPATH="", **_pip_settings())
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
    return {name: value for name, value in os.environ.items() if name.startswith("PIP_") or name in names}
