"""Share through the store which revision of each agent new instances use.

A sync replaces an agent's objects one at a time, so for a while the cluster has no complete revision of it. A
replica that was running remembers the previous one. One that starts meanwhile finds it in the store.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import partial

from kagent_apply.common.isolation import Item, ItemRunner, log_failures
from kagent_apply.model.instance import AgentName, PreparedRevision
from kagent_apply.store.interface import StoreError
from kagent_apply.store.sql import SqlStore


class ServedRevisions:
    """The served revisions in `namespaces`, or in all namespaces if that is empty.

    Attributes:
        forbidden: The namespaces that get no new instances, because the server may not read them.
    """

    def __init__(self, store: SqlStore, namespaces: Collection[str]) -> None:
        self._store = store
        self._namespaces = namespaces
        self._recorded: dict[AgentName, str] = {}
        self._runner = ItemRunner(log_failures("cannot record a served revision; will retry"))
        self.forbidden: Collection[str] = ()

    def find(self, agent: AgentName) -> PreparedRevision | None:
        """Return the revision that another replica serves, with its skills. Raises StoreError."""
        served = self._store.list_served(agent) if self._is_watched(agent) else []
        revision = self._store.revision(*served[0], with_skills=True) if served else None
        # A withdrawn revision stays recorded until its successor is ready.
        return None if revision is None or self._store.is_withdrawn(revision) else revision

    def record(self, ready: Sequence[PreparedRevision]) -> None:
        """Keep the `ready` revisions in place of their agents' earlier ones. Failures are logged."""
        for agent in set(self._recorded) - {revision.agent for revision in ready}:
            del self._recorded[agent]
        for revision in ready:
            # Repeating it would undo the work of a replica that has already seen a later sync.
            if not self.is_recorded(revision):
                self._runner.run(_name_object(revision.agent), partial(self._record, revision))

    def is_recorded(self, revision: PreparedRevision) -> bool:
        """Return whether `record` has finished storing a revision."""
        return self._recorded.get(revision.agent) == revision.revision

    def keep_only(self, applied: Collection[tuple[str, str]], unreadable: Collection[str]) -> None:
        """Release the revisions of agents whose PreparedRevision is not among the `applied` names.

        Nothing is released in the `unreadable` namespaces.
        """
        # The next poll tries again. Until the store is back, nobody can create an instance anyway.
        with suppress(StoreError):
            for agent, digest in self._store.list_served():
                is_visible = self._is_watched(agent) and agent.namespace not in unreadable
                if is_visible and _name_object(agent) not in applied:
                    self._store.release_served(agent, digest)

    def _record(self, revision: PreparedRevision) -> None:
        digests = {digest for _, digest in self._store.list_served(revision.agent)}
        if revision.revision not in digests:
            self._store.hold_served(revision)
        for earlier in digests - {revision.revision}:
            self._store.release_served(revision.agent, earlier)
        self._recorded[revision.agent] = revision.revision

    def _is_watched(self, agent: AgentName) -> bool:
        if agent.namespace in self.forbidden:
            return False
        return not self._namespaces or agent.namespace in self._namespaces


def _name_object(agent: AgentName) -> Item:
    """Return the namespace and name of an agent's PreparedRevision."""
    return Item(agent.namespace, f"{agent.agent_template}-{agent.harness}")
