"""Lead readers to the explanation of each rule, on the web or in the terminal.

A review names the rule behind each risk, such as `[egress]`. In a pull request, we link that name to the
documentation. Where we do not know the documentation's address, we suggest `diff --explain egress`, which
prints the same text from a copy inside the package.
"""

from __future__ import annotations

import os
import re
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


def explain_rule(rule: str) -> str:
    """Return a rule's section of `RULES_PAGE`, of which `make golden` puts a copy into the package."""
    page = files("kagent_review.diff").joinpath("risk.txt").read_text(encoding="utf-8")
    section = page.partition(f"\n## {rule}\n")[2].partition("\n## ")[0]
    # A terminal has no use for links to other pages, or for Markdown's fences and emphasis.
    section = re.sub(r"\[([^\[\]]+)\]\(\S+?\)", r"\1", section)
    section = re.sub(r"@@ (\w+) @@", r"\1:", section)
    return re.sub(r"```\w*\n|\*\*", "", section).strip()
