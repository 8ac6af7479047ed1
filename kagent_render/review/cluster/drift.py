"""Collect what the comparisons with a cluster find."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Final

from kagent_render.common.formats.document import Document
from kagent_render.review.changes import ChangeKind, EditedItem
from kagent_render.review.locks.risks import Rule
from kagent_render.review.model import SIGNS, AgentChange, Block, Finding, SideErrors, SideRef

CLUSTER: Final = SideRef("the cluster")
MISSING: Final = "is in Git, but missing from the cluster"


@dataclass
class Drift:
    """The differences between Git and a cluster.

    Attributes:
        agents: The agents that differ. `unchanged` counts those that were compared, and are the same.
        errors: Why some of the cluster's objects could not be read or compiled.
        not_compared: A line for each object of which we cannot say whether it differs.
        namespaces: Those that were read for kagent's controller. Rendered objects are read in all of them.
    """

    agents: list[AgentChange] = field(default_factory=list)
    blocks: list[Block] = field(default_factory=list)
    unchanged: int = 0
    errors: list[SideErrors] = field(default_factory=list)
    not_compared: set[str] = field(default_factory=set)
    namespaces: set[str] = field(default_factory=set)

    def add_difference(self, agents: list[str], kind: ChangeKind, document: Document, text: str) -> None:
        """Add a block about a whole object, which the cluster has added, changed or removed.

        Content that Git does not produce is a risk, because nobody has reviewed it. A missing object is only
        a difference, because it grants nothing.
        """
        item = EditedItem(document.ref.kind, document.ref.name or "", document.ref.namespace or "")
        block = Block(item, SIGNS[kind], agents=agents)
        if kind is ChangeKind.REMOVED:
            block.effects.append(text)
        else:
            identity = item, text, document.value.get("spec")
            block.findings.append(Finding(Rule.UNREVIEWED, text, "", 0, identity, tuple(agents)))
        self.blocks.append(block)


def mark_unreviewed(block: Block, lines: Collection[str]) -> None:
    """Make a risk of a block about an edit in the cluster, and mark some of its `lines` as the cause."""
    item = block.manifest
    finding = Finding(
        rule=Rule.UNREVIEWED,
        message="differs from Git, so nobody has reviewed it",
        file=item.file,
        line=item.line,
        identity=(item, [(edit.text, [patch.lines for patch in edit.patches]) for edit in block.edits]),
        agents=tuple(block.agents),
        fields=frozenset(lines),
    )
    block.findings.append(finding)
