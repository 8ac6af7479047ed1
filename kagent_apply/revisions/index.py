"""The index of committed revisions: answers from a view, while one thread reads commits and replaces it.

Has Substrate make the ActorTemplates of revisions, again and again until they are ready.

Which repository a setting names: a folder of this machine, or a URL.
"""

from __future__ import annotations

import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final, Protocol
from urllib.parse import unquote, urlsplit

from kagent_apply.model.errors import (
    DriverDeniedError,
    DriverError,
    DriverRejectedError,
    DriverUnavailableError,
)
from kagent_apply.revisions.reader import CommitReader, CommitSnapshot, PairEntry
from kagent_apply.revisions.status import (
    NOT_PREPARED_YET,
    EventReporter,
    IndexView,
    NotServed,
    PairStatus,
    PairView,
)
from kagent_apply.revisions.verified import ServedRevision
from kagent_render.git.errors import RefError
from kagent_render.net import redact_url

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence
    from urllib.parse import SplitResult

    from kagent_apply.model.instance import AgentName, PreparedRevision
    from kagent_apply.revisions.status import RevisionEvent
    from kagent_apply.revisions.verified import RevisionCache, VerifiedRevision
    from kagent_render.git.objects import Repository


PREPARE_SECONDS: Final = 30.0
"""How long one revision's ActorTemplates are waited for at a time."""

_WAIT_HINT: Final = "wait until it is prepared, and ask for the same again"
_REF_NOT_READ: Final = "the ref has not been read since the start"

PREPARE_WORKERS: Final = 4
"""How many revisions are prepared at once."""

INITIAL_RETRY_SECONDS: Final = 1.0
MAX_RETRY_SECONDS: Final = 60.0
"""Seconds before the first and between the later tries, each twice as long as the one before."""

OUTAGE_THRESHOLD: Final = 3
"""After so many failures in a row, Substrate is taken to be away, and the other pairs wait as well."""

_HTTP_SCHEMES: Final = ("http", "https")
_SSH_OR_HELPER_URL: Final = re.compile(r"[^/:]+:(?!//)")
"""`user@host:path` and `helper::address`, for which Git starts other programs."""

_LOCATION_HINT: Final = "use an `https://` URL, or a clone on this machine"


