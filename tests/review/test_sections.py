"""Test that a review shows shared changes once and important changes first."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import pytest

from kagent_render.common.diagnostics.text import Style
from kagent_render.review import topics
from kagent_render.review.facts import Fact
from kagent_render.review.markdown import format_markdown
from kagent_render.review.model import LockState, Review, Subject
from kagent_render.review.page import format_html
from kagent_render.review.sections import build_sections
from kagent_render.review.text import format_text, summarize_changes
from kagent_render.review.topics import Effect
from tests.review.builders import review, side, subject

IMAGE = Fact(topics.IMAGE, "", "", "new-runtime")


def agent(number: int, *facts: Fact, state: LockState = LockState.CURRENT) -> Subject:
    return subject(side(), side(*facts, state=state), f"team/runtime/a{number:04}")


@pytest.mark.parametrize(
    "formatter",
    [
        lambda result: "\n".join(format_text(result, Style(False))),
        partial(format_markdown, limit=65_000),
        format_html,
    ],
    ids=["text", "markdown", "html"],
)
def test_shared_change_appears_once_with_its_agents(formatter: Callable[[Review], str]) -> None:
    agents = [agent(number, IMAGE) for number in range(50)]
    output = formatter(review(*agents))
    assert output.count(IMAGE.value) == 1
    assert all(output.count(item.name) == 1 for item in agents)


def test_agent_keeps_its_own_changes_and_caveats() -> None:
    edited, stale = agent(1, IMAGE, Fact(topics.LABEL, "", "x")), agent(2, IMAGE, state=LockState.STALE)
    group, first, second = build_sections(review(agent(0, IMAGE), edited, stale))
    assert len(group.agents) == 3
    assert [change.topic for change in first.changes] == [topics.LABEL]
    assert first.subject.effect is Effect.WIDENS
    assert second.subject.caveats


def test_tool_change_is_not_crowded_out() -> None:
    noise = [agent(number, Fact(topics.HOST, "", f"host-{number}")) for number in range(500)]
    output = format_markdown(review(*noise, agent(999, Fact(topics.TOOL, "", "delete_all"))), 3_000)
    assert output.index("a0999") < output.index("a0000")
    assert "delete_all" in output


def test_summary_names_every_priority_topic() -> None:
    facts = [Fact(topic, "", "x") for topic in topics.TOPICS]
    summary = summarize_changes(subject(side(IMAGE), side(*facts))).split(", ")
    assert set(summary[:-1]) == {topic.title for topic in topics.PRIORITY}


def test_widening_comes_before_a_neutral_change_to_a_priority_topic() -> None:
    source = Fact(topics.SOURCE, "", "triage", "oci://example.com/triage")
    first, second = build_sections(review(agent(0, source), agent(1, source, IMAGE)))
    assert [change.topic for change in first.changes] == [topics.IMAGE, topics.SOURCE]
    assert second.subject.effect is Effect.NEUTRAL
