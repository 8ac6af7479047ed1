"""Run the action's review step with the real `gh`, on the rarer events that `test_week.py` leaves out."""

from __future__ import annotations

import base64
import re
import shutil
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread
from unittest.mock import patch

import pytest

from action.approvals import Record
from tests.action.github import TOKEN, GitHub, Json
from tests.git_repositories import commit_all, git
from tests.render.team import edit

pytestmark = pytest.mark.server


def approve(github: GitHub, tool: str = "k8s_get_resources") -> None:
    github.gain(tool)
    assert (github.send("opened"), github.send("labeled", "bob")) == (1, 0)


def account(login: str, kind: str = "User") -> Json:
    return {"login": login, "type": kind}


def commit_by(author: Json, committer: Json | None = None, parents: int = 1) -> Json:
    return {"author": author, "committer": committer or account("web-flow"), "parents": [{}] * parents}


ANN, BOB = account("ann"), account("bob")
COPILOT, RENOVATE = account("Copilot", "Bot"), account("renovate[bot]", "Bot")
ANN_ASKED = {"event": "copilot_work_started", "actor": ANN}
ANN_LEFT = [{"event": name, "actor": ANN, "assignee": ANN} for name in ("assigned", "unassigned")]


@pytest.mark.parametrize(
    ("pull", "commits", "events"),
    [
        pytest.param({"user": ANN}, [commit_by(BOB)], [], id="opened"),
        pytest.param({"user": COPILOT}, [commit_by(ANN), commit_by(BOB, parents=2)], [], id="wrote a commit"),
        pytest.param({"user": account("Helper", "Bot")}, [commit_by(RENOVATE, ANN)], [], id="committed"),
        pytest.param({"user": {"login": "helper[bot]"}}, [commit_by(ANN)], [], id="bot without a type"),
        pytest.param({"user": COPILOT}, [commit_by(COPILOT)], [ANN_ASKED], id="asked"),
        pytest.param({"user": COPILOT, "assignees": [COPILOT, ANN]}, [], [], id="is assigned"),
        pytest.param({"user": COPILOT, "assignees": [account("cat")]}, [], ANN_LEFT, id="was assigned"),
        pytest.param({"user": account("Claude", "Bot")}, [], ANN_LEFT, id="asked another agent"),
        pytest.param({"user": account("anthropic-code-agent[bot]", "Bot")}, [], ANN_LEFT, id="Claude's app"),
        pytest.param({"user": account("openai-code-agent[bot]", "Bot")}, [], ANN_LEFT, id="Codex's app"),
        pytest.param(
            {"user": RENOVATE, "assignees": [BOB]}, [commit_by(COPILOT)], [ANN_ASKED], id="asked for a commit"
        ),
    ],
)
def test_label_of_an_author_does_not_count(
    github: GitHub, pull: Json, commits: list[Json], events: list[Json]
) -> None:
    github.pull |= pull
    github.commits += commits
    github.events += events
    github.gain()
    assert (github.send("opened"), github.send("labeled", "ann"), github.relabel("bob")) == (1, 1, 0)


@pytest.mark.parametrize(
    ("commits", "events", "reason"),
    [
        ([], [{"event": "copilot_work_started", "actor": BOB}], "whoever asked Copilot to change or review"),
        ([], [{"event": "assigned", "assignee": BOB}], "whoever is or was assigned"),
        ([commit_by(BOB)], [], "whoever committed"),
    ],
)
def test_comment_keeps_the_reason_why_a_label_was_refused(
    github: GitHub, commits: list[Json], events: list[Json], reason: str
) -> None:
    github.pull |= {"user": COPILOT, "assignees": [ANN]}
    github.commits += commits
    github.events += events
    github.gain()
    assert (github.send("opened"), github.send("labeled", "bob"), github.send("synchronize")) == (1, 1, 1)
    assert f"`bob` does not count, because {reason}" in github.comment


def test_person_with_the_name_of_a_coding_agent_can_get_an_approval(github: GitHub) -> None:
    github.pull["user"] = account("Claude")
    approve(github)


def test_assignee_of_renovate_may_approve_after_a_review_by_copilot(github: GitHub) -> None:
    github.pull |= {"user": RENOVATE, "assignees": [BOB]}
    github.commits.append(commit_by(RENOVATE))
    github.events += [{"event": "assigned", "assignee": BOB}, {"event": "copilot_work_started", "actor": BOB}]
    approve(github)