class RevisionIndex:
    """Implements `Revisions` over one ref; a pair serves its newest revision that is good and ready.

    What served when the last process ended serves from the start. `serving`, `pairs` and `problem` may be
    called from any thread, `refresh` and `run` from one at a time; `on_event` is called in that thread,
    and may not raise.
    """

    def __init__(
        self,
        repository: Repository,
        driver: RevisionPreparer,
        cache: RevisionCache,
        on_event: Callable[[RevisionEvent], None] = lambda _: None,
        *,
        clock: Callable[[], float] = time.monotonic,
        prepare_seconds: float = PREPARE_SECONDS,
    ) -> None:
        self._repository = repository
        self._reader = CommitReader(repository)
        self._readiness = ReadinessTracker(driver, clock, prepare_seconds)
        self._cache = cache
        self._reporter = EventReporter(on_event)
        self._clock = clock
        self._served: dict[AgentName, ServedRevision] = dict(cache.load())
        self._snapshot = CommitSnapshot(
            "", {agent: _entry_from_cache(agent, found) for agent, found in self._served.items()}
        )
        self._view = IndexView({agent: self._pair_view(agent) for agent in self._snapshot.pairs})
        self._loading = threading.Lock()
        self._wake = threading.Event()
        self._refresh_requested = False
        self._retry_requested = False
        self._stopped = False

    def serving(self, agent: AgentName) -> PreparedRevision | NotServed:
        """What a new instance of an agent is created from."""
        view = self._view
        pair = view.pairs.get(agent)
        if pair is not None and pair.serving is not None:
            return pair.serving
        name = f"{agent.namespace}/{agent.harness}/{agent.agent_template}"
        if pair is not None:
            problem = pair.status.problem or NOT_PREPARED_YET
            hint = _WAIT_HINT if pair.pending else "correct that, and commit it"
            return NotServed(
                f"no revision of `{name}` serves: {problem}", hint, unknown=problem == NOT_PREPARED_YET
            )
        if not view.commit:
            # Callers need not know where the repository is, which the ref's own problem says.
            hint = "see in `revisions` why, and try again"
            return NotServed(f"no revision of `{name}` serves: {_REF_NOT_READ}", hint, unknown=True)
        return NotServed(
            f"no revision of `{name}` is committed at the ref that is served",
            "check the names, or render the pair and commit its output",
        )

    def pairs(self, namespace: str | None = None) -> Sequence[PairStatus]:
        """Every pair, or those of one namespace, by namespace, Harness and template."""
        found = [pair.status for pair in self._view.pairs.values()]
        chosen = [status for status in found if namespace in (None, status.agent.namespace)]
        return sorted(chosen, key=lambda status: _sort_key(status.agent))

    def problem(self) -> str:
        """Why the ref itself could not be read when it was last tried; empty if it could."""
        return self._view.problem

    @property
    def commit(self) -> str:
        """The full id of the newest commit that was read; empty before the first."""
        return self._view.commit

    @property
    def is_loaded(self) -> bool:
        """Whether a commit was read since the start, or something serves that served before."""
        return bool(self._view.commit or self._view.pairs)

    def refresh(self) -> None:
        """Read the ref once, and try whatever is due to be prepared; nothing that it meets is raised."""
        with self._loading:
            self._read_ref()
            self._prepare()
            self._reporter.report_initial_sync(self._view.pairs, self._view.commit)

    def run(self, poll_seconds: float) -> None:
        """Refresh every so many seconds, and sooner after `poke`, until `stop`."""
        next_poll = self._clock()
        while not self._stopped:
            self._wake.clear()
            if self._clock() >= next_poll or self._refresh_requested:
                self._refresh_requested = False
                next_poll = self._clock() + poll_seconds
                self.refresh()
            else:
                with self._loading:
                    self._prepare()
            due = self._readiness.next_due()
            until = next_poll if due is None else min(next_poll, due)
            self._wake.wait(max(0.0, until - self._clock()))

    def request_refresh(self) -> None:
        """Have `run` read the ref now."""
        self._refresh_requested = True
        self._wake.set()

    def retry(self) -> None:
        """Have `run` try now what is not ready: what it waits for, or what it was refused for, changed."""
        self._retry_requested = True
        self._wake.set()

    def stop(self) -> None:
        """Let `run` end once it has done what it is at."""
        self._stopped = True
        self._wake.set()

    def _read_ref(self) -> None:
        try:
            tip = self._repository.tip()
            if tip.id != self._snapshot.commit or not self._snapshot.complete:
                self._apply_snapshot(self._reader.read(tip, self._snapshot))
        except RefError as error:
            self._set_ref_problem(str(error))
        except Exception as error:  # the loader outlives what no reader foresaw
            self._set_ref_problem(f"reading the ref failed unexpectedly with `{type(error).__name__}`")
        else:
            self._view = IndexView(self._view.pairs, self._view.commit)
            self._reporter.report_ref_read(self._snapshot.commit)

    def _set_ref_problem(self, problem: str) -> None:
        self._view = IndexView(self._view.pairs, self._view.commit, problem)
        self._reporter.report_ref_problem(problem)

    def _apply_snapshot(self, snapshot: CommitSnapshot) -> None:
        """Go over to another reading; what it no longer lists is withdrawn."""
        before, is_new = self._view, snapshot.commit != self._snapshot.commit
        self._snapshot = snapshot
        for agent in list(self._served):
            if agent not in snapshot.pairs or snapshot.pairs[agent].withdrawn:
                del self._served[agent]
                self._update_cache(partial(self._cache.remove, agent))
        for found in snapshot.pairs.values():
            self._promote(found)
        pairs = {agent: self._pair_view(agent) for agent in snapshot.pairs}
        self._view = IndexView(pairs, snapshot.commit, before.problem)
        if is_new:
            self._reporter.report_commit(snapshot.commit, len(pairs))
        self._reporter.report_listing_problems(snapshot.listing_problems, snapshot.commit)
        self._reporter.report_withdrawn(before.pairs.keys() - pairs.keys(), snapshot.commit)
        self._reporter.report_pairs(pairs)

    def _prepare(self) -> None:
        """Try what is due; each pair that became ready serves before the next ones are waited for."""
        if self._retry_requested:
            self._retry_requested = False
            self._readiness.reset_backoff()
        wanted = {
            agent: found.candidate.revision
            for agent, found in self._snapshot.pairs.items()
            if found.candidate is not None
        }
        for agent in self._readiness.prepare_due(wanted, self._snapshot.commit):
            self._promote(self._snapshot.pairs[agent])
            before, changed = self._view, {agent: self._pair_view(agent)}
            self._view = IndexView({**before.pairs, **changed}, before.commit, before.problem)
            self._reporter.report_pairs(changed)
            if self._stopped:
                return

    def _promote(self, found: PairEntry) -> None:
        """Have the candidate of a pair serve if it is ready; its labels may be all that is new."""
        if found.candidate is None or not self._is_ready(found.agent, found.candidate):
            return
        served = ServedRevision(found.root, found.candidate)
        if self._served.get(found.agent) != served:
            self._served[found.agent] = served
            self._update_cache(partial(self._cache.save, found.agent, served))

    def _is_ready(self, agent: AgentName, candidate: VerifiedRevision) -> bool:
        attempt = self._readiness.attempt(agent, candidate.revision.revision)
        return attempt is not None and attempt.ready

    def _update_cache(self, change: Callable[[], None]) -> None:
        try:
            change()
        except OSError as error:
            self._reporter.report_cache_error(error.strerror or type(error).__name__)

    def _pair_view(self, agent: AgentName) -> PairView:
        found, served = self._snapshot.pairs[agent], self._served.get(agent)
        serving = served.committed.revision if served else None
        return PairView(
            PairStatus(
                agent,
                serving.revision if serving else "",
                found.committed,
                self._snapshot.commit,
                found.problem or self._not_ready_reason(found),
            ),
            serving,
            pending=not found.problem and not self._is_rejected(found),
        )

    def _is_rejected(self, found: PairEntry) -> bool:
        candidate = found.candidate
        attempt = self._readiness.attempt(found.agent, candidate.revision.revision) if candidate else None
        return attempt is not None and attempt.rejected

    def _not_ready_reason(self, found: PairEntry) -> str:
        """Why the candidate is not ready; empty where it is."""
        assert found.candidate is not None
        attempt = self._readiness.attempt(found.agent, found.candidate.revision.revision)
        if attempt is not None and attempt.ready:
            return ""
        return (attempt.problem if attempt else "") or NOT_PREPARED_YET


