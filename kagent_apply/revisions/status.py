"""The `Revisions` protocol, agent statuses, and the events emitted for logs and metrics."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import astuple, dataclass, field
from typing import Protocol

from kagent_apply.model.instance import AgentName, PreparedRevision


def unready_templates_hint(target: str) -> str:
    """Return a hint with likely reasons why ActorTemplates stay unready. Substrate reports no reason."""
    causes = (
        "they were applied to the cluster, that Substrate's ServiceAccount (`ate-system/ate-api-server`) may"
        " `get` the Secrets that they use, that a WorkerPool matches their selector and has a free worker"
        if target == "ate.dev/v1alpha1"
        else "a WorkerPool matches their selector and has a worker with room for their CPU and memory limits,"
        " that Substrate can write to the snapshot location"
    )
    return f"if this persists, check that {causes}, and that the image and its command can start"


@dataclass(frozen=True, slots=True)
class NotServed:
    """The reason that an agent has no revision from which to create instances.

    `unknown` is true if it is too early to tell, because the server has not yet read the Git ref or checked
    the revision's ActorTemplates in Substrate.
    """

    message: str
    hint: str
    unknown: bool = False


@dataclass(frozen=True, slots=True)
class PairStatus:
    """The revision that new instances of an agent use (`serving`), and the one in Git (`committed`).

    Each is a digest, or empty if there is no valid revision. `commit` is the last commit read. If new
    instances cannot use the committed revision, `problem` says why. `untried` is true if the only problem is
    that the server has not yet checked the revision's ActorTemplates in Substrate.
    """

    agent: AgentName
    serving: str
    committed: str
    commit: str
    problem: str = ""
    untried: bool = False


class Revisions(Protocol):
    """Looks up which revision of each agent is served. Methods never wait for Git or Substrate."""

    def serving(self, agent: AgentName) -> PreparedRevision | NotServed:
        """Return the revision for new instances of an agent, or the reason there is none."""
        ...

    def pairs(self, namespace: str | None = None) -> Sequence[PairStatus]:
        """Return the status of each agent, sorted by name and optionally filtered by namespace."""
        ...

    def problem(self) -> str:
        """Return the error from the last attempt to read the ref, or an empty string."""
        ...


@dataclass(frozen=True, slots=True)
class PairView:
    """An agent's status and the revision that its new instances use.

    `pending` is false if the agent's files are invalid or Substrate rejected them. Waiting will not help
    then: the agent needs a new commit.
    """

    status: PairStatus
    serving: PreparedRevision | None
    pending: bool = False


@dataclass(frozen=True, slots=True)
class IndexView:
    """An immutable record of every agent's status. `problem` is the last error from reading the Git ref."""

    pairs: Mapping[AgentName, PairView] = field(default_factory=dict)
    commit: str = ""
    problem: str = ""


@dataclass(frozen=True, slots=True)
class RevisionPromoted:
    """A revision is now used for new instances of an agent."""

    agent: AgentName
    revision: str
    commit: str


@dataclass(frozen=True, slots=True)
class PairProblem:
    """An event: new instances cannot use an agent's committed revision, for the reason in `problem`.

    The event is sent again with an empty `problem` when the revision becomes usable.
    """

    agent: AgentName
    problem: str
    commit: str


@dataclass(frozen=True, slots=True)
class PairWithdrawn:
    """An agent was removed from the repository."""

    agent: AgentName
    commit: str


@dataclass(frozen=True, slots=True)
class RefProblem:
    """An event: reading the Git ref failed or, if `problem` is empty, works again."""

    problem: str


@dataclass(frozen=True, slots=True)
class RefRead:
    """An event: the Git ref was polled successfully, whether or not it had a new commit."""

    commit: str


@dataclass(frozen=True, slots=True)
class CommitRead:
    """A new commit was loaded. `pairs` is the number of agents in it."""

    commit: str
    pairs: int


@dataclass(frozen=True, slots=True)
class ListingProblem:
    """An event: the agents of a project or namespace cannot be listed. Known agents are still served."""

    problem: str
    commit: str


@dataclass(frozen=True, slots=True)
class CacheWriteFailed:
    """The on-disk revision cache could not be updated."""

    problem: str


@dataclass(frozen=True, slots=True)
class InitialSyncDone:
    """An event: the server has finished its first attempt to load all agents after startup.

    `current` counts the agents whose committed revision is ready for new instances, and `behind` counts the
    others. `example` gives the problem of one agent that is not ready.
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

    def report_ref_problem(self, problem: str) -> None:
        """Report a new or changed error in reading the Git ref. An empty `problem` reports recovery."""
        if problem != self._ref_problem:
            self._ref_problem = problem
            self._on_event(RefProblem(problem))

    def report_listing_problems(self, problems: Iterable[str], commit: str) -> None:
        """Report the projects and namespaces whose list of agents is unreadable, omitting repeated errors."""
        before, self._listing_problems = self._listing_problems, frozenset(problems)
        for problem in sorted(self._listing_problems - before):
            self._on_event(ListingProblem(problem, commit))

    def report_pairs(self, pairs: Mapping[AgentName, PairView]) -> None:
        """Report the agents whose served revision or problem changed."""
        for agent, pair in pairs.items():
            status = pair.status
            if status.serving and status.serving != self._serving.get(agent):
                self._serving[agent] = status.serving
                self._on_event(RevisionPromoted(agent, status.serving, status.commit))
            if not status.untried and status.problem != self._problems.get(agent, ""):
                self._problems[agent] = status.problem
                self._on_event(PairProblem(agent, status.problem, status.commit))

    def report_withdrawn(self, agents: Iterable[AgentName], commit: str) -> None:
        """Report agents that were removed."""
        for agent in agents:
            self._serving.pop(agent, None)
            self._problems.pop(agent, None)
            self._on_event(PairWithdrawn(agent, commit))

    def report_initial_sync(self, pairs: Mapping[AgentName, PairView], commit: str) -> None:
        """Report how many agents are ready after the first commit has been loaded. Do so only once."""
        if self._initial_sync_reported or not commit:
            return
        self._initial_sync_reported = True
        behind = [pair.status for pair in pairs.values() if pair.status.problem]
        first = min(behind, key=lambda status: astuple(status.agent), default=None)
        example = PairProblem(first.agent, first.problem, commit) if first else None
        self._on_event(InitialSyncDone(commit, len(pairs) - len(behind), len(behind), example))
