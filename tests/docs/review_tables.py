"""Generate the rules and states in the review guide. Run this module to update the page."""

from __future__ import annotations

from kagent_render.review.model import STATE_DESCRIPTIONS, LockState
from kagent_render.review.topics import TOPICS
from tests.docs.markdown import fill_page, format_table
from tests.support import REPOSITORY

PAGE = "docs/guides/review.md"
_COMMON_RULES = {
    ("widens", "narrows", "widens"): "Adding or changing these widens access, and removing them narrows it",
    ("widens", "widens", "widens"): "Any change to these widens access",
    ("neutral", "neutral", "neutral"): "These are always neutral",
}


def generate_page() -> str:
    """Return the page with its rules and states regenerated."""
    states = [(f"`{it}`", text) for it, text in STATE_DESCRIPTIONS.items() if it is not LockState.CURRENT]
    return fill_page(PAGE, rules=_rules(), states=format_table(("State", "Meaning"), states))


def _rules() -> str:
    lists = {rule: f"**{caption}:**\n\n" for rule, caption in _COMMON_RULES.items()}
    rows = []
    for topic in TOPICS:
        rule = (topic.rule.added.text, topic.rule.removed.text, topic.rule.changed.text)
        entry = f"`{topic.title}`: {topic.description}"
        if rule in lists:
            lists[rule] += f"- {entry}\n"
        else:
            rows.append((entry, *rule))
    table = format_table(("Topic", "Added", "Removed", "Changed"), rows)
    return "\n".join([*lists.values(), "**These have their own rules:**\n", table])


if __name__ == "__main__":
    (REPOSITORY / PAGE).write_text(generate_page(), encoding="utf-8")
