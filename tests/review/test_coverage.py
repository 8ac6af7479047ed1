from __future__ import annotations

import pytest

from kagent_render.review import topics
from kagent_render.review.changes import (
    Change,
    ChangeKind,
    TrackedField,
    agent_fields,
    find_unexplained_edits,
    lock_fields,
)
from kagent_render.review.topics import Effect
from tests.agentplugin.locks import full_lock as full_agent_lock
from tests.lock.locks import full_lock

_TOOL = Change(topics.TOOL, "", "find", ChangeKind.ADDED, Effect.WIDENS, None, "")
_LABEL = Change(topics.LABEL, "", "l", ChangeKind.CHANGED, Effect.NEUTRAL, "a", "b")

FIELD_CASES: list[tuple[TrackedField, TrackedField, list[Change], list[tuple[str, Effect]]]] = [
    (TrackedField("1", (topics.TOOL,)), TrackedField("1", (topics.TOOL,)), [], []),
    (TrackedField("1", (topics.TOOL,)), TrackedField("2", (topics.TOOL,)), [_TOOL], []),
    (
        TrackedField("1", (topics.TOOL,)),
        TrackedField("2", (topics.TOOL,)),
        [_LABEL],
        [("edit", Effect.NEUTRAL)],
    ),
    (TrackedField("1", ()), TrackedField("2", ()), [_TOOL], [("edit", Effect.NEUTRAL)]),
    (TrackedField("1", None), TrackedField("2", None), [_TOOL, _LABEL], [("other", Effect.WIDENS)]),
]


@pytest.mark.parametrize(("before", "after", "changes", "expected"), FIELD_CASES)
def test_unexplained_edit_is_reported(
    before: TrackedField, after: TrackedField, changes: list[Change], expected: list[tuple[str, Effect]]
) -> None:
    edits = find_unexplained_edits({"f": before}, {"f": after}, changes)
    assert [(change.topic.name, change.effect) for change in edits] == expected


def test_every_pair_lock_digest_is_tracked() -> None:
    lock = full_lock()
    templates = {(template.name, field) for template in lock.templates for field in template.fields}
    inputs = {(entry.kind, entry.name, entry.key) for entry in lock.inputs}
    assert len(lock_fields(lock)) == len(lock.harness.fields) + len(templates) + len(inputs)


def test_every_platform_agent_lock_digest_is_tracked() -> None:
    lock = full_agent_lock()
    assert len(agent_fields(lock)) == len(lock.agent.fields) + sum(len(p.fields) for p in lock.plugins)