def _entry_from_cache(agent: AgentName, served: ServedRevision) -> PairEntry:
    return PairEntry(agent, served.root, "", served.committed, _REF_NOT_READ)


def _sort_key(agent: AgentName) -> tuple[str, str, str]:
    return agent.namespace, agent.harness, agent.agent_template


class RevisionPreparer(Protocol):
    """The part of the compute port that is used here."""

    def prepare(self, revision: PreparedRevision, timeout: float) -> bool:
        """As `Compute.prepare`."""
        ...


@dataclass(frozen=True, slots=True)
class Attempt:
    """How far a revision is: ready, or `problem` says why not; `due` is when it is tried again, if ever."""

    revision: str
    commit: str
    tries: int = 0
    due: float = 0.0
    ready: bool = False
    rejected: bool = False
    problem: str = ""


class ReadinessTracker:
    """The last attempt for each pair; used by the thread that loads."""

    def __init__(self, driver: RevisionPreparer, clock: Callable[[], float], timeout: float) -> None:
        self._driver = driver
        self._clock = clock
        self._timeout = timeout
        self._attempts: dict[AgentName, Attempt] = {}
        self._paused_until = 0.0
        self._outages = 0

    def attempt(self, agent: AgentName, revision: str) -> Attempt | None:
        """The last attempt for a pair's revision; None before the first."""
        attempt = self._attempts.get(agent)
        return attempt if attempt is not None and attempt.revision == revision else None

    def prepare_due(self, wanted: Mapping[AgentName, PreparedRevision], commit: str) -> Iterator[AgentName]:
        """Try all that are due, several at once; gives each pair as soon as its attempt ended.

        A refusal holds until there is another commit. Pairs that are not wanted are forgotten.
        """
        self._attempts = {agent: attempt for agent, attempt in self._attempts.items() if agent in wanted}
        now = self._clock()
        if now < self._paused_until:
            return
        waiting = [
            (agent, revision, before)
            for agent, revision in wanted.items()
            if (before := self._due_attempt(agent, revision.revision, commit, now)) is not None
        ]
        waiting.sort(key=lambda each: each[2].due)
        with ThreadPoolExecutor(PREPARE_WORKERS, thread_name_prefix="prepare") as pool:
            yield from self._run(pool, waiting)

    def reset_backoff(self) -> None:
        """Have all that are not ready be due, also what was refused: what that was for may be gone."""
        self._attempts = {
            agent: attempt
            if attempt.ready
            else Attempt(attempt.revision, attempt.commit, problem=attempt.problem)
            for agent, attempt in self._attempts.items()
        }

    def next_due(self) -> float | None:
        """When there is something to try again; None where there is not."""
        times = [
            attempt.due for attempt in self._attempts.values() if not attempt.ready and not attempt.rejected
        ]
        return max(min(times), self._paused_until) if times else None

    def _due_attempt(self, agent: AgentName, revision: str, commit: str, now: float) -> Attempt | None:
        """The attempt to go on from where one is due."""
        known = self.attempt(agent, revision)
        if known is None:
            known = self._attempts[agent] = Attempt(revision, commit)
        if known.rejected and known.commit != commit:
            return Attempt(revision, commit)
        return known if not known.ready and not known.rejected and known.due <= now else None

    def _run(
        self, pool: ThreadPoolExecutor, waiting: list[tuple[AgentName, PreparedRevision, Attempt]]
    ) -> Iterator[AgentName]:
        failures = 0
        for start in range(0, len(waiting), PREPARE_WORKERS):
            batch = waiting[start : start + PREPARE_WORKERS]
            outcomes = pool.map(partial(self._try_prepare), [revision for _, revision, _ in batch])
            for (agent, _, before), (outcome, unreachable) in zip(batch, outcomes, strict=True):
                self._attempts[agent] = self._next_attempt(before, outcome)
                failures = failures + 1 if unreachable else 0
                yield agent
            if failures >= OUTAGE_THRESHOLD:
                self._pause_for_outage()
                return
        self._outages = 0

    def _try_prepare(self, revision: PreparedRevision) -> tuple[bool | DriverError, bool]:
        """What Substrate says, and whether it said nothing at all; in a thread of its own."""
        try:
            return self._driver.prepare(revision, self._timeout), False
        except DriverUnavailableError as error:
            return error, True
        except DriverError as error:
            return error, False
        except Exception as error:  # what a driver stumbles over stops no other revision
            name = type(error).__name__
            return DriverUnavailableError(f"it failed unexpectedly with `{name}`", "report this"), False

    def _next_attempt(self, before: Attempt, outcome: bool | DriverError) -> Attempt:
        if outcome is True:
            return Attempt(before.revision, before.commit, ready=True)
        if isinstance(outcome, DriverRejectedError):
            problem = f"Substrate refuses it: {outcome.message}"
            return Attempt(before.revision, before.commit, rejected=True, problem=problem)
        message = _describe_error(outcome) if isinstance(outcome, DriverError) else None
        due = self._clock() + retry_delay(before.tries)
        problem = message or "its ActorTemplates are not ready yet"
        return Attempt(before.revision, before.commit, before.tries + 1, due, problem=problem)

    def _pause_for_outage(self) -> None:
        self._paused_until = self._clock() + retry_delay(self._outages)
        self._outages += 1


