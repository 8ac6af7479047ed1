"""Leases, which let only one replica at a time act on an instance's actors.

The database records who holds a lease, but Substrate does not check it. A replica that is frozen or cut off
must therefore stop by itself before another takes over. `HeldLease` counts the time locally, with a safety
margin, and cancels calls to Substrate when it runs out.

An operation, a turn and the pause of an idle instance each hold one. See docs/design/decisions.md.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Final

from kagent_apply.backends.channels import cancellable
from kagent_apply.common.background import SystemClock
from kagent_apply.errors import ApplyError

_RENEW_FRACTION: Final = 0.7
"""A lease is renewed when less than this fraction of it remains."""

MARGIN_FRACTION: Final = 1 / 15
"""A replica stops acting this fraction of a lease before it expires, so that its calls can end in time."""


def lease_time() -> float:
    """Return the time, in seconds, by which leases are measured. It advances while the machine sleeps."""
    return SystemClock().now()


class LeaseLostError(ApplyError):
    """The lease is no longer held, so this replica must leave the work to another."""


class HeldLease:
    """A replica's own count of how long it holds a lease. It needs no database, so it works in an outage.

    `started` is the time just before the lease was requested. The database starts its count later, so this
    replica sees the lease expire before another can take it.
    """

    def __init__(self, seconds: float, started: float, now: Callable[[], float] = lease_time) -> None:
        self._seconds, self._now = seconds, now
        self._renewed_at = started

    def remaining(self) -> float:
        """Return for how many more seconds this replica may act."""
        return self._renewed_at + self._seconds * (1 - MARGIN_FRACTION) - self._now()

    def is_renewal_due(self) -> bool:
        """Return whether it is time to renew the lease."""
        return self.remaining() < self._seconds * _RENEW_FRACTION

    def extend(self, started: float) -> None:
        """Record a renewal that was requested at `started`.

        An expired lease stays expired, because another replica may have acted in the meantime.
        """
        if self.remaining() > 0:
            self._renewed_at = max(self._renewed_at, started)

    def end(self) -> None:
        """Stop acting under this lease."""
        self._renewed_at = -math.inf

    def check(self) -> None:
        """Raise LeaseLostError unless this replica may still act."""
        if self.remaining() <= 0:
            raise LeaseLostError

    def guard(self) -> AbstractContextManager[None]:
        """Check the lease before and during each call to Substrate in a block. Raises LeaseLostError."""
        self.check()
        return cancellable(self.check)
