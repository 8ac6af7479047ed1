"""Keep this replica's copy of each agent's highest epoch, and exchange it with the store.

A team raises `render.kagent.dev/epoch` to withdraw all earlier revisions of an agent. This copy decides only
which revisions the replica offers and prepares. It can lag by one poll, so whether a task may run is decided
in the store instead. See "Withdrawal" in docs/design/conversations.md.
"""

from __future__ import annotations

import threading
from collections.abc import Iterable, Mapping
from dataclasses import asdict
from typing import Final, Protocol

from kagent_apply.common.background import FailureLog
from kagent_apply.model.instance import AgentName, PreparedRevision
from kagent_apply.revisions.status import LOGGER
from kagent_render.manifests.annotations import EPOCH_ANNOTATION

_FAILURES: Final = FailureLog("cannot read or store which revisions are withdrawn; will retry")


class SharedEpochs(Protocol):
    """The part of `EpochStore` through which replicas share epochs. Methods may raise StoreError."""

    def list_highest(self) -> dict[AgentName, int]:
        """Return the highest epoch of each agent that has ever had one."""
        ...

    def record(self, epochs: Mapping[AgentName, int]) -> list[AgentName]:
        """Store epochs, and return the agents for which they are new."""
        ...


class Epochs:
    """The highest epoch that each agent is known to have had. Thread-safe.

    Without a `store`, it knows only the revisions that it is given. The constructor may raise StoreError.
    """

    def __init__(self, store: SharedEpochs | None = None) -> None:
        self._store = store
        self._lock = threading.Lock()
        self._highest: dict[AgentName, int] = store.list_highest() if store else {}
        self._needs_retry = False

    @property
    def has_withdrawals(self) -> bool:
        """Whether any agent has ever had an epoch."""
        return bool(self._highest)

    def is_withdrawn(self, revision: PreparedRevision) -> bool:
        """Return whether a revision's agent has had a higher epoch. This never waits for the store."""
        return revision.epoch < self._highest.get(revision.agent, 0)

    def explain(self, withdrawn: PreparedRevision) -> str:
        """Say why a withdrawn revision is not served, and which epoch its lock needs."""
        needed = self._highest[withdrawn.agent]
        return (
            f"the lock has epoch {withdrawn.epoch}, but revisions below epoch {needed} were withdrawn;"
            f" raise `{EPOCH_ANNOTATION}` until the lock has at least epoch {needed}"
        )

    def sync(self, verified: Iterable[PreparedRevision] = ()) -> None:
        """Store the epochs of `verified` revisions, and learn other replicas'. Failures are logged."""
        with self._lock:
            # They are remembered first, because the agent may be reverted before a failed store is back.
            for revision in verified:
                self._raise(revision.agent, revision.epoch)
            if self._store is not None:
                self._needs_retry = True
                with _FAILURES:
                    self._exchange(self._store)
                    self._needs_retry = False

    def retry(self) -> None:
        """Repeat the last `sync` if it failed, so that a withdrawal need not wait for the next poll."""
        if self._needs_retry:
            self.sync()

    def _exchange(self, store: SharedEpochs) -> None:
        stored = store.list_highest()
        for agent, epoch in stored.items():
            self._raise(agent, epoch)
        raised = {agent: epoch for agent, epoch in self._highest.items() if epoch > stored.get(agent, 0)}
        if not raised:
            return
        for agent in store.record(raised):
            LOGGER.info("earlier revisions are withdrawn", extra={**asdict(agent), "epoch": raised[agent]})

    def _raise(self, agent: AgentName, epoch: int) -> None:
        if epoch > self._highest.get(agent, 0):
            self._highest[agent] = epoch