def _describe_error(error: DriverError) -> str:
    """Why it is tried again; what is denied serves as soon as an operator changed what it is denied for."""
    verb = "does not let this service make it" if isinstance(error, DriverDeniedError) else "cannot be asked"
    return f"Substrate {verb}: {error.message}"


def retry_delay(tries: int) -> float:
    """The seconds to wait after so many earlier tries."""
    return min(MAX_RETRY_SECONDS, INITIAL_RETRY_SECONDS * 2.0 ** min(tries, 10))


def open_repository(location: str, ref: str) -> Repository:
    """The repository that a path or URL names, and one of its refs; raises ValueError with one sentence."""
    if _SSH_OR_HELPER_URL.match(location) and not Path(location).is_dir():
        raise ValueError(f"the repository is neither a folder here nor a URL: {_LOCATION_HINT}")
    if "://" not in location:
        return _local(Path(location), ref)
    try:
        parts = urlsplit(location)
    except ValueError:  # which may quote a password
        raise ValueError(f"the URL of the repository cannot be read: {_LOCATION_HINT}") from None
    if _is_file_url(parts):
        return _local(Path(unquote(parts.path)), ref)
    if parts.scheme not in _HTTP_SCHEMES:
        raise ValueError(f"`{redact_url(location)}` is of a kind that is not fetched from: {_LOCATION_HINT}")
    from kagent_render.git.remote import RemoteRepository

    return RemoteRepository(location, ref)


def is_local(location: str) -> bool:
    """Whether nobody has to answer for the repository to be read."""
    return local_path(location) is not None


def local_path(location: str) -> Path | None:
    """The folder that a path or a `file:` URL of this machine names; None for every other URL."""
    if "://" not in location:
        return Path(location)
    parts = urlsplit(location)
    return Path(unquote(parts.path)) if _is_file_url(parts) else None


def _is_file_url(parts: SplitResult) -> bool:
    return parts.scheme == "file" and parts.netloc in ("", "localhost")


def _local(path: Path, ref: str) -> Repository:
    from kagent_render.git.local import LocalRepository

    return LocalRepository(path, ref)
