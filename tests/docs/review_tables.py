"""Generate the tables in the review guide. Run this module to update the page."""

from __future__ import annotations

from kagent_render.review.model import STATE_DESCRIPTIONS, LockState
from kagent_render.review.topics import TOPICS
from tests.docs.markdown import read_page
from tests.support import REPOSITORY

PAGE = "docs/guides/review.md"


def generate_page() -> str:
    """Return the page with its tables regenerated."""
    rules = "| Topic | Meaning | Added | Removed | Changed |\n|---|---|---|---|---|\n" + "".join(
        f"| `{topic.title}` | {topic.description} | {topic.rule.added.text} | {topic.rule.removed.text}"
        f" | {topic.rule.changed.text} |\n"
        for topic in TOPICS
    )
    states = "| State | Meaning |\n|---|---|\n" + "".join(
        f"| `{state}` | {text} |\n"
        for state, text in STATE_DESCRIPTIONS.items()
        if state is not LockState.CURRENT
    )
    page = read_page(PAGE)
    for name, table in (("rules", rules), ("states", states)):
        start, end = f"<!-- {name} -->", f"<!-- /{name} -->"
        page = f"{page[: page.index(start)]}{start}\n\n{table}\n{page[page.index(end) :]}"
    return page


if __name__ == "__main__":
    (REPOSITORY / PAGE).write_text(generate_page(), encoding="utf-8")
