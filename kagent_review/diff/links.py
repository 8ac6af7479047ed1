"""Point readers to the page that explains each rule."""

from __future__ import annotations

import os
import re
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
