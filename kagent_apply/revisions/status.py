"""The `Revisions` protocol, pair statuses, and the events emitted for logs and metrics."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import astuple, dataclass, field
from typing import Final, Protocol

from kagent_apply.model.instance import AgentName, PreparedRevision

NOT_PREPARED_YET: Final = "the ActorTemplates have not been prepared yet"
"""A pair's status between being read and the first prepare attempt. It is not reported as an event."""


@dataclass(frozen=True, slots=True)
class NotServed:
    """The reason an agent has no revision to serve.

    `unknown` is true if the server has not yet read the ref or tried to prepare the revision.
    """

    message: str
    hint: str
    unknown: bool = False


@dataclass(frozen=True, slots=True)
class PairStatus:
    """A pair's served and committed revisions.

    `serving` and `committed` are revision digests, or empty if there is no valid revision. `commit` is the
    last commit read. `problem` explains why the committed revision is not served, and is empty otherwise.
    """

    agent: AgentName
    serving: str
    committed: str
    commit: str
    problem: str = ""


class Revisions(Protocol):
    """Non-blocking queries for the committed revisions."""

    def serving(self, agent: AgentName) -> PreparedRevision | NotServed:
        """Return the revision for new instances of an agent, or the reason there is none."""
        ...

    def pairs(self, namespace: str | None = None) -> Sequence[PairStatus]:
        """Return the status of each pair, sorted by name and optionally filtered by namespace."""
        ...

    def problem(self) -> str:
        """Return the error from the last attempt to read the ref, or an empty string."""
        ...


@dataclass(frozen=True, slots=True)
class PairView:
    """A pair's status and the revision that is served for it.

    `pending` is true if the pair's problem, if it has one, can go away without a new commit.
    """

    status: PairStatus
    serving: PreparedRevision | None
    pending: bool = False


@dataclass(frozen=True, slots=True)
class IndexView:
    """An immutable record of every pair's status. `problem` is the last error from reading the Git ref."""

    pairs: Mapping[AgentName, PairView] = field(default_factory=dict)
    commit: str = ""
    problem: str = ""


@dataclass(frozen=True, slots=True)
class RevisionPromoted:
    """A revision is now used for new instances of a pair."""

    agent: AgentName
    revision: str
    commit: str


@dataclass(frozen=True, slots=True)
class PairProblem:
    """A pair's committed revision cannot be served. An empty `problem` means it has recovered."""

    agent: AgentName
    problem: str
    commit: str


@dataclass(frozen=True, slots=True)
class PairWithdrawn:
    """A pair was removed from the repository."""

    agent: AgentName
    commit: str


@dataclass(frozen=True, slots=True)
class RefProblem:
    """The ref cannot be read. An empty `problem` means it has recovered."""

    problem: str


@dataclass(frozen=True, slots=True)
class RefRead:
    """The ref was polled successfully, whether or not it moved."""

    commit: str


@dataclass(frozen=True, slots=True)
class CommitRead:
    """A new commit was loaded. `pairs` is the number of pairs in it."""

    commit: str
    pairs: int


@dataclass(frozen=True, slots=True)
class ListingProblem:
    """A project's or namespace's list of pairs is unreadable. Its previously known pairs are still served."""

    problem: str
    commit: str


@dataclass(frozen=True, slots=True)
class CacheWriteFailed:
    """The on-disk revision cache could not be updated."""

    problem: str


@dataclass(frozen=True, slots=True)
class InitialSyncDone:
    """The server has finished its first pass over the pairs after startup.

    `current` counts the pairs that serve their committed revision, and `behind` the rest. `example` describes
    the first pair that is behind.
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
    """Emits revision events, suppressing repeats of an unchanged status."""

    def __init__(self, on_event: Callable[[RevisionEvent], None]) -> None:
        self._on_event = on_event
        self._serving: dict[AgentName, str] = {}
        self._problems: dict[AgentName, str] = {}
        self._listing_problems: frozenset[str] = frozenset()
        self._ref_problem = ""
        self._initial_sync_reported = False

    def report_ref_read(self, commit: str) -> None:
        """Report a successful poll and clear any ref error."""
        self.report_ref_problem("")
        self._on_event(RefRead(commit))

    def report_commit(self, commit: str, pairs: int) -> None:
        """Report that a new commit was loaded."""
        self._on_event(CommitRead(commit, pairs))

    def report_ref_problem(self, problem: str) -> None:
        """Report the ref's error if it changed. An empty string reports recovery."""
        if problem != self._ref_problem:
            self._ref_problem = problem
            self._on_event(RefProblem(problem))

    def report_listing_problems(self, problems: Iterable[str], commit: str) -> None:
        """Report the projects and namespaces whose list of pairs is unreadable, omitting repeated errors."""
        before, self._listing_problems = self._listing_problems, frozenset(problems)
        for problem in sorted(self._listing_problems - before):
            self._on_event(ListingProblem(problem, commit))

    def report_pairs(self, pairs: Mapping[AgentName, PairView]) -> None:
        """Report the pairs whose served revision or problem changed."""
        for agent, pair in pairs.items():
            status = pair.status
            if status.serving and status.serving != self._serving.get(agent):
                self._serving[agent] = status.serving
                self._on_event(RevisionPromoted(agent, status.serving, status.commit))
            if status.problem not in (NOT_PREPARED_YET, self._problems.get(agent, "")):
                self._problems[agent] = status.problem
                self._on_event(PairProblem(agent, status.problem, status.commit))

    def report_withdrawn(self, agents: Iterable[AgentName], commit: str) -> None:
        """Report pairs that were removed."""
        for agent in agents:
            self._serving.pop(agent, None)
            self._problems.pop(agent, None)
            self._on_event(PairWithdrawn(agent, commit))

    def report_initial_sync(self, pairs: Mapping[AgentName, PairView], commit: str) -> None:
        """Report a summary of the first commit. Later calls do nothing."""
        if self._initial_sync_reported or not commit:
            return
        self._initial_sync_reported = True
        behind = [pair.status for pair in pairs.values() if pair.status.problem]
        first = min(behind, key=lambda status: astuple(status.agent), default=None)
        example = PairProblem(first.agent, first.problem, commit) if first else None
        self._on_event(InitialSyncDone(commit, len(pairs) - len(behind), len(behind), example))

    def report_cache_error(self, reason: str) -> None:
        """Report a failed write to the revision cache."""
        self._on_event(CacheWriteFailed(f"cannot update the revision cache: {reason}"))