@pytest.mark.parametrize(
    ("assignees", "refused", "warning"),
    [
        ([ANN], "events", "the authors are unknown"),
        ([ANN], "pulls/1/commits", "the authors are unknown"),
        ([COPILOT], "^$", "assign whoever asked Copilot"),
        ([account("Helper", "Bot")], "^$", "assign whoever asked Copilot"),
    ],
)
def test_no_label_counts_if_the_authors_are_unknown(
    github: GitHub, assignees: list[Json], refused: str, warning: str
) -> None:
    github.pull |= {"user": COPILOT, "assignees": assignees}
    github.commits += [commit_by(COPILOT), commit_by({"login": "pre-commit-ci[bot]"})]
    github.refused = refused
    github.gain()
    assert (github.send("opened"), github.send("labeled", "bob")) == (1, 1)
    assert warning in github.job.log
    assert warning in github.job.summary


def test_merge_does_not_accept_the_label_of_whoever_asked_copilot(github: GitHub) -> None:
    github.pull["user"] = COPILOT
    github.events.append(ANN_ASKED)
    github.gain()
    github.send("opened")
    github.make_event("labeled", "ann")  # Its run is cancelled, so the later ones judge it.
    assert (github.enqueue(), github.push(github.merge())) == (1, 1)


def test_approval_in_a_stack_counts_on_the_branch_that_gets_it(github: GitHub) -> None:
    approve(github)
    before = github.merge()
    on_main = {"base": {"ref": "main"}}
    for base, stack, status in (
        ("lower", on_main, 0),
        ("lower", {"base": {"ref": "release"}}, 1),
        ("lower", None, 1),
        ("main", {"base": {"ref": "release"}}, 0),
    ):
        github.pull |= {"base": {"ref": base}, "stack": stack}
        assert github.push(before) == status
    # Another pull request of the stack contains the same commit, and has no approval.
    upper = github.pull | {"number": 2, "base": {"ref": "topic"}, "stack": on_main}
    github.resources[f"commits/{git(github.path, 'rev-parse', 'main')}/pulls"].insert(0, upper)
    assert github.push(before) == 0


def test_runner_without_gh_is_told_so_once(github: GitHub, tmp_path: Path) -> None:
    programs = tmp_path / "programs"
    programs.mkdir()
    for name in ("git", "kagent-render"):
        (programs / name).symlink_to(str(shutil.which(name, path=github.job.environment["PATH"])))
    github.job.variables["PATH"] = str(programs)

    def assert_names_gh(status: int, expected: int) -> None:
        assert (status, github.job.log.count("`gh`")) == (expected, 1)
        assert "permissions" not in github.job.log + github.job.summary

    github.change("Find out", "Explain")
    assert_names_gh(github.send("opened"), 0)
    github.gain()
    assert_names_gh(github.send("synchronize"), 1)
    assert_names_gh(github.send("labeled", "bob"), 0)
    assert_names_gh(github.enqueue(), 1)
    assert_names_gh(github.push(github.merge()), 1)


@pytest.mark.long
def test_rerun_follows_the_label_as_it_is_now(github: GitHub) -> None:
    github.gain()
    opened = github.make_event("opened")
    assert github.deliver(opened) == 1
    labeled = github.make_event("labeled", "bob")  # Its run is cancelled.
    assert github.deliver(opened, GITHUB_RUN_ATTEMPT="2") == 0
    github.make_event("unlabeled", "bob")
    assert github.deliver(labeled, GITHUB_RUN_ATTEMPT="2") == 1

    github.gain("k8s_apply_manifest")
    early = github.make_event("labeled", "bob")
    assert (github.deliver(early), github.deliver(early, GITHUB_RUN_ATTEMPT="2")) == (1, 1)
    github.deliver(opened, GITHUB_RUN_ATTEMPT="3")
    assert "k8s_apply_manifest" in github.comment


def test_label_does_not_approve_what_was_shown_after_it(github: GitHub) -> None:
    github.gain()
    github.send("opened")
    labeled = github.make_event("labeled", "bob")
    github.events[0]["created_at"] = "2020-01-01T00:00:00Z"
    assert github.deliver(labeled) == 1


def test_failed_update_of_the_comment_approves_nothing_unseen(github: GitHub) -> None:
    github.gain()
    github.send("opened")
    github.gain("k8s_apply_manifest")
    github.refused = "PATCH"
    assert github.send("labeled", "bob") == 1


