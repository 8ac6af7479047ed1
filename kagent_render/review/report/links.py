"""Lead readers to the explanation of each rule, on the web or in the terminal.

A review names the rule behind each risk, such as `[egress]`. In a pull request, we link that name to the
documentation. Where we do not know the documentation's address, we suggest `diff --explain egress`, which
prints the same text from a copy inside the package.
"""

from __future__ import annotations

import os
import re
import textwrap
from importlib.resources import files
from typing import Final

RULES_PAGE: Final = "docs/reference/risk.md"
"""The page of this project that has a heading for each rule."""

_URL: Final = re.compile(r"https?://[\w.:/~%@+-]+")


def find_rules_url() -> str:
    """Return the URL of `RULES_PAGE`, or "" if it is unknown.

    The project has no fixed address, and users may run a fork. The GitHub action knows where it came from,
    and sets `KAGENT_RENDER_SOURCE_URL`. That goes into Markdown and HTML, so only a plain URL counts.
    """
    base = os.environ.get("KAGENT_RENDER_SOURCE_URL", "")
    return f"{base.rstrip('/')}/{RULES_PAGE}" if _URL.fullmatch(base) else ""


def suggest_explanation(rule: str) -> str:
    """Return the last line of a review that has a risk under `rule`."""
    if page := find_rules_url():
        return f"To learn what a rule means, see {page}#{rule}"
    return f"To learn what a rule means, run `kagent-render diff --explain {rule}`"


def explain_rule(rule: str, width: int | None = None) -> str:
    """Return a rule's section of `RULES_PAGE`, of which `make golden` puts a copy into the package.

    With a `width` in columns, its paragraphs are wrapped to fit. The examples always keep their lines.
    """
    page = files("kagent_render.review.report").joinpath("risk.txt").read_text(encoding="utf-8")
    section = page.partition(f"\n## {rule}\n")[2].partition("\n## ")[0]
    # A terminal has no use for links to other pages, or for Markdown's fences and emphasis.
    section = re.sub(r"\[([^\[\]]+)\]\(\S+?\)", r"\1", section)
    section = re.sub(r"@@ (\w+) @@", r"\1:", section)
    # Between the fences, prose and examples alternate.
    parts = re.split(r"```\w*\n", section.replace("**", ""))
    if width:
        parts[::2] = [_wrap_prose(prose, width) for prose in parts[::2]]
    return "".join(parts).strip()


def _wrap_prose(prose: str, width: int) -> str:
    """Wrap Markdown paragraphs and list items again, for another width than that of their source."""
    # A line continues the one before it, unless either is empty or it starts a list item.
    joined = re.sub(r"(?<=\S)\n(?!- ) *(?=\S)", " ", prose)
    wrapper = textwrap.TextWrapper(width, break_long_words=False, break_on_hyphens=False)
    paragraphs = []
    for paragraph in joined.split("\n"):
        wrapper.subsequent_indent = "  " if paragraph.startswith("- ") else ""
        paragraphs.append(wrapper.fill(paragraph))
    return "\n".join(paragraphs)
