"""What the rest asks of the committed revisions.

What the index answers from: an immutable view, which is replaced and never changed.

What happens to the committed revisions, for logs and metrics.

Tells of changes, each once, and of every time that the ref was read.
"""

from __future__ import annotations

from dataclasses import astuple, dataclass, field
from typing import TYPE_CHECKING, Final, Protocol

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from kagent_apply.model.instance import AgentName, PreparedRevision


NOT_PREPARED_YET: Final = "its ActorTemplates have not been asked for yet"
"""The problem of a pair for the moment between reading it and preparing it, which is nothing to tell of."""


@dataclass(frozen=True, slots=True)
class NotServed:
    """Why an agent has no revision that serves: one sentence, and what to do.

    `unknown` where nobody can tell yet: no commit was read since the start, or Substrate was not asked yet.
    """

    message: str
    hint: str
    unknown: bool = False


@dataclass(frozen=True, slots=True)
class PairStatus:
    """One pair: what serves, and what was committed.

    `serving` and `committed` are ids of revisions, empty where there is none or it cannot be read; `commit`
    is the full id of the newest commit that was read. `problem` says why that one's revision does not serve;
    empty if it does.
    """

    agent: AgentName
    serving: str
    committed: str
    commit: str
    problem: str = ""


class Revisions(Protocol):
    """The index of the pairs that are committed; it answers at once, also while a new commit is read."""

    def serving(self, agent: AgentName) -> PreparedRevision | NotServed:
        """What a new instance of an agent is created from."""
        ...

    def pairs(self, namespace: str | None = None) -> Sequence[PairStatus]:
        """Every pair, or those of one namespace, by namespace, Harness and template."""
        ...

    def problem(self) -> str:
        """Why the ref itself could not be read when it was last tried; empty if it could."""
        ...


@dataclass(frozen=True, slots=True)
class PairView:
    """A pair's status, and the revision that serves; None where none does.

    `waits` says that the problem, if there is one, may go by itself: the commit is as it should be.
    """

    status: PairStatus
    serving: PreparedRevision | None
    pending: bool = False


@dataclass(frozen=True, slots=True)
class IndexView:
    """All pairs; `commit` is empty until one was read, `problem` says why the ref cannot be."""

    pairs: Mapping[AgentName, PairView] = field(default_factory=dict)
    commit: str = ""
    problem: str = ""


@dataclass(frozen=True, slots=True)
class RevisionPromoted:
    """A pair began to serve a revision."""

    agent: AgentName
    revision: str
    commit: str


@dataclass(frozen=True, slots=True)
class PairProblem:
    """Why the newest commit's revision of a pair does not serve; empty: it does again."""

    agent: AgentName
    problem: str
    commit: str


@dataclass(frozen=True, slots=True)
class PairWithdrawn:
    """A pair that was there is no longer listed."""

    agent: AgentName
    commit: str


@dataclass(frozen=True, slots=True)
class RefProblem:
    """Why the ref could not be read; empty: it can be again."""

    problem: str


@dataclass(frozen=True, slots=True)
class RefRead:
    """The ref was read, whether or not it names another commit; told each time."""

    commit: str


@dataclass(frozen=True, slots=True)
class CommitRead:
    """Another commit was read, with so many pairs."""

    commit: str
    pairs: int


@dataclass(frozen=True, slots=True)
class ListingProblem:
    """Why a part of a commit does not say which pairs it has; those that are known there go on serving."""

    problem: str
    commit: str


@dataclass(frozen=True, slots=True)
class CacheWriteFailed:
    """What began to serve could not be kept for a restart, or what was withdrawn not forgotten."""

    problem: str


@dataclass(frozen=True, slots=True)
class InitialSyncDone:
    """Each pair of the first commit that was read was asked for once.

    So many of them serve what is committed. So many do not, of which the first is `example`.
    """

    commit: str
    current: int
    behind: int
    example: PairProblem | None


RevisionEvent = (
    RevisionPromoted
    | PairProblem
    | PairWithdrawn
    | RefProblem
    | RefRead
    | CommitRead
    | ListingProblem
    | CacheWriteFailed
    | InitialSyncDone
)


class EventReporter:
    """What was told so far of the ref and of every pair, so that only what is new is told."""

    def __init__(self, on_event: Callable[[RevisionEvent], None]) -> None:
        self._on_event = on_event
        self._serving: dict[AgentName, str] = {}
        self._problems: dict[AgentName, str] = {}
        self._listing_problems: frozenset[str] = frozenset()
        self._ref_problem = ""
        self._initial_sync_reported = False

    def report_ref_read(self, commit: str) -> None:
        """The ref was read, and names a commit."""
        self.report_ref_problem("")
        self._on_event(RefRead(commit))

    def report_commit(self, commit: str, pairs: int) -> None:
        """Another commit was read."""
        self._on_event(CommitRead(commit, pairs))

    def report_ref_problem(self, problem: str) -> None:
        """Whether the ref can be read."""
        if problem != self._ref_problem:
            self._ref_problem = problem
            self._on_event(RefProblem(problem))

    def report_listing_problems(self, problems: Iterable[str], commit: str) -> None:
        """The parts of a commit that cannot be listed."""
        before, self._listing_problems = self._listing_problems, frozenset(problems)
        for problem in sorted(self._listing_problems - before):
            self._on_event(ListingProblem(problem, commit))

    def report_pairs(self, pairs: Mapping[AgentName, PairView]) -> None:
        """What serves, and what does not."""
        for agent, pair in pairs.items():
            status = pair.status
            if status.serving and status.serving != self._serving.get(agent):
                self._serving[agent] = status.serving
                self._on_event(RevisionPromoted(agent, status.serving, status.commit))
            if status.problem not in (NOT_PREPARED_YET, self._problems.get(agent, "")):
                self._problems[agent] = status.problem
                self._on_event(PairProblem(agent, status.problem, status.commit))

    def report_withdrawn(self, agents: Iterable[AgentName], commit: str) -> None:
        """Pairs that are no longer listed."""
        for agent in agents:
            self._serving.pop(agent, None)
            self._problems.pop(agent, None)
            self._on_event(PairWithdrawn(agent, commit))

    def report_initial_sync(self, pairs: Mapping[AgentName, PairView], commit: str) -> None:
        """Whatever was due was asked for; only of the first commit since the start."""
        if self._initial_sync_reported or not commit:
            return
        self._initial_sync_reported = True
        behind = [pair.status for pair in pairs.values() if pair.status.problem]
        first = min(behind, key=lambda status: astuple(status.agent), default=None)
        example = PairProblem(first.agent, first.problem, commit) if first else None
        self._on_event(InitialSyncDone(commit, len(pairs) - len(behind), len(behind), example))

    def report_cache_error(self, reason: str) -> None:
        """The folder of what served last could not be changed."""
        self._on_event(CacheWriteFailed(f"the folder of what served last cannot be changed: {reason}"))
