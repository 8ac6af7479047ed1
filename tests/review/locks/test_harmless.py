"""A line of a harmless name passes the gate only while its value is harmless too."""

from __future__ import annotations

from typing import Any

import pytest

from kagent_render.review.locks.harmless import is_harmless_edit

SKILLS = "declarative.a2aConfig.skills"
KNOWN = [{"id": "a", "name": "Count"}, {"id": "b", "name": "Count"}]
"""These items share a name, so the lock keeps their list in one line."""


@pytest.mark.parametrize(
    ("item", "is_harmless"), [({"id": "c", "tags": ["x"]}, True), ({"id": "c", "later": "x"}, False)]
)
def test_item_of_a_harmless_list_cannot_hide_an_unknown_field(item: Any, is_harmless: bool) -> None:
    assert is_harmless_edit("Agent", SKILLS, KNOWN, [*KNOWN, item]) is is_harmless
    assert is_harmless_edit("Agent", SKILLS, [*KNOWN, item], KNOWN) is is_harmless


def test_author_chooses_the_names_of_resources() -> None:
    assert is_harmless_edit("Agent", "declarative.deployment.resources.limits", None, {})
    assert is_harmless_edit("Agent", "declarative.deployment.resources.limits.memory", "1Gi", "2Gi")
