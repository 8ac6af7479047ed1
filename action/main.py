"""Review the change behind a GitHub event, and fail unless a reviewer has approved what it grants.

`commits.py` chooses what to compare, `diff.py` asks `kagent-render` what is risky, and `verdicts.py` compares
the answer with what `approvals.py` remembers. docs/reference/ci.md describes the rules.
"""

from __future__ import annotations

import json
import os
from contextlib import suppress
from pathlib import Path

from action.commits import find_base, find_head
from action.diff import Review, describe, review_commits, run_diff
from action.git import EMPTY_TREE, Remote
from action.github import Json, get
from action.runner import (
    Inputs,
    ReviewError,
    annotate,
    append_to_file,
    read_input,
    read_inputs,
)
from action.verdicts import Verdict, judge_branch, judge_pull_request

MAX_REPORT_CHARS = 50_000
"""Leaves room for the record and the approval within the 65,536 characters of a comment."""


def main() -> int:
    """Review the job's event. Return 0 if it passes, 1 if it does not, and 2 if it cannot be reviewed."""
    event = json.loads(Path(os.environ["GITHUB_EVENT_PATH"]).read_bytes())
    try:
        return review_event(os.environ["GITHUB_EVENT_NAME"], event, read_inputs())
    except ReviewError as error:
        annotate("error", f"Nothing was reviewed: {error}")
        append_to_file(
            "GITHUB_STEP_SUMMARY", "### Nothing was reviewed\nThe job's annotation says why, and what to do."
        )
        return 2


def review_event(name: str, event: Json, inputs: Inputs) -> int:
    """Write the annotations, comment, summary and outputs for an event, and return the exit status."""
    if name == "push" and event.get("deleted"):
        annotate("notice", "Nothing was reviewed: this push deletes its branch")
        return 0
    # A release bot may label a pull request after its merge, and the job then has the target branch checked
    # out. One that is only closed can be reopened with its checks, so it must not pass without a review.
    if get(event, "pull_request", "merged"):
        annotate("notice", "Nothing was reviewed: this pull request is already merged")
        return 0
    head = find_head(name, event)
    remote = Remote(inputs.token)
    base = find_base(name, event, inputs.base, remote)
    remote.fetch_output_branches(base)
    review = review_commits(base, head, inputs)
    result = run_diff(base, head, inputs, "--output=markdown", f"--max-size={MAX_REPORT_CHARS}")
    print(result.stderr + review.json["verdict"], flush=True)
    report = result.stdout
    if review.findings and inputs.fail_on == "never":
        report += "\nThese risks do not fail the job, because `fail-on` is `never`.\n"
    if name == "pull_request":
        verdict = judge_pull_request(review, report, event, inputs)
    else:
        verdict = judge_branch(review, event, inputs)
    append_to_file("GITHUB_OUTPUT", f"changed={json.dumps(review.json['differs'])}")
    append_to_file("GITHUB_STEP_SUMMARY", f"{report}\n{verdict.text}")
    _annotate_review(review, verdict)
    return 1 if verdict.unapproved else 0


def _annotate_review(review: Review, verdict: Verdict) -> None:
    # This comes first, because GitHub shows only ten errors.
    headline = verdict.text.partition("\n")[0].replace("**", "")
    if verdict.unapproved:
        annotate("error", f"The review did not pass; see the job summary. {headline}")
    elif headline:
        annotate("notice", headline)
    annotations = []
    for key, found in review.findings.items():
        level = "error" if key in verdict.unapproved else "warning"
        annotations.append((level, describe(found), found["file"], found["line"], found["rule"]))
    for level, text, file, line, rule in dict.fromkeys(annotations):  # Environments may share a file.
        annotate(level, text, file=file, line=line, title=f"Agent review ({rule})")


def print_base() -> int:
    """Print the commit for `verify --base`, or nothing if the job must verify every artifact."""
    name = os.environ.get("GITHUB_EVENT_NAME", "")
    if name == "schedule":
        return 0
    event = json.loads(Path(os.environ["GITHUB_EVENT_PATH"]).read_bytes()) if name else {}
    remote = Remote(read_input("token"))  # The step that runs this has only some of the inputs.
    with suppress(ReviewError):  # The review reports why there is no base.
        base = find_base(name, event, read_input("base"), remote)
        if base != EMPTY_TREE:
            remote.fetch_output_branches(base)
            print(base)
    return 0
