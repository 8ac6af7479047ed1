"""Convert a review to the JSON that `diff -o json` prints. `schemas.yaml` describes it.

Scripts depend on these keys, so each is written out here instead of being derived from the classes in
`model.py`. Two have other names there: a `root` is a project, and `doubts` are caveats. If you remove a key
or change its meaning, raise `JSON_VERSION`.
"""

from __future__ import annotations

from typing import Any

from kagent_review.access.names import sort_environments
from kagent_review.diff.changes import Change, Patch
from kagent_review.diff.model import (
    JSON_VERSION,
    Caveat,
    Review,
    Subject,
    SubjectType,
)
from kagent_review.diff.verdict import format_verdict


def review_to_json(review: Review) -> dict[str, Any]:
    """Convert a review to JSON data. Unchanged agents and PlatformAgents appear only as counts."""
    projects = [subject for subject in review.subjects if subject.type is SubjectType.PROJECT]
    agents = [subject for subject in review.subjects if subject.type is not SubjectType.PROJECT]
    return {
        "version": JSON_VERSION,
        "verdict": format_verdict(review),
        "differs": review.differs,
        "widens": review.widens,
        "risky": review.is_risky,
        "risks": [finding.to_json() for finding in review.findings],
        "base": {"name": review.base.name, "commit": review.base.commit},
        "head": {"name": review.head.name, "commit": review.head.commit},
        "roots": list(map(_subject_to_json, projects)),
        "agents": list(map(_agent_to_json, agents)),
        "relatedEdits": [
            _change_to_json(edit) for edit in dict.fromkeys((*review.unused, *review.other_edits))
        ],
        "unreviewed": [file.to_json() for file in review.unreviewed],
        "unchanged": sum(review.unchanged.values()),
    }


def _agent_to_json(agent: Subject) -> dict[str, Any]:
    # An agent is named NAMESPACE/HARNESS/NAME, and a PlatformAgent NAMESPACE/NAME.
    namespace, *harness, name = agent.name.split("/")
    return {
        "kind": "Agent" if agent.type is SubjectType.AGENT else "PlatformAgent",
        "id": agent.display_name or agent.name,
        "namespace": namespace,
        "name": name,
        "harness": "/".join(harness) or None,
        "environments": sort_environments(environment for environment, _ in agent.list_environments()),
        **_subject_to_json(agent),
    }


def _subject_to_json(subject: Subject) -> dict[str, Any]:
    before, after = subject.revisions
    return {
        "root": subject.project or ".",
        "change": subject.kind.value if subject.kind is not None else None,
        "effect": subject.effect.value,
        "risky": subject.is_risky,
        "revision": {"base": before, "head": after},
        "doubts": [_caveat_to_json(caveat) for caveat in subject.caveats],
        "warnings": [
            {"code": warning.reason.value, "message": warning.message, "refused": warning.is_refusal}
            for warning in subject.warnings
        ],
        "changes": [_change_to_json(change) for change in subject.changes],
    }


def _caveat_to_json(caveat: Caveat) -> dict[str, Any]:
    return {
        "side": caveat.side,
        "state": caveat.state.value,
        "text": caveat.text,
        "widens": caveat.widens,
        "messages": list(caveat.messages),
    }


def _change_to_json(change: Change) -> dict[str, Any]:
    return {
        "topic": change.topic,
        "place": change.place,
        "name": change.name,
        "field": list(change.field),
        "change": change.kind.value,
        "effect": change.effect.value,
        "risky": change.is_risky,
        "ability": change.ability,
        "before": change.before,
        "after": change.after,
        "note": change.note or None,
        "detail": change.detail or None,
        "patches": [_patch_to_json(patch) for patch in change.patches],
    }


def _patch_to_json(patch: Patch) -> dict[str, Any]:
    return {
        "path": patch.path or None,
        "change": patch.kind.value,
        "note": patch.note or None,
        "lines": list(patch.lines),
    }