def test_only_the_start_of_our_own_comment_is_a_record(github: GitHub) -> None:
    github.comments += [{"id": 0, "user": {"login": "ann"}, "body": "Ping"}] * 100
    approve(github)
    genuine = github.comment
    github.comments[-1]["user"] = {"login": "github-actions"}
    assert github.send("edited") == 1
    marker, record, _ = genuine.split("\n", 2)
    github.comments[-1]["body"] = f"{marker}\n{record[:-20]}\n{genuine}"
    assert github.send("edited") == 1
    assert github.relabel("cat") == 0


@pytest.mark.parametrize(
    "text",
    ["", "[]", '{"pull":2,"approved":["a"]}', '{"pull":1,"shown":["a"]}', '{"pull":1,"shown":{"a":1}}'],
)
def test_damaged_record_is_empty(text: str) -> None:
    assert Record.parse(f"<!-- {text} -->", 1) == Record(1)


@pytest.mark.long
def test_payload_decides_if_label_events_are_unavailable(github: GitHub) -> None:
    github.refused = "events"
    approve(github)
    assert (github.send("edited"), github.send("unlabeled", "bob")) == (0, 1)


def test_harmless_change_is_approved_for_one_commit_and_its_merge(github: GitHub) -> None:
    github.job.variables.update(INPUT_FAIL_ON="change", INPUT_AUTHOR_MAY_APPROVE="true")
    github.change("Find out", "Explain")
    assert (github.send("opened"), github.send("labeled", "bob")) == (1, 0)
    commit_all(github.path)
    assert (github.send("synchronize"), github.relabel("ann")) == (1, 0)
    before = github.merge("--ff")
    assert github.push(before) == 0
    github.change("Explain", "Guess")
    assert github.push(before) == 1


def test_approved_finding_does_not_excuse_a_later_compile_error(github: GitHub) -> None:
    approve(github)
    edit(github.path / "agents.yaml", "Find out why Pods fail.", "[1]")
    commit_all(github.path)
    assert github.send("synchronize") == 1


@pytest.mark.long
def test_push_of_two_pull_requests_needs_both_approvals(github: GitHub) -> None:
    approve(github)
    before = github.merge("--no-ff")
    github.open()
    approve(github, "k8s_apply_manifest")
    github.merge()
    assert github.push(before) == 0
    github.make_event("unlabeled", "bob")
    assert github.push(before) == 1
    github.refused = "GET"
    assert github.push(before) == 1
    assert "Approvals could not be read" in github.job.summary


@pytest.mark.long
def test_fork_is_approved_for_one_commit_and_its_merge(github: GitHub) -> None:
    github.refused = "POST"
    approve(github)
    ((title, message),) = re.findall(r"::notice title=(.*?)::(.*)", github.job.log)
    check = {
        "id": 5,
        "conclusion": "success",
        "app": {"slug": "github-actions"},
        "output": {"annotations_count": 3},
    }
    github.resources[f"commits/{github.pull['head']['sha']}/check-runs"] = {"check_runs": [check]}
    github.resources["check-runs/5/annotations"] = [{"title": title, "message": message}]
    assert (github.send("labeled", "ann", "urgent"), github.enqueue()) == (0, 0)
    commit_all(github.path)
    assert github.send("synchronize") == 1
    assert "approves only the commit" in github.job.summary
    assert github.relabel("ann") == 1


@pytest.mark.long
def test_comment_is_optional_and_separate_for_each_job(github: GitHub) -> None:
    commit_all(github.path)
    assert (github.send("opened"), github.job.outputs) == (0, {"changed": "false"})
    github.gain()
    event = github.make_event("synchronize")
    assert (github.deliver(event, INPUT_COMMENT="false"), github.comments) == (1, [])
    for path in (".", "./"):
        github.deliver(event, INPUT_PATH=path)
    github.deliver(event, INPUT_FAIL_ON="never")
    assert ["Needs approval" in comment["body"] for comment in github.comments] == [True, False]


@pytest.mark.long
def test_push_finds_the_approval_of_a_job_with_other_inputs(github: GitHub) -> None:
    approve(github)
    github.job.variables["INPUT_DOWNLOAD_SKILLS"] = "false"
    assert github.push(github.merge()) == 0


