"""Format artifact errors for snapshots."""

from __future__ import annotations

import re

from kagent_render.packages.errors import ArtifactError


def normalize(text: str) -> str:
    """Replace the ports and hashes that vary between runs."""
    return re.sub(r"\b[0-9a-f]{12,}\b", "HASH", re.sub(r"127\.0\.0\.1:\d+", "HOST", text))


def describe(error: ArtifactError) -> str:
    """Return an error's reason, message and hint on one line."""
    hint = f" (hint: {error.hint})" if error.hint else ""
    return normalize(f"{error.reason.value}: {error.message}{hint}")
