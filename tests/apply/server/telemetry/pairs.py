"""A fake revision index."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from kagent_apply.model.errors import RefusedError, RpcReason
from kagent_apply.model.instance import AgentName, PreparedRevision
from kagent_apply.revisions.status import PairStatus


def pair(name: str, serving: str = "r2", committed: str = "r2", problem: str = "") -> PairStatus:
    """Build the status of a pair in the namespace `team`."""
    return PairStatus(AgentName("team", "python", name), serving, committed, "c0ffee", problem)


@dataclass
class Index:
    """An index with a fixed list of pairs."""

    listed: list[PairStatus] = field(default_factory=list)
    ref_problem: str = ""

    def serving(self, agent: AgentName) -> PreparedRevision:
        raise RefusedError(RpcReason.NO_REVISION_SERVES, "nothing serves", "commit something")

    def pairs(self, namespace: str | None = None) -> Sequence[PairStatus]:
        return [found for found in self.listed if namespace in (None, found.agent.namespace)]

    def problem(self) -> str:
        return self.ref_problem
