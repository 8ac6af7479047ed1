"""Stand-ins for what a page asks its reader to bring, such as a model or a registry."""

from __future__ import annotations

from collections.abc import Callable

from tests.docs.shell import Shell

SERVICES: dict[str, Callable[[Shell], None]] = {}
"""For each page that needs something, the function that provides it before the page's first step."""
