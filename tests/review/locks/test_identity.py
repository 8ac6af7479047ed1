"""An approval names the IDs of the risks that it accepts, so an ID must change whenever more is allowed."""

from __future__ import annotations

import json

import pytest

from tests.review.locks.projects import SCENARIOS, compare


@pytest.mark.parametrize(
    ("name", "approved", "pushed", "sentence"),
    [
        ("default: new tools", "get_secret", "delete", "can now call"),
        ("default: model host", "proxy", "other", "the conversations go"),
        ("default: model account", "other/v1", "third/v1", "check what"),
        ("default: pinned argument", "string", "number", "can now call"),
        ("default: invisible text in a prompt", "u200b", "u200c", "the edit"),
        ("default: first server, with approval", "/mcp", "/admin", "now uses"),
        ("default: copied agent", "twin", "other", "can now call"),
        ("default: pin widens all tools", "true", "false", "can now call"),
        ("seed: template bound twice", "another", "third", "now uses"),
        ("v0: header for a sub-agent", "Authorization", "X-Echo", "now calls"),
        ("v1: secret in an echoed header", "X-Request-Id", "X-Trace", "Secret"),
    ],
)
def test_an_approval_does_not_cover_another_value(
    name: str, approved: str, pushed: str, sentence: str
) -> None:
    scenario, ids = SCENARIOS[name], []
    for word in (approved, pushed):
        review = compare(scenario.base, json.loads(json.dumps(scenario.head).replace(approved, word)))
        ids.append({finding.id for finding in review.findings if finding.message.startswith(sentence)})
    assert all(ids)
    assert ids[0].isdisjoint(ids[1])
