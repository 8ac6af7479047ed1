"""Write the lines around the blocks of a review: the verdict above, and the revisions and footer below.

There are three verdicts: no lock changed, agents change and no risk was found, or there are risks. None says
that access is the same, because the review sees only locks.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kagent_render.common.diagnostics.wording import plural
from kagent_render.review.locks.risks import Rule
from kagent_render.review.model import Review, abbreviate_revision

UNCOVERED_HEADING: Final = (
    "Not reviewed: these files changed and may concern the agents, but no lock covers them"
)
_MAX_UNCOVERED: Final = 20


def format_verdict(review: Review) -> str:
    """Summarize a review in one line. It has no text from manifests, so it needs no escaping."""
    if review.is_of_cluster:
        return _summarize_drift(review)
    if not review.differs:
        return f"No lock changed: {plural(review.unchanged, 'agent')} unchanged"
    parts = list(_summarize_findings(review)) or ["No risk found"]
    at_risk = {agent for finding in review.findings for agent in finding.agents}
    others = [agent for agent in review.agents if agent.name not in at_risk]
    if removed := sum(agent.head is None for agent in others):
        parts.append(f"{plural(removed, 'agent')} removed")
    if added := sum(agent.base is None for agent in others):
        parts.append(plural(added, "new agent"))
    if changed := len(others) - removed - added:
        noun = "other agent" if at_risk else "agent"
        parts.append(plural(changed, f"{noun} changes", f"{noun}s change"))
    return " · ".join(parts)


def _summarize_drift(review: Review) -> str:
    if not review.differs:
        return f"No drift: the cluster has the same {plural(review.unchanged, 'rendered agent')} as Git"
    risks, agents = plural(len(review.findings), "risk"), plural(len(review.agents), "agent")
    return f"The cluster differs from Git: {risks}, {agents}"


def _summarize_findings(review: Review) -> Iterator[str]:
    # Forgetting to render fails the gate, but it is not an edit that anybody needs to approve.
    risks = [finding for finding in review.findings if finding.rule != Rule.STALE]
    if risks:
        blocks = [block for block in review.blocks if {risk.rule for risk in block.findings} - {Rule.STALE}]
        text = plural(len(blocks), "risky edit")
        if agents := {agent for risk in risks for agent in risk.agents}:
            text += f" for {plural(len(agents), 'agent')}"
        yield f"{text} ({', '.join(dict.fromkeys(risk.rule for risk in risks))})"
    if len(risks) < len(review.findings):
        yield "the rendered output is stale" if risks else "The rendered output is stale"


def list_uncovered(review: Review) -> list[str]:
    """Return the lines below `UNCOVERED_HEADING`."""
    excess = len(review.uncovered) - _MAX_UNCOVERED
    if excess <= 1 or review.is_verbose:
        return list(review.uncovered)
    return [*review.uncovered[:_MAX_UNCOVERED], f"and {excess} more, which -v lists"]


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
