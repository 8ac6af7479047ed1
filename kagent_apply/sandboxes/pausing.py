"""Pause one idle instance, without suspending an actor that a new message has just begun to use.

A replica reads the instance's actors, claims the instance with a lease in the database, suspends the actors
and releases the lease. A message that arrives during the lease waits for its end, on any replica. Uploading a
snapshot can take longer than the lease lasts, so a background job renews it.

A paused instance stays READY. Only its actors are suspended, and the next message resumes them.
"""

from __future__ import annotations

import logging
import secrets
from contextlib import suppress
from functools import partial
from typing import Final

from kagent_apply.common.background import FailureLog, PeriodicJob, for_each_at_once
from kagent_apply.model.errors import DriverError
from kagent_apply.model.instance import Instance, InstanceName
from kagent_apply.sandboxes.lease import HeldLease, LeaseLostError, lease_time
from kagent_apply.sandboxes.lookup import FoundActors, InstanceActors
from kagent_apply.store.idle import IdleInstance, IdleStore
from kagent_apply.store.interface import LeaseRequest

_LOGGER: Final = logging.getLogger(__name__)
PAUSE_FAILURES: Final = FailureLog("cannot suspend an idle instance; will retry")
_READ_SECONDS: Final = 10.0


class InstancePauser:
    """Suspends the actors of idle instances. Thread-safe. The job `renewals` must run while it is in use."""

    def __init__(self, store: IdleStore, actors: InstanceActors, lease_seconds: float) -> None:
        self._store, self._actors, self._lease_seconds = store, actors, lease_seconds
        self._leases: dict[HeldLease, tuple[str, LeaseRequest]] = {}
        """The instance's ID and the stored lease of each pause in progress."""
        self.renewals = PeriodicJob(self._renew_leases, lease_seconds / 3, PAUSE_FAILURES)

    def pause(self, idle: IdleInstance) -> bool:
        """Suspend an instance's actors, and return whether all of them were suspended. Errors are logged."""
        suspended = False
        # After an error, the lease expires, and the instance is claimed again.
        with PAUSE_FAILURES, suppress(LeaseLostError):
            # The claim makes messages wait on every replica, so one that is cut off must not get that far.
            # Reading the actors first guards against that. The answers still hold after the claim, which
            # fails if any replica has used the instance since it was listed.
            actors = self._actors.find_all(InstanceName(idle.agent.namespace, idle.id), _READ_SECONDS)
            # If Substrate still answers, an unreadable actor must not keep the others on their workers.
            if any(isinstance(actor, DriverError) for actor in actors.values()):
                self._actors.driver.ping(_READ_SECONDS)
            request = LeaseRequest(secrets.token_hex(16), self._lease_seconds)
            lease = HeldLease(request.seconds, lease_time())
            instance = self._store.claim_idle(idle, request)
            if instance is None:
                return False
            self._leases[lease] = idle.id, request
            try:
                with lease.guard():
                    suspended = self._suspend_actors(instance, actors)
            finally:
                del self._leases[lease]
            self._store.release_idle(idle, request.holder, suspended=suspended)
        return suspended

    def _suspend_actors(self, instance: Instance, actors: FoundActors) -> bool:
        # A message waits for the whole pause, so that must take no longer than its slowest upload.
        paths = [member.path for member in instance.members]
        return all(for_each_at_once(partial(self._suspend_actor, instance, actors), paths))

    def _suspend_actor(self, instance: Instance, actors: FoundActors, path: str) -> bool:
        actor = actors.get(path)
        try:
            if isinstance(actor, DriverError):
                raise actor
            self._actors.suspend_found(instance, path, actor)
        except DriverError as error:
            fields = {"instance": instance.id, "error": error.message}
            _LOGGER.warning("cannot suspend an idle agent", extra=fields)
            return False
        return True

    def _renew_leases(self) -> None:
        for lease, (instance_id, request) in self._leases.copy().items():
            started = lease_time()
            if self._store.renew_idle(instance_id, request):
                lease.extend(started)
            else:
                lease.end()
