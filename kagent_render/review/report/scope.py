"""Say what a review covers: the versions that it compared, and the changed files that it could not judge."""

from __future__ import annotations

from typing import Final

from kagent_render.review.model import Review

_MAX_UNCOVERED: Final = 20


def introduce_uncovered(review: Review) -> str:
    """Return the heading above what a review could not judge."""
    if review.is_of_cluster:
        return "Not compared: these objects may have changed in the cluster"
    return "Not reviewed: these files changed and may concern the agents, but no lock covers them"


def list_uncovered(review: Review) -> list[str]:
    """Return the lines below that heading."""
    paths = list(review.uncovered)
    if len(paths) <= _MAX_UNCOVERED + 1 or review.is_verbose:
        return paths
    return [*paths[:_MAX_UNCOVERED], f"and {len(paths) - _MAX_UNCOVERED} more, which -v lists"]


def format_footer(review: Review) -> str:
    """Say what was compared."""
    note = " · the merge base is missing from this clone" if review.base.lacks_merge_base else ""
    return f"{review.base} → {review.head}{note}"
