"""Compare the test transcripts of two versions of a project.

A transcript is the record of a test run. It can be forged, so it never affects the verdict on access.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from kagent_render.manifests.objects import walk_fields
from kagent_render.manifests.redaction.display import hide_values
from kagent_render.pipeline.agent_tests import AgentCase, AgentTests
from kagent_review.diff.changes import ChangeKind, Patch
from kagent_review.diff.model import CaseChange
from kagent_review.diff.snapshot import ProjectSnapshot
from kagent_review.diff.textdiff import unified_diff

_MAX_SUMMARY_CHARS = 300
_STATUSES = {"passed": "passes", "failed": "fails", "other model": "ran with another model"}


def compare_tests(
    project: str, before: ProjectSnapshot | None, after: ProjectSnapshot | None
) -> Iterator[CaseChange]:
    """Yield each case whose definition, transcript or agent changed."""
    old, new = _read_cases(before), _read_cases(after)
    for path in sorted(old.keys() | new.keys()):
        earlier, case = old.get(path), new.get(path)
        if case is None:
            yield CaseChange(project, old[path].agent, old[path].spec.name, "deleted or invalid")
            continue
        if earlier and (earlier.digest, earlier.text) == (case.digest, case.text):
            continue
        lines = unified_diff(_strip_digest(earlier.text) if earlier else "", _strip_digest(case.text))
        status, notes = _STATUSES.get(case.state, "not rerun"), []
        if earlier is None:
            notes.append("new test")
        elif _define(earlier) != _define(case):
            notes.append("the test was edited")
        if earlier and earlier.transcript and case.state in ("passed", "failed"):
            if earlier.transcript.passed != (case.state == "passed"):
                notes.append("passed before" if earlier.transcript.passed else "failed before")
            notes += [] if lines else ["same transcript"]
        patch = Patch("", ChangeKind.CHANGED, lines)
        yield CaseChange(
            project,
            case.agent,
            case.spec.name,
            status,
            ", ".join(notes),
            patch,
            _summarize(earlier, case) if lines else "",
        )


def _summarize(earlier: AgentCase | None, case: AgentCase) -> str:
    """Say how the agent's tool calls changed or, if they did not, why the test fails."""
    old, new = _list_calls(earlier), _list_calls(case)
    parts = []
    if earlier and earlier.transcript:
        parts += [f"now also calls {', '.join(sorted(new - old))}"] if new - old else []
        parts += [f"no longer calls {', '.join(sorted(old - new))}"] if old - new else []
    failures = case.transcript.failures if case.transcript else []
    return str(hide_values("; ".join(parts or failures[:1]), ("prompt",)))[:_MAX_SUMMARY_CHARS]


def _list_calls(case: AgentCase | None) -> set[str]:
    turns = case.transcript.turns if case and case.transcript else []
    # A call is recorded as the tool's name, a space and its arguments.
    return {str(call).partition(" ")[0] for field, call in walk_fields(turns) if field[-1] == "call"}


def _read_cases(side: ProjectSnapshot | None) -> dict[str, AgentCase]:
    if side is None or side.compilation is None:
        return {}
    return AgentTests(side.opened, side.compilation.agents).cases


def _define(case: AgentCase) -> object:
    return case.spec.inputs, case.spec.expected_output, list(case.evaluators.values())


def _strip_digest(text: str) -> str:
    # The status is shown beside the diff. In it, an added `passed: false` would be green.
    return re.sub(r"(?m)\A#.*\ndigest: .*\n|^passed: .*\n", "", text)
