"""Write the lines around the blocks of a review: the verdict above, and the revisions and footer below."""

from __future__ import annotations

from kagent_render.common.diagnostics.wording import plural
from kagent_render.review.model import RISK, Review, abbreviate_revision


def format_verdict(review: Review) -> str:
    """Summarize a review in one line, which has no text from manifests."""
    parts, risky = [], {agent for finding in review.findings for agent in finding.agents}
    if review.findings:
        edits = plural(sum(RISK in block.marks for block in review.blocks), "risky edit")
        rules = ", ".join(dict.fromkeys(finding.rule for finding in review.findings))
        parts.append(
            f"{edits} for {plural(len(risky), 'agent')} ({rules})" if risky else f"{edits} ({rules})"
        )
    elif review.differs:
        parts.append("No risk found")
    others = [agent for agent in review.agents if agent.name not in risky]
    if removed := sum(agent.head is None for agent in others):
        parts.append(f"{plural(removed, 'agent')} removed")
    if added := sum(agent.base is None for agent in others):
        parts.append(plural(added, "new agent"))
    if changed := len(others) - removed - added:
        parts.append(plural(changed, "agent changes", "agents change"))
    return " · ".join(parts) or f"No lock changed: {plural(review.unchanged, 'agent')} unchanged"


def list_revisions(review: Review) -> list[str]:
    """Return a line with the old and the new revision of each changed agent."""
    return [
        f"{name}: {abbreviate_revision(base)} → {abbreviate_revision(head)}"
        for name, base, head in review.agents
    ]


def format_footer(review: Review) -> str:
    """Say what was compared."""
    note = " · the merge base is missing from this clone" if review.base.lacks_merge_base else ""
    return f"{review.base} → {review.head}{note}"