def test_overlapping_runs_leave_one_comment_about_the_latest_commit(github: GitHub) -> None:
    github.gain()
    opened = github.make_event("opened")
    github.gain("k8s_apply_manifest")
    answer = github.answer

    def post_twice(method: str, path: str, sent: Json) -> tuple[int, object]:
        if method == "POST":
            answer(method, path, sent)  # Another run has found no comment either.
        return answer(method, path, sent)

    with patch.object(github, "answer", post_twice):
        github.send("synchronize")
    github.deliver(opened)
    assert "k8s_apply_manifest" in github.comment


@pytest.mark.long
def test_late_run_for_a_removed_label_sees_that_it_is_back(github: GitHub) -> None:
    approve(github)
    removed = github.make_event("unlabeled", "bob")
    assert (github.send("labeled", "bob"), github.deliver(removed)) == (0, 0)


def test_checkout_of_another_commit_fails(github: GitHub) -> None:
    before, earlier = git(github.path, "rev-parse", "main"), commit_all(github.path)
    event = github.make_event("synchronize")
    risky = github.gain()
    current = github.make_event("synchronize")
    git(github.path, "switch", "--quiet", "--detach", "main")
    git(github.path, "merge", "--quiet", "--no-ff", "--no-edit", earlier)
    assert github.job.review("pull_request", event) == 0
    assert github.job.review("pull_request", current) == 2
    assert github.job.review("pull_request", current, INPUT_BASE="main") == 2
    assert github.job.review("push", {"before": before, "after": risky}) == 2
    assert github.job.review("merge_group", {"merge_group": {"base_sha": before, "head_sha": risky}}) == 2


@pytest.mark.parametrize("option", ["--no-single-branch", "--depth=1", "--filter=blob:none"])
def test_base_may_be_a_branch_in_any_checkout(github: GitHub, tmp_path: Path, option: str) -> None:
    github.gain()
    git(github.path, "config", "uploadpack.allowFilter", "true")
    git(tmp_path, "clone", "--quiet", option, github.path.as_uri(), "clone")
    github.job.checkout = tmp_path / "clone"
    assert github.job.review("workflow_dispatch", {}, INPUT_BASE="main") == 1
    assert "ops/medic" in github.job.summary


def test_base_that_is_the_pushed_commit_excuses_nothing(github: GitHub) -> None:
    event = {"before": git(github.path, "rev-parse", "main"), "after": github.gain()}
    assert github.job.review("push", event, INPUT_BASE="topic") == 1
    assert github.job.review("pull_request", github.make_event("opened"), INPUT_BASE="topic") == 1
    assert github.job.review("workflow_dispatch", {}, INPUT_BASE="topic") == 2


def test_tag_does_not_replace_the_base_branch(github: GitHub) -> None:
    git(github.path, "update-ref", "refs/remotes/origin/main", "main")
    git(github.path, "tag", "main", github.gain())
    commit_all(github.path)
    assert github.job.review("workflow_dispatch", {}, INPUT_BASE="main") == 2
    assert "names both a branch and a tag" in github.job.log
    assert github.job.review("workflow_dispatch", {}, INPUT_BASE="refs/heads/main") == 1
    git(github.path, "tag", "abc1234", "HEAD~")
    assert github.job.review("workflow_dispatch", {}, INPUT_BASE="abc1234") == 2


@pytest.mark.parametrize(("gate", "status"), [("risk", 1), ("never", 0), ("ability", 2)])
def test_fail_on(github: GitHub, gate: str, status: int) -> None:
    github.gain()
    assert github.deliver(github.make_event("opened"), INPUT_FAIL_ON=gate) == status
    assert ("`risk`, `change` or `never`" if status == 2 else "ops/medic") in github.job.log
    assert ("::error" in github.job.log) == bool(status)


def test_file_that_no_lock_covers_gets_a_comment_and_fails_nothing(github: GitHub) -> None:
    (github.path / "install.sh").write_text("helm install kagent\n")
    commit_all(github.path)
    assert github.deliver(github.make_event("opened"), INPUT_FAIL_ON="change") == 0
    assert "install.sh" in github.comment


def test_authors_merge_commit_cannot_choose_the_base(github: GitHub) -> None:
    risky = github.gain()
    merge = git(github.path, "commit-tree", "-m", "merge", "-p", risky, "-p", "main", "HEAD^{tree}")
    git(github.path, "reset", "--quiet", merge)
    assert github.job.review("pull_request", github.make_event("opened")) == 1


