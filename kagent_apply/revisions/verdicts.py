"""Say how far an agent's latest revision is, and what keeps it from being served.

A status combines the agent's entry in the source, its row in the database, the epochs and stops, and the
state of its ActorTemplates. All of those are in memory, so nothing here makes a remote call.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import Final, Protocol, runtime_checkable

from kagent_apply.model.instance import AgentAddress, AgentName, ObservedTemplate, PreparedRevision
from kagent_apply.model.stops import Stops
from kagent_apply.revisions.epochs import Epochs
from kagent_apply.revisions.rollout import Rollout
from kagent_apply.revisions.served import ServedRevisions
from kagent_apply.revisions.source import SourceSnapshot
from kagent_apply.revisions.status import Obstacle, PairStatus, Readiness, TemplateStatus
from kagent_apply.revisions.templates import RevisionPreparer

JUST_UNDONE: Final = "its stop has just been undone"


@runtime_checkable
class TemplateObserver(Protocol):
    """A driver that can report the UID and readiness of each ActorTemplate, as Substrate's driver does."""

    def observed_template(self, namespace: str, name: str) -> ObservedTemplate:
        """Return what `prepare` last saw of an ActorTemplate, without calling the backend."""
        ...

    def starts_cold(self, template_uid: str) -> bool:
        """Return whether an ActorTemplate's new actors seem to start cold, without calling the backend."""
        ...


class Verdicts:
    """Builds agents' statuses. `unread` is the problem of each agent until the source has been read."""

    def __init__(
        self, driver: RevisionPreparer, served: ServedRevisions, rollout: Rollout, epochs: Epochs, unread: str
    ) -> None:
        self._observer = driver if isinstance(driver, TemplateObserver) else None
        self._served = served
        self._rollout = rollout
        self._epochs = epochs
        self._unread = unread

    def describe(self, agent: AgentName, snapshot: SourceSnapshot) -> PairStatus:
        """Return an agent's status, in which a stop comes before any other problem."""
        status = self._describe_revision(agent, snapshot)
        stop = find_stop(agent, snapshot, self._epochs.stops)
        return _mark_stopped(status, stop) if stop else status

    def apply_stops(self, status: PairStatus, snapshot: SourceSnapshot, stops: Stops) -> PairStatus:
        """Correct a status from the last poll, given the `stops` that are in force now."""
        stop = find_stop(status.agent, snapshot, stops)
        was_stopped = status.obstacle is Obstacle.STOPPED
        if was_stopped and stop is None:
            return replace(
                status, problem=JUST_UNDONE, readiness=Readiness.UNKNOWN, obstacle=Obstacle.PENDING
            )
        if was_stopped or stop is None:
            return status
        # A parent may still serve an older revision that lacks the stopped sub-agent.
        if stop == status.agent.address or status.serving == status.committed:
            status = replace(status, serving="")
        return _mark_stopped(status, stop)

    def complete(self, status: PairStatus, commit: str) -> PairStatus:
        """Add what changes while polls skip an agent: the commit, and which templates start cold."""
        if status.commit != commit:
            status = replace(status, commit=commit)
        if self._observer is None:
            return status
        cold = [template.name for template in status.templates if self._observer.starts_cold(template.uid)]
        return replace(status, cold_templates=tuple(cold)) if cold else status

    def _describe_revision(self, agent: AgentName, snapshot: SourceSnapshot) -> PairStatus:
        """Combine an agent's row, its entry in the source and its ActorTemplates into a status."""
        found = snapshot.pairs.get(agent)
        row = self._served.rows.get(agent)
        serving = row.revision if row and not row.withdrawn else ""
        unusable = partial(PairStatus, agent, serving, "", snapshot.commit)
        if found is None:
            if row and (unreadable := snapshot.explain_absence(agent, row.root)):
                return unusable(unreadable, Readiness.INCOMPLETE)
            problem = "this replica has not seen the agent's lock yet" if snapshot.commit else self._unread
            return unusable(problem, Readiness.UNKNOWN)
        if found.candidate is None:
            return unusable(found.problem, Readiness.INVALID if found.is_final else Readiness.INCOMPLETE)

        revision = found.candidate.revision
        if problem := self._epochs.explain_withdrawal(revision):
            # If another lock has withdrawn the very revision that was served, its successor is on its way.
            was_served = row is not None and row.revision == revision.revision
            readiness = Readiness.INCOMPLETE if was_served else Readiness.INVALID
            return unusable(problem, readiness, obstacle=Obstacle.WITHDRAWN)
        readiness, problem = self._rollout.describe(revision)
        templates = tuple(self._describe_templates(revision, is_ready=readiness is Readiness.READY))
        # `Ready` promises that every replica can create an instance, and they all ask the database.
        if readiness is Readiness.READY and serving != revision.revision:
            readiness, problem = Readiness.UNKNOWN, "the revision has booted, but is not in the database yet"
        obstacle, problem = self._find_obstacle(revision, readiness, problem)
        return PairStatus(
            agent,
            serving,
            revision.revision,
            snapshot.commit,
            problem,
            readiness,
            found.candidate.capabilities,
            templates,
            revision.models,
            obstacle,
        )

    def _find_obstacle(
        self, revision: PreparedRevision, readiness: Readiness, problem: str
    ) -> tuple[Obstacle, str]:
        """Return what keeps a valid revision from being served, with `problem` or a clearer text."""
        if readiness in (Readiness.READY, Readiness.UNKNOWN):
            return Obstacle.PENDING, problem
        # The local backend pulls no image, so a placeholder is no problem there.
        if self._observer and (images := revision.placeholder_images()):
            advice = f"the digest of `{min(images)}` is a placeholder; set a real image, and render again"
            return Obstacle.PLACEHOLDER, f"{advice}; {problem}"
        if readiness is Readiness.QUEUED:
            return Obstacle.QUEUED, problem
        return Obstacle.REJECTED if readiness.is_final else Obstacle.PENDING, problem

    def _describe_templates(self, revision: PreparedRevision, *, is_ready: bool) -> Iterator[TemplateStatus]:
        for member in revision.members:
            # The local backend does not track ActorTemplates one by one, so each is as ready as its revision.
            seen = ObservedTemplate(ready=is_ready)
            if self._observer is not None:
                seen = self._observer.observed_template(revision.agent.namespace, member.actor_template)
            yield TemplateStatus(
                f"/{member.path}", member.actor_template, member.spec_digest, seen.uid, seen.ready
            )


def find_stop(agent: AgentName, snapshot: SourceSnapshot, stops: Stops) -> AgentAddress | None:
    """Return the stop that covers an agent's latest revision. A broken lock names no sub-agents."""
    found = snapshot.pairs.get(agent)
    if found is None or found.candidate is None:
        return stops.find(agent)
    return stops.find(agent, found.candidate.revision.templates.sub_agents)


def _mark_stopped(status: PairStatus, stop: AgentAddress) -> PairStatus:
    problem = f"an operator has stopped `{stop}`"
    # Undoing the stop has no fallback, so the operator must see whether the repair is usable.
    if status.readiness not in (Readiness.READY, Readiness.UNKNOWN):
        problem += f"; {status.problem}"
    return replace(status, problem=problem, readiness=Readiness.INVALID, obstacle=Obstacle.STOPPED)
