"""Notice actors that a late call has started, so that they do not keep their workers forever.

Substrate knows nothing about leases. A request that a frozen replica or proxy held back can therefore start
an actor after its instance was paused. Only the replica that sent the request knows of that risk.
"""

from __future__ import annotations

import logging
import time
from dataclasses import dataclass
from functools import partial
from typing import Final

from kagent_apply.backends.driver import STATES_WITH_WORKER
from kagent_apply.common.background import FailureLog, PeriodicJob
from kagent_apply.common.isolation import Item, ItemRunner, log_failures
from kagent_apply.model.instance import Instance
from kagent_apply.sandboxes.lookup import InstanceActors, find_own_actor
from kagent_apply.store.idle import IdleStore

_LOGGER: Final = logging.getLogger(__name__)

_WATCH_SECONDS: Final = 900.0
"""How long a request is assumed to survive on its way. TCP gives up after about as long."""

_MIN_INTERVAL_SECONDS: Final = 1.0
_MAX_INTERVAL_SECONDS: Final = 20.0
_MAX_WATCHED: Final = 1000


@dataclass
class _Watch:
    """An instance to check at the monotonic time `due`. `age` counts the seconds between its checks."""

    instance: Instance
    due: float = 0.0
    age: float = 0.0


class StrayActors:
    """Checks for a while whether the actors of some instances hold workers, and tells the store if they do.

    The idle timeout or an eviction then suspends them, under a lease. Thread-safe.
    """

    def __init__(self, store: IdleStore, actors: InstanceActors) -> None:
        self._store, self._actors = store, actors
        self._watched: dict[str, _Watch] = {}
        message = "cannot check whether a delayed call to Substrate has started an agent; will retry"
        self._runner = ItemRunner(log_failures(message))
        self.job = PeriodicJob(self._check_due, _MIN_INTERVAL_SECONDS, FailureLog(message))

    def watch(self, instance: Instance) -> None:
        """Start checking an instance to which this replica may have a call on its way."""
        if instance.id in self._watched or len(self._watched) < _MAX_WATCHED:
            self._watched[instance.id] = _Watch(instance)

    def _check_due(self) -> None:
        for watch in sorted(self._watched.copy().values(), key=lambda watch: watch.due):
            if watch.due > time.monotonic() or self.job.stopped.is_set():
                return
            item = Item(watch.instance.agent.namespace, watch.instance.id)
            self._runner.run(item, partial(self._advance, watch))

    def _advance(self, watch: _Watch) -> None:
        interval = min(max(watch.age, _MIN_INTERVAL_SECONDS), _MAX_INTERVAL_SECONDS)
        watch.due = time.monotonic() + interval
        self._check(self._actors.reread(watch.instance))
        watch.age += interval  # An outage does not count, because the request cannot arrive in it either.
        if watch.age > _WATCH_SECONDS and self._watched[watch.instance.id] is watch:
            del self._watched[watch.instance.id]

    def _check(self, instance: Instance) -> None:
        for member in instance.members:
            actor = find_own_actor(self._actors.driver, instance, member)
            if actor and actor.state in STATES_WITH_WORKER and self._store.mark_awake(instance.id):
                _LOGGER.warning(
                    "a delayed call to Substrate has started an agent that should be paused",
                    extra={"instance": instance.id},
                )
