"""How long the steps of operations may take, and how many there may be.

Time, as operations need it.

Holding one operation: what is stored of the instance, and until when nobody else carries it on.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from threading import Event, Lock
from typing import TYPE_CHECKING, Final

from kagent_apply.store.interface import StoreError

if TYPE_CHECKING:
    from kagent_apply.model.instance import Instance, LifecycleStatus, Member
    from kagent_apply.store.interface import LeaseRequest, Store


_RENEW_FRACTION: Final = 0.7
"""The part of a lease that need not be renewed yet."""


@dataclass(frozen=True, slots=True)
class OperationLimits:
    """Times in seconds, and numbers; ValueError where a call could outlive its lease.

    `lease` is how long an operation stays with a process that does not answer. A call of Substrate's has
    `call` seconds; one that takes all of them is made again until `patience` seconds are over. `workers`
    carry out at most `open` operations, of which `recovering` may be those that nobody asks for. Every
    `interval` there is a search for these, and after trouble one waits up to `backoff`.
    """

    lease_seconds: float = 15.0
    rpc_timeout: float = 10.0
    step_timeout: float = 120.0
    workers: int = 32
    max_operations: int = 1000
    max_recovering: int = 8
    recovery_interval: float = 5.0
    max_backoff: float = 60.0

    def __post_init__(self) -> None:
        if not 0 < self.rpc_timeout <= self.lease_seconds * 0.7:
            raise ValueError("`call` has to be positive, and at most seven tenths of `lease`")
        if min(self.workers, self.max_operations, self.max_recovering) < 1:
            raise ValueError("`workers`, `open` and `recovering` have to be 1 at least")

    @property
    def lease_margin(self) -> float:
        """What of a lease has to be left when a call ends."""
        return self.lease_seconds / 15


@dataclass(frozen=True, slots=True)
class Clock:
    """The time of day, seconds that only grow, waiting for an event, and a number from 0 to 1 at random."""

    utc: Callable[[], datetime]
    monotonic: Callable[[], float]
    wait: Callable[[Event, float], bool]
    jitter: Callable[[], float]

    def utc_not_before(self, earlier: datetime) -> datetime:
        """The time of day, and where that was put back, the earlier one: a change is never before another."""
        return max(self.utc(), earlier)

    def sleep(self, seconds: float) -> None:
        """Let time pass."""
        self.wait(Event(), seconds)


def system_clock() -> Clock:
    """The clock of the machine."""
    return Clock(
        utc=lambda: datetime.now(UTC),
        monotonic=_boot_time,
        wait=lambda event, seconds: event.wait(max(0.0, seconds)),
        jitter=random.random,
    )


def _boot_time() -> float:
    """With the time that the machine slept, where it counts that: leases lapse in sleep."""
    boot = getattr(time, "CLOCK_BOOTTIME", None)
    return time.monotonic() if boot is None else time.clock_gettime(boot)


class LeaseLostError(Exception):
    """Others carry the operation on, or have ended it: nothing more may be done here."""


class ServerStoppingError(Exception):
    """The server stops: the operation stays, for others or for later."""


class HeldLease:
    """One operation that this process holds; `begun` is when it asked for that, by the steady clock.

    Our own clock starts before the store's does, so that it is over first.
    """

    def __init__(
        self,
        store: Store,
        lease_request: LeaseRequest,
        clock: Clock,
        limits: OperationLimits,
        stopping: Callable[[], bool],
        instance: Instance,
        started: float,
    ) -> None:
        self.instance = instance
        self.claimed = instance.status
        self.acquired_at = started
        self._store = store
        self._request = lease_request
        self._clock = clock
        self._limits = limits
        self._stopping = stopping
        self._expires_at = started + lease_request.seconds
        self._lock = Lock()

    def update(self, status: LifecycleStatus, members: tuple[Member, ...]) -> Instance:
        """Store how far the operation is, and hold on to it; LostError where something else is stored."""
        return self._replace(status, members, self._request)

    def release(self, status: LifecycleStatus, members: tuple[Member, ...]) -> Instance:
        """Store how the operation ended, and let go of it; LostError where something else is stored."""
        return self._replace(status, members, None)

    def rpc_timeout(self, requested: float) -> float:
        """For how many seconds a call outside may last: all the while the operation is surely ours.

        LostError where it is not, StoppedError where nothing more should begin.
        """
        if self._stopping():
            raise ServerStoppingError
        if self._remaining() < requested:
            with self._lock:
                self._renew()
        if (remaining := self._remaining()) <= 0:
            raise LeaseLostError
        return min(requested, remaining)

    def renew_if_due(self) -> None:
        """Renew the lease where it is no longer fresh, unless something is being stored, which does so, too.

        Trouble is left to the next call outside, which asks for the same.
        """
        if self._remaining() < self._limits.lease_seconds * _RENEW_FRACTION and self._lock.acquire(
            blocking=False
        ):
            try:
                self._renew()
            except (LeaseLostError, StoreError):
                return
            finally:
                self._lock.release()

    def _remaining(self) -> float:
        return self._expires_at - self._limits.lease_margin - self._clock.monotonic()

    def _renew(self) -> None:
        started = self._clock.monotonic()
        self._record_write(started, self._store.renew(self.instance, self._request), self._request)

    def _replace(
        self, status: LifecycleStatus, members: tuple[Member, ...], lease_request: LeaseRequest | None
    ) -> Instance:
        with self._lock:
            started = self._clock.monotonic()
            now = self._clock.utc_not_before(self.instance.updated_at)
            after = replace(self.instance, status=status, members=members, updated_at=now)
            return self._record_write(
                started, self._store.replace(self.instance, after, lease_request), lease_request
            )

    def _record_write(
        self, started: float, stored: Instance | None, lease_request: LeaseRequest | None
    ) -> Instance:
        self._expires_at = started + lease_request.seconds if lease_request and stored else float("-inf")
        if stored is None:
            raise LeaseLostError
        self.instance = stored
        return stored
