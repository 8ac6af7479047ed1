"""What the revision index needs from a source of revisions, which is a Git ref or a cluster.

`reader.py` implements `RevisionSource` for Git, and `controller/applied.py` does for a cluster. A snapshot
tells an agent that was removed from one that is merely invalid or unreadable, because only a removal may stop
the agent's previous revision from being served. It also states which agents have changed since the snapshot
before it, so that a poll can skip all others.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol

from kagent_apply.model.instance import AgentName
from kagent_apply.revisions.verified import VerifiedRevision


@dataclass(frozen=True, slots=True)
class PairEntry:
    """The result of reading one agent from a source.

    Attributes:
        root: The root directory of the agent's project.
        candidate: The verified revision, if the agent's files are valid.
        problem: Why the agent's files are invalid.
        is_final: False if the rest of a sync may end the problem.
    """

    agent: AgentName
    root: str
    candidate: VerifiedRevision | None
    problem: str = ""
    is_final: bool = True


class Changes(NamedTuple):
    """The `agents` that may have been added, edited or removed between two snapshots.

    If `covers_all`, the source cannot tell, and `agents` has every agent of either snapshot. Even one that
    both lack may then have changed, from unreadable to removed.
    """

    agents: frozenset[AgentName]
    covers_all: bool


@dataclass(frozen=True, slots=True)
class SourceSnapshot:
    """All agents in a commit, or in the cluster at one moment.

    Attributes:
        pairs: The agents.
        complete: False if a Git object or a namespace was unreadable, and a retry may help.
        explain_absence: Given an agent that `pairs` lacks and its project's directory, says what could not
            be read. It returns None if the agent is really gone.
        changed: The agents that were added, edited or removed since the snapshot of `previous_commit`.
    """

    commit: str
    pairs: Mapping[AgentName, PairEntry]
    complete: bool = True
    listing_problems: tuple[str, ...] = ()
    explain_absence: Callable[[AgentName, str | None], str | None] = lambda _agent, _root: None
    previous_commit: str = ""
    changed: frozenset[AgentName] = frozenset()

    def list_changes(self, earlier: SourceSnapshot) -> Changes:
        """Return what the source states about the changes since an `earlier` snapshot."""
        were_both_read = bool(earlier.commit) and earlier.complete and self.complete
        if were_both_read and self.listing_problems == earlier.listing_problems:
            if self.commit == earlier.commit:
                return Changes(frozenset(), covers_all=False)
            if self.previous_commit == earlier.commit:
                return Changes(self.changed, covers_all=False)
        return Changes(frozenset(earlier.pairs).union(self.pairs), covers_all=True)

    def is_removed(self, agent: AgentName, root: str | None) -> bool:
        """Return whether an agent is gone, and not merely unreadable. `root` is its project, if known."""
        return bool(self.commit) and agent not in self.pairs and not self.explain_absence(agent, root)


class RevisionSource(Protocol):
    """Where the server finds revisions: in a Git ref or in a cluster. `name` is used in messages."""

    name: str
    key: str
    """Identifies the source's served revisions in the database."""
    pause_seconds: float
    """How long a requested poll waits, so that a burst of changes or finished boots causes only one."""

    def may_serve(self, agent: AgentName) -> bool:
        """Return whether this server may create instances of an agent that the database lists."""
        ...

    def is_latest(self, snapshot: SourceSnapshot, /) -> bool:
        """Look at the source again, and return False if it has moved on from a snapshot. Raises RefError."""
        ...

    def confirm(self, agents: Sequence[AgentName]) -> Iterable[AgentName]:
        """Return those of one namespace's `agents` of which the last poll did not read an outdated copy.

        Unlike the other methods, any thread may call this.
        """
        ...

    def poll(self, before: SourceSnapshot) -> SourceSnapshot:
        """Return the current agents, or the previous result `before` if nothing changed. Raises RefError."""
        ...

    def log_loaded(self, snapshot: SourceSnapshot, before: SourceSnapshot, /) -> None:
        """Log that the server has switched from `before` to a new result of `poll`."""
        ...