def test_retargeted_pull_request_needs_a_merge_with_its_new_target(github: GitHub) -> None:
    commit_all(github.path)
    event = github.make_event("edited") | {"changes": {"base": {"ref": {"from": "other"}}}}
    assert github.deliver(event) == 0
    git(github.path, "switch", "--quiet", "main")
    github.gain()
    git(github.path, "merge", "--quiet", "--no-edit", "topic")
    assert github.job.review("pull_request", event) == 2


def test_first_push_is_reviewed_whole(github: GitHub) -> None:
    assert github.push("0" * 40) == 1
    assert "ops/medic" in github.job.summary


def test_event_without_a_base_says_so(github: GitHub) -> None:
    assert github.job.review("schedule", {}) == 2
    assert "Nothing was reviewed" in github.job.summary
    # An input applies to every event, so the hint must keep the review on for all the others.
    (expression,) = re.findall(r"`diff: \$\{\{ (.+) \}\}`", github.job.log)
    skipped = [term.removeprefix("github.event_name != ") for term in expression.split(" && ")]
    assert skipped == ["'schedule'", "'workflow_dispatch'"]
    assert "`base`" not in github.job.log
    github.gain()
    assert github.job.review("schedule", {}, INPUT_BASE="main") == 1


def test_shallow_checkout_fetches_the_base_of_a_force_push(github: GitHub, tmp_path: Path) -> None:
    before = commit_all(github.path)
    git(github.path, "reset", "--quiet", "main")
    github.gain()
    git(tmp_path, "clone", "--quiet", "--depth=1", github.path.as_uri(), "shallow")
    github.job.checkout = tmp_path / "shallow"
    assert github.push(before) == 1
    assert "ops/medic" in github.job.summary


def test_fetch_sends_the_token_only_to_the_jobs_server(github: GitHub) -> None:
    logins = []

    class Remote(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            logins.append(
                base64.b64decode(self.headers.get("Authorization", "").removeprefix("Basic ")).decode()
            )
            self.send_error(404)

    with HTTPServer(("127.0.0.1", 0), Remote) as server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        git(github.path, "remote", "add", "origin", f"{url}/shop/agents")
        assert github.push("f" * 40) == 2
        github.job.variables["GITHUB_SERVER_URL"] = url
        assert github.push("f" * 40) == 2
        server.shutdown()
    assert logins == ["", f"x-access-token:{TOKEN}"]
    assert "fetch-depth: 0" in github.job.log


@pytest.mark.parametrize(("failing", "status"), [("events", 0), ("events|pulls/1$", 1)])
def test_outage_during_a_rerun_erases_no_approval(github: GitHub, failing: str, status: int) -> None:
    approve(github)
    event = github.make_event("synchronize")
    github.refused = failing
    assert github.deliver(event, GITHUB_RUN_ATTEMPT="2") == status
    assert "Needs approval" not in github.comment
    github.refused = "^$"
    assert github.deliver(event, GITHUB_RUN_ATTEMPT="3") == 0


def test_label_is_judged_once_the_authors_can_be_read(github: GitHub) -> None:
    github.pull["user"] = RENOVATE
    github.gain()
    github.refused = "pulls/1/commits"
    assert (github.send("opened"), github.send("labeled", "bob")) == (1, 1)
    github.refused = "^$"
    assert github.send("synchronize") == 0


def test_forced_colour_hides_no_approval(github: GitHub) -> None:
    """`gh help environment` says that each of its two variables keeps colour in a pipe."""
    github.job.variables.update(CLICOLOR_FORCE="1", GH_FORCE_TTY="1", FORCE_COLOR="1")
    approve(github)
    assert "\x1b" not in github.comment


def test_event_of_a_merged_pull_request_reviews_nothing(github: GitHub) -> None:
    github.gain()
    event = github.make_event("labeled", "bob", "released")
    github.merge()
    event["pull_request"] |= {"state": "closed", "merged": True}
    github.refused = ""  # Any request would fail.
    assert github.job.review("pull_request", event) == 0
    assert github.job.log == "::notice::Nothing was reviewed: this pull request is already merged\n"
    assert github.job.outputs == {}


def test_closed_pull_request_is_still_reviewed_because_it_can_be_reopened(github: GitHub) -> None:
    github.gain()
    github.pull |= {"state": "closed", "merged": False}
    assert github.send("edited") == 1
