"""Convert a review to the JSON that `diff -o json` prints."""

from __future__ import annotations

from typing import Any

from kagent_render.review.model import JSON_VERSION, Review
from kagent_render.review.report.verdict import format_verdict


def review_to_json(review: Review) -> dict[str, Any]:
    """Convert a review to JSON data. Unchanged agents appear only as a count."""
    return {
        "version": JSON_VERSION,
        "verdict": format_verdict(review),
        "differs": review.differs,
        "risky": review.is_risky,
        "risks": [finding.to_json() for finding in review.findings],
        "base": {"name": review.base.name, "commit": review.base.commit},
        "head": {"name": review.head.name, "commit": review.head.commit},
        "agents": [agent._asdict() for agent in review.agents],
        "edits": [
            {
                "object": block.title,
                "agents": block.agents,
                "field": line.name,
                "before": line.old,
                "after": line.new,
                "lines": [text for patch in line.patches for text in patch.lines],
            }
            for block in review.blocks
            for line in block.fields
        ],
        "unchanged": review.unchanged,
    }
