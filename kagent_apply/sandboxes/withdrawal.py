"""Finish a withdrawal: cancel the approvals that still wait, and stop the sandboxes of withdrawn revisions.

The store refuses new work as soon as it has an agent's higher epoch (see `store/epochs.py`). This job ends
what is left, which after an operator's stop are the waiting tasks that the stop did not name. Every replica
runs it, so it also finishes a withdrawal whose replica has died.

A fork and a resume start no actor, so both are allowed. A replica that takes over a withdrawn task connects
to its actor only if that still runs.
"""

from __future__ import annotations

import time
from functools import partial
from typing import Final

from kagent_apply.common.background import FailureLog, PeriodicJob
from kagent_apply.common.isolation import MAX_RETRY_SECONDS, Item, ItemRunner, RetrySchedule, log_failures
from kagent_apply.revisions.epochs import Epochs
from kagent_apply.sandboxes.idle import IdleSuspender
from kagent_apply.store.epochs import EpochStore
from kagent_apply.store.idle import IdleStore

_INTERVAL_SECONDS: Final = 1.0
_FAILURE: Final = "cannot finish withdrawing a revision; will retry"


class Withdrawals:
    """Ends the tasks and sandboxes of withdrawn revisions while its `job` runs."""

    def __init__(self, epochs: Epochs, store: EpochStore, idle: IdleStore, suspender: IdleSuspender) -> None:
        self._epochs, self._store, self._idle, self._suspender = epochs, store, idle, suspender
        self._pause_retries = RetrySchedule(time.monotonic)
        self._runner = ItemRunner(log_failures(_FAILURE))
        self.job = PeriodicJob(self._enforce, _INTERVAL_SECONDS, FailureLog(_FAILURE))

    def _enforce(self) -> None:
        # Most installations never withdraw anything, and need not pay for two queries a second.
        if not self._epochs.highest:
            return
        self._epochs.retry()
        self._pause_idle_instances()
        for agent, epoch in self._store.list_unfinished().items():
            item = Item(agent.namespace, f"{agent.harness}/{agent.agent_template}")
            self._runner.run(item, partial(self._store.cancel_tasks, agent, epoch))

    def _pause_idle_instances(self) -> None:
        pausing = self._suspender.list_pausing()
        self._pause_retries.prune(MAX_RETRY_SECONDS)
        for idle in self._idle.list_idle_withdrawn():
            if idle.id not in pausing and self._pause_retries.is_due(idle.id):
                # The instance is listed again only if this pause fails, so its retry can be scheduled now.
                self._pause_retries.record_failure(idle.id)
                self._suspender.pause_in_background(idle)
